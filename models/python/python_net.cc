#include "models/python/python_net.h"

#include <pybind11/stl.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/python/interpreter.h"
#include "core/state.h"
#include "core/status.h"
#include "models/python/python_tensors.h"
#include "models/python/python_user.h"
#include "models/python/users_file.h"
#include "models/torch/op_watch.h"
#include "models/torch/tensors.h"
#include "models/torch/threads.h"
#include "models/torch/torch_device.h"
#include "models/torch/user_net.h"

namespace starling {

namespace py = pybind11;

namespace {

std::string Joined(const py::handle& names) {
  return py::str(", ").attr("join")(names).cast<std::string>();
}

}  // namespace

PythonUser::PythonUser(const PythonModelConfig& config, const Model::Context& context)
    : UserNet(context, {config.as_state_dict(), config.share_frozen()}),
      stages_(context.stages),
      is_double_(context.dtype == DType::kF64),
      has_keys_(context.data->has_keys),
      has_tuples_(context.data->has_tuples),
      saves_counters_(config.save_counters()),
      device_(context.place == Place::kDevice ? LinkedTorchDevice()->device() : torch::kCPU) {
  for (const FieldSpec& field : context.data->fields) field_names_.push_back(field.name);
  calls_ = Keep(ImportOfModel("calls"));
  convert_ = Keep(py::cpp_function([this](py::handle values) {
    return ToPython(Handed(FromPython(values, "a field").to(device_)));
  }));
  MakeNet(config, context);
  const py::object modules = ImportOfModel("modules"), attributes = ImportOfModel("attributes");
  const py::tuple listed = modules.attr("entries")(*net_, config.as_state_dict());
  tensors_ = std::make_shared<PythonTensors>(net_, listed[0]);
  frozen = tensors_->frozen;
  unset = tensors_->unset;
  if (config.loss().empty() && field_names_.size() == 2) {
    for (const py::handle layer : modules.attr("layers")(*net_, stages_ > 1)) {
      layers_.push_back(Keep(py::reinterpret_borrow<py::object>(layer)));
    }
  }
  runners_ = std::vector<Runner>(std::max<size_t>(layers_.size(), 1));
  numbers_ = Keep(attributes.attr("numbers")(*net_));
  histories_ = Keep(attributes.attr("histories")(*net_));
  const py::object of_files = GeneratorsOfFiles();
  if (py::bool_(of_files)) of_files_ = Keep(of_files);
  if (!config.as_state_dict()) return;
  const py::object extra = attributes.attr("ExtraState")(*net_, listed[1], of_files);
  if (py::bool_(extra)) extra_ = Keep(extra);
  if (py::len(extra.attr("unexported")) == 0) return;
  notes.push_back(absl::StrCat("state_dict() has entries that are no tensors of the module: ",
                               Joined(extra.attr("unexported")),
                               "; `export` lacks them, so load it with strict=False"));
}

void PythonUser::MakeNet(const PythonModelConfig& config, const Model::Context& context) {
  if (device_.is_cuda()) {
    // Only then do the generators of GPUs exist, which dropout draws from.
    py::module_::import("torch").attr("cuda").attr("init")();
    // As in models/torch/cuda_torch_device.cc, for calls from Python.
    py::module_::import("warnings").attr("filterwarnings")("ignore", "RNN module weights are not");
  }
  const UsersNet made = MakeUsersNet(config, context.seed);
  net_ = Keep(made.net);
  template_ = Keep(made.original);
  name_ = Keep(py::make_tuple(made.file, config.net(), config.loss(), context.seed));
  caller_ = Keep(calls_->attr("Caller")(made.net, made.loss));
  if (!ImportOfModel("modules").attr("is_lazy")(made.net).cast<bool>()) return;
  if (!context.read_examples) {
    throw std::invalid_argument("model.config.net has lazy layers, and there are no examples");
  }
  // Lazy layers draw the numbers that follow those of the others, whatever reading draws.
  const py::object generator = py::module_::import("torch").attr("default_generator");
  const py::object state = generator.attr("get_state")();
  Batch examples;
  ThrowUnlessOk(context.read_examples(2, &examples));
  generator.attr("set_state")(state);
  Materialize(examples);
}

void PythonUser::Materialize(const Batch& examples) {
  const torch::NoGradGuard no_grad;
  const auto as_built = [](const torch::Tensor& values) {
    return values.is_floating_point() ? values.to(torch::kFloat32) : values;
  };
  py::list fields;
  for (const BatchField& field : examples.fields) {
    fields.append(ToPython(as_built(View(field.buffer(), field.shape))));
  }
  py::object given = Named(fields);
  if (examples.object != nullptr) {
    const py::cpp_function convert(
        [&](py::handle values) { return ToPython(as_built(FromPython(values, "a field"))); });
    given = calls_->attr("handed")(*static_cast<const py::object*>(examples.object.get()), convert,
                                   "cpu");
  }
  net_->attr("eval")();
  if (caller_->attr("logits")(given, false).is_none()) caller_->attr("loss")(given, false);
}

py::object PythonUser::HandedObject(const py::handle& object) const {
  return calls_->attr("handed")(object, *convert_, device_name_);
}

py::object PythonUser::BatchOf(const std::vector<torch::Tensor>& fields) const {
  if (batch->object != nullptr) {
    return HandedObject(*static_cast<const py::object*>(batch->object.get()));
  }
  py::list values;
  for (const torch::Tensor& field : fields) {
    values.append(ToPython(has_tuples_ ? field.clone() : field));
  }
  return Named(values);
}

py::object PythonUser::Named(const py::list& fields) const {
  if (has_tuples_) return py::tuple(fields);
  return calls_->attr("batch_of")(fields, py::cast(field_names_), has_keys_);
}

void PythonUser::Run(int layer, uint64_t stream, const std::function<void()>& body) {
  RepeatedPython& code =
      tensors_->is_training() ? runners_[layer].training : runners_[layer].evaluation;
  // A backward pass that draws goes on from where the forward pass has left the generators.
  const bool precedes_backward = &code == &runners_.back().training;
  if (of_files_ != nullptr || (may_draw && precedes_backward)) code.TakeTurns();
  const bool alone = has_small_operators && tensors_->is_training();
  const std::function<void()> pass = [&] {
    ComputeOnThreads(threads);
    std::optional<OpWatch> draws;
    if (code.skips_turns() && !alone) {
      draws.emplace(OpWatch::OnName([](absl::string_view name) {
        if (MayDraw(name)) ClaimGenerators();
      }));
    }
    tensors_->HandOutBuffers();
    if (of_files_ == nullptr) {
      body();
    } else {
      of_files_->attr("lend")(stream, py::cpp_function(body));
    }
    tensors_->TakeBackBuffers(/*passes_overlap=*/stages_ > 1);
  };
  ThrowUnlessOk(alone ? code.RunAlone(stream, pass) : code.Run(stream, pass));
}

TorchOutput PythonUser::Call(const py::object& given) {
  const py::object pair = caller_->attr("logits")(given, way.other_call);
  if (!pair.is_none()) {
    return losses.OfLogits(FromPython(pair[py::int_(0)], "what forward returns"),
                           FromPython(pair[py::int_(1)], "the labels"));
  }
  const bool training = tensors_->is_training();
  TorchOutput output;
  const auto compute = [&] {
    output = losses.Of([&] { return OwnLoss(given); }, batch->size, training);
  };
  if (training || !wants_outputs) {
    compute();
    return output;
  }
  const py::tuple seen = caller_->attr("predictions")(given, py::cpp_function(compute));
  output.outputs = FromPython(seen[0], "what forward returns");
  output.targets = FromPython(seen[1], "the targets");
  return output;
}

UserLosses::Result PythonUser::OwnLoss(const py::object& given) const {
  const auto parts = caller_->attr("loss")(given, way.other_call).cast<py::tuple>();
  UserLosses::Result result;
  result.loss = FromPython(parts[0], "the loss");
  if (!parts[1].is_none()) {
    result.correct = FromPython(parts[1], "the loss function's second result");
  }
  if (!parts[2].is_none()) result.labels = FromPython(parts[2], "the labels");
  return result;
}

// Each layer has random numbers of its own, which are the same wherever the net is cut.
TorchOutput PythonUser::CallLayers(const std::vector<torch::Tensor>& fields, uint64_t stream) {
  KeptPython value;
  torch::Tensor labels, logits;
  for (int layer = 0; layer < layers(); ++layer) {
    Run(layer, stream + static_cast<uint64_t>(layer), [&] {
      py::object x;
      if (layer == 0) {
        const auto pair = caller_->attr("only_input")(BatchOf(fields)).cast<py::tuple>();
        x = pair[0];
        labels = FromPython(pair[1], "the labels");
      } else {
        x = *value;
      }
      for (const py::handle module : *layers_[layer]) x = module(x);
      if (layer + 1 == layers()) logits = FromPython(x, "what forward returns");
      value = layer + 1 == layers() ? nullptr : Keep(std::move(x));
    });
  }
  return losses.OfLogits(logits, labels);
}

TorchOutput PythonUser::Losses(const std::vector<torch::Tensor>& fields, uint64_t stream) {
  if (!layers_.empty()) return CallLayers(fields, stream);
  TorchOutput output;
  Run(0, stream, [&] { output = Call(BatchOf(fields)); });
  return output;
}

torch::Tensor PythonUser::Layer(int layer, torch::Tensor x, uint64_t stream) {
  Run(layer, stream + static_cast<uint64_t>(layer), [&] {
    py::object value = ToPython(x);
    for (const py::handle module : *layers_[layer]) value = module(value);
    x = FromPython(value, "what a layer returns");
  });
  return x;
}

void PythonUser::EndTrainingPass() {
  tensors_->KeepBuffers();
  if (numbers_ != nullptr) ThrowUnlessOk(RunPython(std::nullopt, [this] { TakeNotes(); }));
}

// Looks at what users should know of their net, at the end of the first pass.
void PythonUser::TakeNotes() {
  const py::object changed =
      ImportOfModel("attributes").attr("changed")(*std::exchange(numbers_, nullptr), *net_);
  if (py::len(changed) > 0 && saves_counters_) {
    counters_ = Keep(ImportOfModel("attributes").attr("Counters")(*net_, changed));
  } else if (py::len(changed) > 0) {
    notes.push_back(absl::StrCat("forward changes ", Joined(changed),
                                 ", which checkpoints do not have; use a buffer: "
                                 "register_buffer(\"steps\", torch.tensor(0))"));
  }
  const py::object grown =
      ImportOfModel("attributes").attr("grown")(*std::exchange(histories_, nullptr), *net_);
  if (py::len(changed) + py::len(grown) > 0) {
    why_not_stacked_ = absl::StrCat("forward changes the attribute ", Joined(changed + grown));
  } else if (extra_ != nullptr) {
    why_not_stacked_ = "the module has get_extra_state() or a random generator of its own";
  } else if (!unset.empty()) {
    why_not_stacked_ = absl::StrCat("the buffer \"", *unset.begin(), "\" begins as None");
  } else {
    why_not_stacked_ = ImportOfModel("modules").attr("why_not_stacked")(*net_).cast<std::string>();
  }
  std::vector<std::string> unused;
  for (const auto& parameter : tensors_->named_parameters()) {
    if (!parameter.value().grad().defined()) unused.push_back(parameter.key());
  }
  if (!unused.empty()) {
    notes.push_back(absl::StrCat("a first pass gives no gradient to ", absl::StrJoin(unused, ", "),
                                 "; in steps that do not use them, their gradient is 0"));
  }
  for (const py::handle note : caller_->attr("notes")) notes.push_back(note.cast<std::string>());
}

std::function<void()> PythonUser::Remember() {
  KeptPython undo;
  ThrowUnlessOk(RunPython(std::nullopt, [&] {
    undo = Keep(ImportOfModel("attributes").attr("remember")(*net_, caller_->attr("function")));
    if (numbers_ != nullptr) caller_->attr("notes").attr("clear")();  // of a way that has failed
  }));
  return [this, undo] {
    tensors_->ForgetPass();
    ThrowUnlessOk(RunPython(std::nullopt, [&] { (*undo)(); }));
  };
}

// Digests ignore them, since one may hold a time that is only logged.
absl::Status PythonUser::VisitCounters(StateVisitor* visitor) {
  if (counters_ == nullptr) return absl::OkStatus();
  absl::Status visited;
  RETURN_IF_ERROR(RunPython(std::nullopt, [&] {
    const auto before = counters_->attr("get")().cast<std::string>();
    std::string bytes = before;
    visited = visitor->VisitBytes(absl::StrCat(Model::kUnexported, kOptionalState), &bytes);
    if (visited.ok() && bytes != before) counters_->attr("put")(py::bytes(bytes));
  }));
  return visited;
}

absl::Status PythonUser::VisitExtraState(StateVisitor* visitor) {
  RETURN_IF_ERROR(VisitCounters(visitor));
  if (extra_ == nullptr) return absl::OkStatus();
  absl::Status visited;
  RETURN_IF_ERROR(RunPython(std::nullopt, [&] {
    for (const py::handle part : extra_->attr("get")()) {
      const py::object key = part[py::int_(0)], value = part[py::int_(1)];
      const auto name = key.cast<std::string>();
      if (py::isinstance<py::bytes>(value)) {
        const auto before = value.cast<std::string>();
        std::string bytes = before;
        visited.Update(visitor->VisitBytes(absl::StrCat(Model::kUnexported, name), &bytes));
        if (bytes != before) extra_->attr("put")(key, py::bytes(bytes));
        continue;
      }
      const torch::Tensor before = FromPython(value, name);
      torch::Tensor& tensor = shown_[name];
      if (!tensor.defined() || !tensor.is_same_size(before) || tensor.dtype() != before.dtype()) {
        tensor = torch::empty_like(before);
      }
      tensor.copy_(before);
      visited.Update(visitor->VisitTensor(name, tensor.sizes().vec(), BufferOf(tensor)));
      if (!tensor.equal(before)) extra_->attr("put")(key, ToPython(tensor));
    }
  }));
  return visited;
}

TorchNet MakePythonNet(const PythonModelConfig& config, const Model::Context& context) {
  std::shared_ptr<PythonUser> user;
  ThrowUnlessOk(
      RunPython(context.seed, [&] { user = std::make_shared<PythonUser>(config, context); }));
  const std::shared_ptr<PythonTensors>& module = user->tensors();
  if (module->parameters().empty()) {
    throw std::invalid_argument("the module has no parameters that require a gradient");
  }
  TorchNet net;
  net.module = module;
  net.user = user;
  net.start = TorchNet::Start::kAsBuilt;
  net.unexported = module->unexported;
  for (const auto& [other, name] : module->other_names()) {
    if (net.unexported.count(name) == 0) net.other_names[other] = name;
  }
  for (const auto& parameter : module->named_parameters()) net.skippable.insert(parameter.key());
  PythonUser* const own = user.get();
  net.update_state = [own] { own->EndTrainingPass(); };
  net.forward = [own](const std::vector<torch::Tensor>& fields, uint64_t stream) {
    return own->Losses(fields, stream);
  };
  for (int i = 0; i < own->layers(); ++i) {
    net.chain.emplace_back(
        [own, i](const torch::Tensor& x, uint64_t stream) { return own->Layer(i, x, stream); });
  }
  net.losses = [own](const torch::Tensor& x, const std::vector<torch::Tensor>& fields) {
    return own->losses.OfLogits(x, fields.back());
  };
  return net;
}

}  // namespace starling
