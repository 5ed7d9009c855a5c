// A torch.nn.Module of the user's own. Python computes the forward pass, and LibTorch the backward
// pass, without Python. README.md says what such a module must do.
//
// A tensor of Python's and one of C++ are one object. So when TorchModel gives a parameter other
// memory, Python sees it.
#include <algorithm>
#include <memory>
#include <mutex>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/python/interpreter.h"
#include "core/registry.h"
#include "core/status.h"
#include "glog/logging.h"
#include "models/model.h"
#include "models/python/python.pb.h"
#include "models/torch/shared_tensors.h"
#include "models/torch/torch_model.h"
#include "models/torch/user_losses.h"
#include "pybind11/eval.h"
#include "torch/csrc/autograd/python_variable.h"
#include "torch/nn/module.h"

namespace starling {
namespace {

namespace py = pybind11;

// What is shorter in Python.
constexpr char kHelpers[] = R"PYTHON(
import copy, gc, torch, weakref

def checked(net):
    if not isinstance(net, torch.nn.Module):
        hint = "; a class needs parentheses: Net()" if isinstance(net, type) else ""
        raise TypeError(f"model.config.net must make a torch.nn.Module; it makes {type(net)}{hint}")
    if any(map(torch.nn.parameter.is_lazy, [*net.parameters(), *net.buffers()])):
        raise TypeError("model.config.net has lazy layers; give them the sizes of their inputs")
    return net

shared = weakref.WeakKeyDictionary()  # by the user's file and the expression

def is_shared(make, file, expression):
    """Returns whether a trained parameter outlives the net, as those of a backbone do that was made
    at import. All workers of this process would then get the same one."""
    known = shared.setdefault(file, {})
    if expression not in known:
        net = checked(make())
        parts = [weakref.ref(part) for part in net.parameters() if part.requires_grad]
        del net
        if any(part() is not None for part in parts):
            gc.collect()
        known[expression] = any(part() is not None for part in parts)
    return known[expression]

def own_net(net, is_shared):
    if not is_shared:
        return checked(net)
    # deepcopy refuses computed tensors, such as the weight that weight norm keeps.
    computed = {id(value): value.detach().clone() for module in checked(net).modules()
                for value in vars(module).values() if torch.is_tensor(value) and not value.is_leaf}
    return copy.deepcopy(net, computed)

def loss_function(loss):
    """Returns a function of the net and the fields. PyTorch's own losses take output and target."""
    if not isinstance(loss, torch.nn.Module):
        return loss
    if any(parameter.requires_grad for parameter in loss.parameters()):
        raise TypeError("model.config.loss has parameters, which nobody would train; make them a part "
                        "of the net")
    return lambda net, *fields: loss.to(fields[-1].device)(net(*fields[:-1]), fields[-1])

def layers(net):
    """Returns the modules of a torch.nn.Sequential in groups. Each has parameters of its own."""
    if type(net).forward is not torch.nn.Sequential.forward:
        return []
    groups, trained = [[]], False
    for module in net:
        trains = any(parameter.requires_grad for parameter in module.parameters())
        if trains and trained:
            groups.append([])
        groups[-1].append(module)
        trained = trained or trains
    return groups

def numbers(net):
    return {f"{path}.{name}".lstrip("."): value for path, module in net.named_modules()
            for name, value in vars(module).items() if type(value) in (int, float)}

def changed(before, net):
    return [name for name, value in numbers(net).items() if before.get(name, value) != value]
)PYTHON";

// Returns the names that kHelpers defines. Called without the interpreter's lock, since whoever
// waits for another thread to define them must not keep it from doing so.
absl::StatusOr<py::dict*> Helpers() {
  static auto* const helpers = new absl::StatusOr<py::dict*>([]() -> absl::StatusOr<py::dict*> {
    py::dict* names = nullptr;
    RETURN_IF_ERROR(RunPython(std::nullopt, [&] {
      names = new py::dict;
      py::exec(kHelpers, *names);
    }));
    return names;
  }());
  return *helpers;
}

void ThrowUnlessOk(const absl::Status& status) {
  if (!status.ok()) throw std::runtime_error(std::string(status.message()));
}

// Says something once, however many workers this process has.
void WarnOnce(const std::string& text) {
  static auto* const mutex = new std::mutex;
  static auto* const told = new std::set<std::string>;
  const std::lock_guard<std::mutex> lock(*mutex);
  if (told->insert(text).second) LOG(WARNING) << text;
}

py::object Wrap(const torch::Tensor& tensor) {
  return py::reinterpret_steal<py::object>(THPVariable_Wrap(tensor));
}

torch::Tensor Unwrap(py::handle object, const std::string& what) {
  if (!THPVariable_Check(object.ptr())) {
    throw std::invalid_argument(
        absl::StrCat(what, " must be a tensor; it is ",
                     py::str(py::type::of(object).attr("__name__")).cast<std::string>()));
  }
  return THPVariable_Unpack(object.ptr());
}

// A Python object that any thread may drop.
using Kept = std::shared_ptr<const py::object>;

Kept Keep(py::object object) {
  return Kept(new py::object(std::move(object)), [](const py::object* kept) {
    const py::gil_scoped_acquire interpreter;
    delete kept;
  });
}

// A buffer of a module, which may be set anew: self.mean = 0.9 * self.mean + 0.1 * x.mean().
struct BufferOfNet {
  Kept owner;  // the module's dictionary `_buffers`
  std::string name;
  torch::Tensor tensor;  // the one that the model knows
  torch::Tensor next;    // what the last training pass has set in its place, or undefined
};

// What is found in a module and its submodules.
struct Found {
  SharedTensors shared;
  std::vector<BufferOfNet> buffers;
  std::set<std::string> unexported;  // buffers with persistent=False
};

// Shows the tensors of a Python module as those of a torch::nn::Module, under the same names.
// Parameters with requires_grad = False are buffers here, because they stay as they are.
class PythonTensors : public torch::nn::Module {
 public:
  PythonTensors(const py::object& module, const std::string& prefix, Found* found) {
    const auto each = [&](const char* kind, const auto& add) {
      const py::dict owner = module.attr(kind);
      for (const auto& [key, value] : owner) {
        if (!value.is_none()) add(owner, key.template cast<std::string>(), value);
      }
    };
    // Returns the tensor if it is the first with its memory, and else an undefined one.
    const auto own = [&](py::dict owner, const std::string& name, py::handle value) {
      const torch::Tensor tensor = Unwrap(value, prefix + name);
      const bool first = found->shared.Add(prefix + name, tensor, [&](const torch::Tensor& other) {
        owner[py::str(name)] = Wrap(other);
      });
      return first ? tensor : torch::Tensor();
    };
    each("_parameters", [&](const py::dict& owner, const std::string& name, py::handle value) {
      const torch::Tensor tensor = own(owner, name, value);
      if (!tensor.defined()) return;
      if (tensor.requires_grad()) {
        register_parameter(name, tensor);
      } else {
        register_buffer(name, tensor);
      }
    });
    const py::object not_saved = module.attr("_non_persistent_buffers_set");
    each("_buffers", [&](const py::dict& owner, const std::string& name, py::handle value) {
      const torch::Tensor tensor = own(owner, name, value);
      if (!tensor.defined()) return;
      register_buffer(name, tensor);
      found->buffers.push_back({Keep(owner), name, tensor, {}});
      if (not_saved.contains(name)) found->unexported.insert(prefix + name);
    });
    each("_modules", [&](const py::dict&, const std::string& name, py::handle value) {
      register_module(name,
                      std::make_shared<PythonTensors>(py::reinterpret_borrow<py::object>(value),
                                                      absl::StrCat(prefix, name, "."), found));
    });
  }
};

// Runs the forward pass of one layer, or of the whole net.
struct Runner {
  RepeatedPython training, evaluation;
};

class PythonNet final : public PythonTensors {
 public:
  PythonNet(py::dict* helpers, py::object net, const py::object& loss,
            const Model::Context& context, Found found)
      : PythonTensors(net, /*prefix=*/"", &found),
        helpers_(helpers),
        found_(std::move(found)),
        losses_(*context.data),
        is_cut_(context.stages > 1),
        reports_(context.worker == 0),
        loss_(loss.is_none() ? nullptr : Keep((*helpers)["loss_function"](loss))) {
    if (loss_ == nullptr && context.data->fields.size() == 2) {
      for (const auto& layer : (*helpers)["layers"](net)) {
        layers_.push_back(Keep(py::reinterpret_borrow<py::object>(layer)));
      }
    }
    runners_ = std::vector<Runner>(std::max<size_t>(layers_.size(), 1));
    numbers_ = Keep((*helpers)["numbers"](net));
    net_ = Keep(std::move(net));
  }

