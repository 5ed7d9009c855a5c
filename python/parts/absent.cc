// In place of the plug-ins of this folder, in programs without Python.
#include "core/plugin_table.h"

namespace starling {
namespace {

[[maybe_unused]] const bool noted = [] {
  for (const char* kind : {"algorithm", "compressor", "partition", "topology"}) {
    PluginTable::Global().AddAbsent(kind, "python",
                                    "needs a program built with Python, as model \"python\" does");
  }
  return true;
}();

}  // namespace
}  // namespace starling
