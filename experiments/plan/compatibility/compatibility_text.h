// The compatibility table (compatibility.h) for readers.
#ifndef EXPERIMENTS_PLAN_COMPATIBILITY_COMPATIBILITY_TEXT_H_
#define EXPERIMENTS_PLAN_COMPATIBILITY_COMPATIBILITY_TEXT_H_

#include <string>
#include <vector>

#include "optim/algorithm.h"

namespace starling {

// The names of the options that an algorithm accepts and refuses. Those that are refused only as a
// kind of another refused one, as unequal replicas are of pipeline stages, are left out.
struct OptionSupport {
  std::vector<std::string> accepted, refused;
};
OptionSupport SupportOf(const AlgorithmFacts& algorithm);

// Returns the page docs/compatibility.md for the algorithms of this program.
std::string CompatibilityPage();

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_COMPATIBILITY_COMPATIBILITY_TEXT_H_