  const Found& found() const { return found_; }
  int layers() const { return static_cast<int>(layers_.size()); }

  void train(bool on) override {
    torch::nn::Module::train(on);
    ThrowUnlessOk(RunPython(std::nullopt, [&] { net_->attr("train")(on); }));
  }

  TorchOutput Losses(const std::vector<torch::Tensor>& fields, uint64_t stream) {
    TorchOutput output;
    Run(0, stream, [&] {
      if (loss_ != nullptr) {
        output = OfFunction((*loss_)(*Arguments(net_.get(), fields, fields.size())), fields);
        return;
      }
      const py::object logits = (*net_)(*Arguments(nullptr, fields, fields.size() - 1));
      output = OfLogits(Unwrap(logits, "what forward returns"), fields);
    });
    return output;
  }

  torch::Tensor Layer(int layer, torch::Tensor x, uint64_t stream) {
    Run(layer, stream + static_cast<uint64_t>(layer), [&] {
      py::object value = Wrap(x);
      for (const py::handle module : *layers_[layer]) value = module(value);
      x = Unwrap(value, "what a layer returns");
    });
    return x;
  }

  TorchOutput OfLogits(const torch::Tensor& logits,
                       const std::vector<torch::Tensor>& fields) const {
    return losses_.OfLogits(logits, fields.back());
  }

