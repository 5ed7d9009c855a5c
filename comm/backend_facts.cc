#include "comm/backend_facts.h"

#include <map>
#include <utility>
#include <variant>

#include "core/config/resolve.h"
#include "core/plugin_table.h"

namespace starling {
namespace {

using backend_internal::FactsFunction;
using Declaration = std::variant<BackendFacts, FactsFunction>;

std::map<std::string, Declaration>& Declarations() {
  static auto* const declarations = new std::map<std::string, Declaration>;
  return *declarations;
}

}  // namespace

bool backend_internal::Declare(const std::string& name, FactsFunction facts) {
  return Declarations().emplace(name, std::move(facts)).second;
}

bool DeclareBackend(const std::string& name, const BackendFacts& facts) {
  return Declarations().emplace(name, facts).second;
}

BackendFacts BackendFactsOf(const PluginRef& backend) {
  const PluginInfo* info = PluginTable::Global().Find("backend", backend.name());
  const auto declared = Declarations().find(info == nullptr ? backend.name() : info->facts.name);
  if (declared == Declarations().end()) return {};
  if (const auto* facts = std::get_if<BackendFacts>(&declared->second)) return *facts;
  if (info == nullptr) return {};
  const auto config = ResolvedConfig(*info, backend);
  return config.ok() ? std::get<FactsFunction>(declared->second)(**config) : BackendFacts();
}

}  // namespace starling
