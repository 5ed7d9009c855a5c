// What code without Python needs to know of the algorithm, topology and compressor "python".
#ifndef CORE_PYTHON_PART_NAMES_H_
#define CORE_PYTHON_PART_NAMES_H_

#include <string>

#include "core/config/plugin_ref.pb.h"

namespace starling {

inline constexpr char kPythonPart[] = "python";

// Marks the error for a part that was named as another kind. It holds the right kind.
inline constexpr char kPartKindPayload[] = "starling/part_kind";

// Returns what messages call a plug-in: its name, or for a part in Python the expression that makes
// it, such as "Tracking(beta=0.5)".
std::string ShownName(const PluginRef& ref);

}  // namespace starling

#endif  // CORE_PYTHON_PART_NAMES_H_
