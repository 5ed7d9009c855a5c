// A model that torch.jit exported from Python, by scripting or tracing. README.md says what such a
// model must do.
//
// TorchModel binds and visits the tensors of a torch::nn::Module. script_tensors.h shows it those
// of the script module, and script_state.h what else changes while the script trains.
#include <algorithm>
#include <cerrno>
#include <fstream>
#include <map>
#include <memory>
#include <numeric>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/files/file_io.h"
#include "core/registry.h"
#include "core/status.h"
#include "models/classification.h"
#include "models/model.h"
#include "models/torch/exceptions.h"
#include "models/torch/torch_model.h"
#include "models/torch/user_net.h"
#include "models/torchscript/attribute_uses.h"
#include "models/torchscript/script_dropout.h"
#include "models/torchscript/script_layers.h"
#include "models/torchscript/script_state.h"
#include "models/torchscript/script_tensors.h"
#include "models/torchscript/torchscript.pb.h"
#include "torch/csrc/jit/api/module.h"
#include "torch/csrc/jit/serialization/import.h"
#include "torch/nn/module.h"
#include "torch/version.h"

namespace starling {
namespace {

// Returns the names of the parameters in `module` that only branches and loops of forward use.
std::set<std::string> SkippableOf(const std::vector<AttributeUse>& uses,
                                  const torch::nn::Module& module) {
  std::map<const void*, bool> skippable;  // by tensor
  for (const AttributeUse& use : uses) {
    const c10::IValue value = use.value();
    if (!use.read || !value.isTensor()) continue;
    const auto found = skippable.emplace(value.toTensor().unsafeGetTensorImpl(), true).first;
    found->second = found->second && use.skippable;
  }
  std::set<std::string> names;
  for (const auto& parameter : module.named_parameters()) {
    const auto found = skippable.find(parameter.value().unsafeGetTensorImpl());
    if (found != skippable.end() && found->second) names.insert(parameter.key());
  }
  return names;
}

std::string ShapeOf(const torch::Tensor& tensor) { return ShapeText(tensor.sizes().vec()); }

// Returns the message of an exception in a script ("RuntimeError: ..."), without the lines of
// source code in front of it and the position within them.
std::string WithoutTraceback(absl::string_view text) {
  if (const size_t here = text.rfind("<--- HERE"); here != absl::string_view::npos) {
    text.remove_prefix(here);
  }
  for (absl::string_view rest = text; !rest.empty();) {
    const size_t name = rest.find(": ");
    if (name != absl::string_view::npos && name > 0 &&
        std::all_of(rest.begin(), rest.begin() + static_cast<ptrdiff_t>(name),
                    [](char c) { return absl::ascii_isalnum(c) || c == '.' || c == '_'; })) {
      return std::string(rest);
    }
    rest.remove_prefix(std::min(rest.find('\n'), rest.size() - 1) + 1);
  }
  return std::string(text);
}

class ScriptNet final : public ScriptTensors {
 public:
  // `arguments` are the fields that forward takes, in its order: all, or all but the last.
  ScriptNet(torch::jit::Module script, std::vector<size_t> arguments, UserNet* user,
            SharedTensors* shared)
      : ScriptTensors(script, /*prefix=*/"", shared),
        script_(std::move(script)),
        arguments_(std::move(arguments)),
        user_(user) {}

  void train(bool on) override {
    torch::nn::Module::train(on);
    script_.train(on);
  }

  TorchOutput Losses(const std::vector<torch::Tensor>& fields, uint64_t stream) {
    std::vector<c10::IValue> arguments;
    for (const size_t field : arguments_) arguments.emplace_back(fields[field]);
    const auto forward = [&] { return Call("forward", arguments, stream, /*first_dropout=*/0); };
    if (arguments_.size() < fields.size()) return user_->losses.OfLogits(forward(), fields.back());
    const int64_t examples = fields[0].size(0);
    const auto compute = [&] {
      const torch::Tensor loss = forward();
      if (loss.is_floating_point() && (loss.dim() == 0 || loss.size(0) % examples == 0)) {
        return UserLosses::Result{loss, {}, fields.back()};
      }
      throw std::invalid_argument(absl::StrCat(
          "forward takes all fields, so it must return the loss, or one for each example, [",
          examples, ", ...] numbers here; it returns ", ShapeOf(loss), " of ",
          torch::toString(loss.scalar_type())));
    };
    return user_->losses.Of(compute, examples, is_training());
  }

