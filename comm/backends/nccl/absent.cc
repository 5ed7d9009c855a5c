// In place of nccl.cc in programs without CUDA.
#include <string>

#include "core/installed.h"
#include "core/plugin_table.h"

namespace starling {
namespace {

[[maybe_unused]] const bool noted =
    PluginTable::Global().AddAbsent("backend", "nccl",
                                    Remedy("needs a program built with --config=cuda",
                                           std::string("needs CUDA: ") + kInstallWithCuda));

}  // namespace
}  // namespace starling
