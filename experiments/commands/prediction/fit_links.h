// What `starling fit` does with measurements on known links (cluster/link_measurements.h).
#ifndef EXPERIMENTS_COMMANDS_PREDICTION_FIT_LINKS_H_
#define EXPERIMENTS_COMMANDS_PREDICTION_FIT_LINKS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/cluster.pb.h"
#include "cluster/link_fit.h"
#include "cluster/link_measurements.h"

namespace starling {

struct FittedLinks {
  std::vector<ClusterSpec> clusters;  // of each group, with its first fitted row's links and model
  std::string text, json;
};

// Fits each group to its rows that are not `held_out`, and predicts the others. If there are none,
// it predicts the fitted rows. `given` has what LinkFit takes as given.
absl::StatusOr<FittedLinks> FitLinks(const std::vector<LinkMeasurement>& rows,
                                     const std::vector<bool>& held_out, const LinkFit& given);

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_PREDICTION_FIT_LINKS_H_
