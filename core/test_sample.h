// Makes tests cheaper under STARLING_SAMPLE_TESTS=1, which .ci/run sets. Anywhere else, and in
// .ci/release, they run in full. tools/test_sample.py does the same for Python.
#ifndef CORE_TEST_SAMPLE_H_
#define CORE_TEST_SAMPLE_H_

#include <cstdlib>

#include "absl/strings/string_view.h"

namespace starling {

inline bool AreTestsSampled() {
  const char* value = std::getenv("STARLING_SAMPLE_TESTS");
  return value != nullptr && absl::string_view(value) == "1";
}

// Returns how often to repeat a random trial: `full`, or a quarter of that.
inline int Repetitions(int full) { return AreTestsSampled() ? (full + 3) / 4 : full; }

}  // namespace starling

#endif  // CORE_TEST_SAMPLE_H_
