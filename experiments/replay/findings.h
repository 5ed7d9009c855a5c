// Describes the differences between two runs in words.
#ifndef EXPERIMENTS_REPLAY_FINDINGS_H_
#define EXPERIMENTS_REPLAY_FINDINGS_H_

#include <string>

#include "absl/strings/string_view.h"
#include "experiments/plan/migration/corrections.h"
#include "experiments/record/digest_trail.h"
#include "experiments/replay/metric_comparison.h"
#include "experiments/replay/recorded_run.h"

namespace starling {

// Returns for instance "step 20, train/loss: 0.5 recorded, 0.25 replayed". `a` and `b` are the
// words for the two runs, here "recorded" and "replayed".
std::string DifferenceText(const MetricDifference& difference, absl::string_view a,
                           absl::string_view b);

// Returns for instance "1 of 4 workers and 3 of 24 tensors differ there".
std::string CountsText(const TrailDifference& difference);

// Returns a line for each correction of a wrong result that the run was begun before.
std::string CorrectionsText(const RecordedRun& run, const RunSymptoms& symptoms);

}  // namespace starling

#endif  // EXPERIMENTS_REPLAY_FINDINGS_H_