  // Gives buffers their new values. In the first pass, over a batch of zeros, it also looks at what
  // users should know of their net.
  void EndTrainingPass() {
    torch::NoGradGuard no_grad;
    for (BufferOfNet& buffer : found_.buffers) {
      if (!buffer.next.defined()) continue;
      if (buffer.next.sizes() != buffer.tensor.sizes()) {
        throw std::invalid_argument(
            absl::StrCat("forward changes the shape of the buffer \"", buffer.name, "\""));
      }
      buffer.tensor.copy_(std::exchange(buffer.next, {}));
    }
    if (std::exchange(numbers_, nullptr) == nullptr || !reports_) return;
    std::vector<std::string> unused;
    for (const auto& parameter : named_parameters()) {
      if (!parameter.value().grad().defined()) unused.push_back(parameter.key());
    }
    if (!unused.empty()) {
      WarnOnce(absl::StrCat("model \"python\": a first pass gives no gradient to ",
                            absl::StrJoin(unused, ", "),
                            "; in steps that do not use them, their gradient is 0"));
    }
  }

 private:
  static py::tuple Arguments(const py::object* first, const std::vector<torch::Tensor>& fields,
                             size_t count) {
    py::list arguments;
    if (first != nullptr) arguments.append(*first);
    for (size_t i = 0; i < count; ++i) arguments.append(Wrap(fields[i]));
    return py::tuple(arguments);
  }

  void Run(int layer, uint64_t stream, const std::function<void()>& body) {
    RepeatedPython& code = is_training() ? runners_[layer].training : runners_[layer].evaluation;
    ThrowUnlessOk(code.Run(stream, [&] {
      body();
      if (!found_.buffers.empty()) TakeBackBuffers();
      if (numbers_ != nullptr) CheckNumbers();
    }));
  }

  // The net gets the tensors back that the model knows. Autograd may still need their old values.
  void TakeBackBuffers() {
    for (BufferOfNet& buffer : found_.buffers) {
      const py::str name(buffer.name);
      py::object value = (*buffer.owner)[name];
      if (THPVariable_Check(value.ptr()) &&
          THPVariable_Unpack(value.ptr()).is_same(buffer.tensor)) {
        continue;
      }
      if (is_training()) {
        if (is_cut_) {
          throw std::invalid_argument(absl::StrCat("forward sets the buffer \"", buffer.name,
                                                   "\" anew, and a stage may begin a pass before "
                                                   "the one before it has ended; change it ",
                                                   "in place, or let pipeline.stages be 1"));
        }
        buffer.next = Unwrap(value, buffer.name).detach();
      }
      buffer.owner->attr("__setitem__")(name, Wrap(buffer.tensor));
    }
  }

  // Numbers that forward changes are no state that anybody could save, load or average.
  void CheckNumbers() {
    const py::list changed = (*helpers_)["changed"](*numbers_, *net_);
    if (changed.empty() || !reports_) return;
    WarnOnce(absl::StrCat("model \"python\": forward changes ",
                          py::str(", ").attr("join")(changed).cast<std::string>(),
                          ", which checkpoints do not have; use a buffer: "
                          "register_buffer(\"steps\", torch.tensor(0))"));
  }

  // Returns what the loss function's result says: a loss, or (loss, correct).
  TorchOutput OfFunction(const py::object& result, const std::vector<torch::Tensor>& fields) const {
    TorchOutput output;
    const bool is_pair = py::isinstance<py::tuple>(result) && py::len(result) == 2;
    output.losses = Unwrap(is_pair ? py::object(result[py::int_(0)]) : result, "the loss");
    if (is_pair) output.correct = Unwrap(result[py::int_(1)], "the loss function's second result");
    // A mean counts for all examples that it is of.
    const auto spread = [&](const torch::Tensor& values, const torch::Tensor& other) {
      if (values.numel() != 1) return losses_.OfTargets(values, fields.back());
      const bool many = other.defined() && other.numel() != 1;
      return values.reshape({1}).expand(many ? losses_.OfTargets(other, fields.back()).numel()
                                             : fields[0].size(0));
    };
    const torch::Tensor losses = spread(output.losses, output.correct);
    // Without it, nobody knows the accuracy.
    output.correct = output.correct.defined() ? spread(output.correct, output.losses)
                                              : torch::full({1}, std::nan(""));
    output.losses = losses;
    if (is_pair && output.correct.numel() != losses.numel()) {
      throw std::invalid_argument(absl::StrCat(
          "the loss function returns ", losses.numel(), " losses and ", output.correct.numel(),
          " numbers that say what is correct; wanted are a loss, or a loss and as many such "
          "numbers (of a pair that a net returns, choose the loss, as in net(x, y)[0])"));
    }
    return output;
  }

