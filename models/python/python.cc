// A torch.nn.Module of the user's own. README.md says what such a module must do.
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/registry.h"
#include "models/model.h"
#include "models/python/python.pb.h"
#include "models/python/python_net.h"
#include "models/torch/torch_model.h"

namespace starling {
namespace {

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
    return MakeTorchModel("python", context, [&] { return MakePythonNet(config, context); });
  }
};

STARLING_REGISTER_PLUGIN(Model, PythonModel, PythonModelConfig,
                         PluginFacts{"python", "a torch.nn.Module of yours (file, net), as it is"});

}  // namespace
}  // namespace starling
