// What a sweep keeps from its beginning, so that a later Starling makes the same runs of it.
#ifndef EXPERIMENTS_SWEEP_ORIGIN_H_
#define EXPERIMENTS_SWEEP_ORIGIN_H_

#include <map>
#include <string>

#include "experiments/plan/migration/format_version.h"

namespace starling {

struct SweepOrigin {
  int format = kFormatVersion;                 // whose defaults hold
  std::map<std::string, std::string> recipes;  // the text of each recipe that it has used, by name
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_ORIGIN_H_
