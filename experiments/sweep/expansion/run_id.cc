#include "experiments/sweep/expansion/run_id.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/config/paths.h"
#include "core/config/text.h"
#include "core/files/checksum.h"
#include "experiments/plan/identity/identity.h"
#include "experiments/plan/migration/earlier_defaults.h"
#include "experiments/plan/migration/hashed_text.h"

namespace starling {
namespace {

// Clears the paths, but keeps the names of files within the directory of the data set. These have
// always been part of ids, so that sweeps from before go on where they stopped.
void ClearPlaces(IdScheme scheme, Experiment* config) {
  VisitPaths(config, [&](const std::string& place, std::string* path) {
    const bool is_data = place == "dataset.config.dir" || place == "dataset.config.path";
    if (scheme == IdScheme::kPaths && !is_data) return;
    const bool in_data = absl::StartsWith(place, "dataset.") && !is_data;
    *path = in_data ? path->substr(path->rfind('/') + 1) : "";
  });
}

}  // namespace

std::string IdentityText(Experiment config, IdScheme scheme, absl::string_view stored) {
  constexpr int kFormatOfIds = 2;
  OmitFieldsAddedAfter(kFormatOfIds, &config);
  ClearHow(&config);
  Train* train = config.mutable_train();
  // Format 1 did not know that results with autocast F16 depend on buckets.
  if (scheme == IdScheme::kPaths && train->grad_clip_per() != Train::BUCKET) {
    train->clear_bucket_mb();
  }
  ClearPlaces(scheme, &config);
  return HashedTextOfRun(PrintText(config), stored);
}

std::string RunId(const Experiment& config, const Fingerprints& fingerprints,
                  const std::vector<std::string>& assignments, IdScheme scheme,
                  absl::string_view stored) {
  std::string identity =
      absl::StrCat(IdentityText(config, scheme, stored), "data ", fingerprints.at("data"), "\n");
  for (const auto& [name, fingerprint] : fingerprints) {
    // The partition follows from the config and the data.
    if (name == "data" || name == "partition" || scheme == IdScheme::kPaths) continue;
    absl::StrAppend(&identity, name, " ", fingerprint, "\n");
  }
  for (const std::string& assignment : assignments) {
    if (IsHow(assignment.substr(0, assignment.find('=')))) {
      absl::StrAppend(&identity, assignment, "\n");
    }
  }
  Crc64 hash;
  hash.Add(identity);
  return absl::StrFormat("%016x", hash.value());
}

}  // namespace starling
