// Loads the optional parts of a pip installation: the shared libraries "torch", "sim" and "cuda",
// which register their plug-ins when they load. A program that Bazel has linked has no parts.
#ifndef CORE_PART_LOADER_H_
#define CORE_PART_LOADER_H_

#include <string>

#include "absl/status/status.h"

namespace starling {

// Any thread may call these functions. Their texts stay valid until the program ends.
struct PartLoader {
  // Returns null if the part is loaded, and otherwise the reason.
  const char* (*load)(const char* part, bool may_build);
  const char* (*describe)(const char* part);
};

// The installed command calls this before main.
void SetPartLoader(PartLoader loader);

// Loads `part`, and first builds it if it is missing and `may_build`, which takes minutes. Returns
// OK if it is loaded already, or if this program has no parts.
absl::Status LoadPart(const std::string& part, bool may_build = true);

// Returns whether and for what `part` is built, in words. Empty if this program has no parts.
std::string DescribePart(const std::string& part);

}  // namespace starling

#endif  // CORE_PART_LOADER_H_
