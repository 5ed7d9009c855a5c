// Makes the plug-ins of a config, with errors that say where in the config they were named.
#ifndef EXPERIMENTS_PLAN_MAKE_PLUGIN_H_
#define EXPERIMENTS_PLAN_MAKE_PLUGIN_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "core/config/plugin_ref.pb.h"
#include "core/config/problem.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {

// Puts in front of an error the name of the config's field that it belongs to, and the place where
// that field was written.
template <typename T>
absl::StatusOr<T> WithField(const TextLocations& locations, absl::string_view field,
                            absl::StatusOr<T> value) {
  if (value.ok()) return value;
  const std::string place = locations.Find(field);
  return WithContext(value.status(), absl::StrCat(place, place.empty() ? "" : ": ", field));
}

// Makes the plug-in that `ref` names. The config's fields are called as the kinds of their
// plug-ins.
template <typename Product>
absl::StatusOr<std::unique_ptr<Product>> MakePlugin(const PluginRef& ref,
                                                    const typename Product::Context& context,
                                                    const TextLocations& locations) {
  return WithField(locations, Product::kKind, Registry<Product>::Global().Create(ref, context));
}

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MAKE_PLUGIN_H_