  // Calls a method of the script. Its dropouts are numbered from `first_dropout` on.
  torch::Tensor Call(const std::string& method, std::vector<c10::IValue> arguments, uint64_t stream,
                     int first_dropout) const {
    // TorchScript's optimizer rewrites a graph after a few passes and thereby changes how results
    // are rounded. A resumed run would then differ from one that was never stopped.
    const torch::jit::GraphOptimizerEnabledGuard as_written(false);
    const DropoutStream dropout(stream, first_dropout);
    try {
      return script_.get_method(method)(std::move(arguments)).toTensor();
    } catch (const std::exception& error) {
      throw std::runtime_error(WithoutTraceback(error.what()));
    }
  }

 private:
  torch::jit::Module script_;
  const std::vector<size_t> arguments_;
  UserNet* const user_;
};

// Returns the names of the parameters with requires_grad = False that forward does not change.
std::set<std::string> FrozenOf(const torch::jit::Module& script,
                               const std::vector<AttributeUse>& uses) {
  std::set<std::string> names;
  for (const auto& parameter : script.named_parameters()) {
    if (!parameter.value.requires_grad()) names.insert(parameter.name);
  }
  for (const AttributeUse& use : uses) {
    if (use.set || use.changed_in_place) names.erase(use.name);
  }
  return names;
}

class Torchscript final {
 public:
  static absl::StatusOr<std::unique_ptr<Model>> Create(const TorchscriptConfig& config,
                                                       const Model::Context& context) {
    if (config.file().empty()) {
      return absl::InvalidArgumentError(
          "model \"torchscript\": model.config.file is not set; it names a file written by "
          "torch.jit.save in Python");
    }
    const std::string path = UserPath(config.file());
    errno = 0;
    if (!std::ifstream(path)) {
      return WithContext(FileError(errno, "open", path), "model \"torchscript\"");
    }
    torch::jit::Module script;
    RETURN_IF_ERROR(CatchExceptions(
        absl::StrCat("model \"torchscript\": LibTorch ", TORCH_VERSION, " cannot load ", path,
                     " (wanted: a file written by torch.jit.save of this version or an older one)"),
        [&] { script = torch::jit::load(path, torch::kCPU); }));
    const std::string title = absl::StrCat("model \"torchscript\": ", path);
    auto fields = FieldsOfForward(script, *context.data);
    RETURN_IF_ERROR(WithContext(fields.status(), title));
    std::vector<ScriptLayer> layers;
    if (context.stages > 1) {
      auto cut = CutIntoLayers(&script);
      RETURN_IF_ERROR(WithContext(cut.status(), title));
      layers = *std::move(cut);
    }
    RETURN_IF_ERROR(WithContext(TakeOverDropout(&script), title));
    return MakeTorchModel("torchscript", context, [&] {
      SharedTensors shared;
      const auto user = std::make_shared<UserNet>(
          context, UserNet::Options{config.as_state_dict(), config.share_frozen()});
      const auto module = std::make_shared<ScriptNet>(script, *fields, user.get(), &shared);
      if (module->parameters().empty()) {
        throw std::invalid_argument(
            absl::StrCat(path, " has no parameters that require a gradient (was it frozen?)"));
      }
      const std::vector<AttributeUse> uses = AttributeUsesOf(script);
      const auto state = std::make_shared<ScriptState>(uses, *module);
      TorchNet net;
      net.module = module;
      net.user = user;
      user->frozen = FrozenOf(script, uses);
      if (layers.empty()) {
        net.forward = [state, module = module.get()](const std::vector<torch::Tensor>& batch,
                                                     uint64_t stream) {
          state->BeginPass(module->is_training());
          return module->Losses(batch, stream);
        };
      } else if (state->changes_in_place()) {
        AddChain(layers, module.get(), state, &net);
      } else {
        throw std::invalid_argument(absl::StrCat(
            path, " cannot be cut into stages, because forward sets attributes anew, and a stage ",
            "may begin a pass before the one before it has ended"));
      }
      net.other_names = shared.other_names();
      net.skippable = SkippableOf(uses, *module);
      net.attributes = state->attributes();
      net.update_state = [state] { state->EndTrainingPass(); };
      if (config.starting_values() == TorchscriptConfig::FROM_FILE) {
        net.start = TorchNet::Start::kAsBuilt;
      }
      return net;
    });
  }

