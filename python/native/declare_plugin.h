// Declares in the base of an installation the plug-ins that an optional part holds. So `list`,
// `describe` and run ids are the same with and without the part, which loads when one is made.
#ifndef PYTHON_NATIVE_DECLARE_PLUGIN_H_
#define PYTHON_NATIVE_DECLARE_PLUGIN_H_

#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/config/plugin_ref.pb.h"
#include "core/part_loader.h"
#include "core/plugin_table.h"
#include "core/registry.h"
#include "core/status.h"
#include "google/protobuf/message.h"

namespace starling {

// The part's own registration replaces the factory that this one registers.
template <typename Product>
bool DeclarePlugin(const char* part, const google::protobuf::Message& defaults, PluginFacts facts) {
  const std::string name = facts.name;
  Registry<Product>::Global().Register(
      PluginInfo{Product::kKind, std::move(facts), &defaults},
      [part, name](
          const google::protobuf::Message& config,
          const typename Product::Context& context) -> absl::StatusOr<std::unique_ptr<Product>> {
        RETURN_IF_ERROR(LoadPart(part));
        if (!PluginTable::Global().WhyAbsent(Product::kKind, name).empty()) {
          return absl::InternalError(
              absl::StrCat("the part ", part, " has not registered \"", name, "\""));
        }
        PluginRef ref;
        ref.set_name(name);
        ref.mutable_config()->PackFrom(config);
        return Registry<Product>::Global().Create(ref, context);
      });
  return PluginTable::Global().AddAbsent(Product::kKind, name,
                                         absl::StrCat("needs the part ", part));
}

}  // namespace starling

// Takes the name of a part, and the arguments of STARLING_REGISTER_PLUGIN.
#define STARLING_DECLARE_PLUGIN(part, Product, Impl, Config, ...) \
  [[maybe_unused]] static const bool declared_##Impl =            \
      ::starling::DeclarePlugin<Product>(part, Config::default_instance(), __VA_ARGS__)

#endif  // PYTHON_NATIVE_DECLARE_PLUGIN_H_
