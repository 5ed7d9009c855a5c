// The id of a run. Two runs have the same id if nothing that can change the result differs.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_RUN_ID_H_
#define EXPERIMENTS_SWEEP_EXPANSION_RUN_ID_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/identity/fingerprints.h"

namespace starling {

enum class IdScheme {
  kPaths,     // format 1, which knew files outside the data set by their paths
  kContents,  // since format 2
};

// Returns 16 hexadecimal digits, which are a hash of
//
//  * the resolved config, without the fields that cannot change the result (ClearHow in identity.h)
//    and without paths, which say only where something lies, and without fields newer than format
//    2 that do what their absence did (field_changes.h), so that adding a field changes no id;
//  * the fingerprints of the data and of all files that the config names;
//  * those `assignments` ("path=value") of the sweep that set a field which ClearHow clears,
//    because a sweep over backends or over overlap compares times, so its runs need different ids.
//
// `stored` is as for HashedTextOfRun.
std::string RunId(const Experiment& config, const Fingerprints& fingerprints,
                  const std::vector<std::string>& assignments,
                  IdScheme scheme = IdScheme::kContents, absl::string_view stored = {});

// Returns the part of what RunId hashes that comes from the config.
std::string IdentityText(Experiment config, IdScheme scheme, absl::string_view stored = {});

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_RUN_ID_H_
