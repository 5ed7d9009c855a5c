// `{worker}` in a data set's config, which gives each worker data of its own.
#ifndef CORE_CONFIG_WORKER_PLACEHOLDER_H_
#define CORE_CONFIG_WORKER_PLACEHOLDER_H_

#include "core/config/plugin_ref.pb.h"

namespace starling {

// Returns whether a path, an expression or another text in the config has `{worker}`. A Python
// expression that binds the name itself, as in [f"{worker}" for worker in ...], has none.
bool HasWorkerPlaceholder(const PluginRef& dataset);

// Returns the config with the worker's number in its place.
PluginRef ForWorker(PluginRef dataset, int worker);

}  // namespace starling

#endif  // CORE_CONFIG_WORKER_PLACEHOLDER_H_