 private:
  static void AddChain(const std::vector<ScriptLayer>& layers, ScriptNet* module,
                       const std::shared_ptr<ScriptState>& state, TorchNet* net) {
    for (const ScriptLayer& layer : layers) {
      net->chain.push_back([=](const torch::Tensor& x, uint64_t stream) {
        state->BeginPass(module->is_training());
        return module->Call(layer.method, {x}, stream, layer.first_dropout);
      });
    }
    net->losses = [user = net->user.get()](const torch::Tensor& logits,
                                           const std::vector<torch::Tensor>& fields) {
      return user->losses.OfLogits(logits, fields.back());
    };
  }

  // Returns the field of `data` for each argument of forward. Keys go to the arguments of their
  // names, and so do other fields if all have such a name. The rest go by position.
  static std::vector<size_t> ByName(const c10::FunctionSchema& schema, const DataSpec& data) {
    const size_t count = schema.arguments().size() - 1;
    std::vector<size_t> rest(count), fields(count, count);
    std::iota(rest.begin(), rest.end(), 0);
    const std::vector<size_t> in_order = rest;
    for (size_t i = 0; i < count; ++i) {
      const auto named = std::find_if(rest.begin(), rest.end(), [&](size_t field) {
        return data.fields[field].name == schema.arguments()[i + 1].name();
      });
      if (named == rest.end()) continue;
      fields[i] = *named;
      rest.erase(named);
    }
    if (!rest.empty() && !data.has_keys) return in_order;
    auto next = rest.begin();
    for (size_t& field : fields) field = field == count ? *next++ : field;
    return fields;
  }

  // Returns the fields of `data` that forward takes.
  static absl::StatusOr<std::vector<size_t>> FieldsOfForward(const torch::jit::Module& script,
                                                             const DataSpec& data) {
    const auto method = script.find_method("forward");
    if (!method.has_value()) return absl::InvalidArgumentError("it has no method \"forward\"");
    const c10::FunctionSchema& schema = method->function().getSchema();
    const auto is_tensor = [](const c10::Argument& argument) {
      return argument.type()->isSubtypeOf(*c10::TensorType::get());
    };
    const size_t arguments = schema.arguments().size() - 1;  // without self
    const bool all_tensors =
        std::all_of(schema.arguments().begin() + 1, schema.arguments().end(), is_tensor) &&
        schema.returns().size() == 1 && is_tensor(schema.returns()[0]);
    const size_t fields = data.fields.size();
    if (all_tensors && arguments > 0 && (arguments == fields || arguments + 1 == fields)) {
      return ByName(schema, data);
    }
    std::vector<std::string> names;
    for (const FieldSpec& field : data.fields) names.push_back(field.name);
    return absl::InvalidArgumentError(absl::StrCat(
        "forward must take the data set's fields (", absl::StrJoin(names, ", "),
        ") as tensors and return their losses, or take all but the last and return logits for it; ",
        "it is forward", SignatureOf(schema)));
  }

  // Returns the signature as text, "(Tensor x, int n) -> Tensor".
  static std::string SignatureOf(const c10::FunctionSchema& schema) {
    std::vector<std::string> arguments;
    for (size_t i = 1; i < schema.arguments().size(); ++i) {
      const c10::Argument& argument = schema.arguments()[i];
      arguments.push_back(absl::StrCat(argument.type()->str(), " ", argument.name()));
    }
    std::vector<std::string> returns;
    for (const c10::Argument& result : schema.returns()) returns.push_back(result.type()->str());
    return absl::StrCat("(", absl::StrJoin(arguments, ", "), ") -> ", absl::StrJoin(returns, ", "));
  }
};

STARLING_REGISTER_PLUGIN(Model, Torchscript, TorchscriptConfig,
                         PluginFacts{"torchscript",
                                     "a model exported from Python by torch.jit (file: its path)",
                                     /*source=*/"",
                                     /*aliases=*/{},
                                     /*limits=*/"no random operators but dropout"});

}  // namespace
}  // namespace starling