  py::dict* const helpers_;
  Found found_;
  const UserLosses losses_;
  const bool is_cut_, reports_;
  const Kept loss_;  // null for cross-entropy
  Kept net_;
  std::vector<Kept> layers_;     // lists of modules, if the net is a torch.nn.Sequential
  std::vector<Runner> runners_;  // one per layer, or one for the net
  Kept numbers_;                 // that its modules have as attributes; null after the first pass
};

class PythonModel final {
 public:
  static absl::StatusOr<std::unique_ptr<Model>> Create(const PythonModelConfig& config,
                                                       const Model::Context& context) {
    for (const auto& [name, value] : {std::pair("file", config.file()), {"net", config.net()}}) {
      if (!value.empty()) continue;
      return absl::InvalidArgumentError(
          absl::StrCat("model \"python\": model.config.", name,
                       " is not set; wanted are a Python file, such as \"mnist.py\", and an ",
                       "expression that makes its module, such as \"Net()\""));
    }
    const FieldSpec& last = context.data->fields.back();
    if (config.loss().empty() && last.type != DType::kI64) {
      return absl::InvalidArgumentError(absl::StrCat(
          "model \"python\": the data set's last field, ", last.name, ", holds no labels, so ",
          "model.config.loss must say what the loss is, such as \"torch.nn.MSELoss()\""));
    }
    return MakeTorchModel("python", context, [&] {
      const auto helpers = Helpers();
      ThrowUnlessOk(helpers.status());
      // The file is run outside of the turn, so that the first worker's net draws the same starting
      // values as the others'.
      ThrowUnlessOk(RunPython(std::nullopt, [&] {
        Evaluate(config.file(), "None");
        // Only then do the generators of cards exist, which dropout draws from.
        if (context.place == Place::kDevice) {
          py::module_::import("torch").attr("cuda").attr("init")();
        }
      }));
      const auto make = [&] { return Evaluate(config.file(), config.net()); };
      bool is_shared = false;
      ThrowUnlessOk(RunPython(context.seed, [&] {
        const py::object file = Evaluate(config.file(), "__import__('sys').modules[__name__]");
        is_shared =
            (**helpers)["is_shared"](py::cpp_function(make), file, config.net()).cast<bool>();
      }));
      std::shared_ptr<PythonNet> module;
      ThrowUnlessOk(RunPython(context.seed, [&] {
        const py::object net = (**helpers)["own_net"](make(), is_shared);
        const py::object loss =
            config.loss().empty() ? py::none() : Evaluate(config.file(), config.loss());
        module = std::make_shared<PythonNet>(*helpers, net, loss, context, Found());
      }));
      if (context.stages > 1 && module->layers() == 0) {
        throw std::invalid_argument(
            "only a torch.nn.Sequential without model.config.loss can be cut into stages");
      }
      return NetOf(module);
    });
  }

 private:
  static TorchNet NetOf(const std::shared_ptr<PythonNet>& module) {
    if (module->parameters().empty()) {
      throw std::invalid_argument("the module has no parameters that require a gradient");
    }
    TorchNet net;
    net.module = module;
    net.start = TorchNet::Start::kAsBuilt;
    net.unexported = module->found().unexported;
    for (const auto& [other, name] : module->found().shared.other_names()) {
      if (net.unexported.count(name) == 0) net.other_names[other] = name;
    }
    for (const auto& parameter : module->named_parameters()) net.skippable.insert(parameter.key());
    net.update_state = [module = module.get()] { module->EndTrainingPass(); };
    if (module->layers() == 0) {
      net.forward = [module = module.get()](const std::vector<torch::Tensor>& fields,
                                            uint64_t stream) {
        return module->Losses(fields, stream);
      };
      return net;
    }
    for (int i = 0; i < module->layers(); ++i) {
      net.chain.push_back([module = module.get(), i](const torch::Tensor& x, uint64_t stream) {
        return module->Layer(i, x, stream);
      });
    }
    net.losses = [module = module.get()](const torch::Tensor& x,
                                         const std::vector<torch::Tensor>& fields) {
      return module->OfLogits(x, fields);
    };
    return net;
  }
};

STARLING_REGISTER_PLUGIN(Model, PythonModel, PythonModelConfig,
                         PluginFacts{"python", "a torch.nn.Module of yours (file, net), as it is"});

}  // namespace
}  // namespace starling
