#include "core/python/loaded_modules.h"

#include <mutex>
#include <utility>

namespace starling {
namespace {

struct ModuleTable {
  std::mutex mutex;
  std::map<std::string, LoadedModule> modules;
  ModuleObserver observer;
};

ModuleTable& GlobalModuleTable() {
  static auto* const table = new ModuleTable;
  return *table;
}

}  // namespace

absl::Status AddLoadedModule(const LoadedModule& module) {
  ModuleTable& table = GlobalModuleTable();
  const std::lock_guard<std::mutex> lock(table.mutex);
  table.modules[module.name] = module;
  return table.observer ? table.observer(module) : absl::OkStatus();
}

std::map<std::string, LoadedModule> LoadedModules() {
  ModuleTable& table = GlobalModuleTable();
  const std::lock_guard<std::mutex> lock(table.mutex);
  return table.modules;
}

void ObserveLoadedModules(ModuleObserver observer) {
  ModuleTable& table = GlobalModuleTable();
  const std::lock_guard<std::mutex> lock(table.mutex);
  table.observer = std::move(observer);
}

}  // namespace starling
