// Results that an earlier format got wrong. No config brings a wrong result back: a run that has
// one still reports, exports and resumes, and `replay` names the correction when it differs.
//
// To correct a result, raise kFormatVersion and add an entry to corrections.cc and CHANGELOG.md.
#ifndef EXPERIMENTS_PLAN_MIGRATION_CORRECTIONS_H_
#define EXPERIMENTS_PLAN_MIGRATION_CORRECTIONS_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "experiments/plan/experiment.pb.h"

namespace starling {

// What is known of a run beside its config.
struct RunSymptoms {
  bool diverged = false;                 // whether its loss, or that of its replay, has exploded
  bool lacks_validation = false;         // whether its data set has no validation examples
  bool lacks_version = false;            // whether its manifest has none, as before version 0.4.0
  absl::string_view stored_config = "";  // its text, which still has the removed fields
};

// Returns a sentence for each correction since `format` that may change the results of the run.
std::vector<std::string> CorrectionsSince(int format, const Experiment& config,
                                          const RunSymptoms& symptoms = {});

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_MIGRATION_CORRECTIONS_H_
