// The manifest of a run says which program ran, how it was built, where it ran and when. Only the
// manifest holds times and host names, so that all other files of two equal runs can be equal.
#ifndef EXPERIMENTS_RECORD_ORIGIN_MANIFEST_H_
#define EXPERIMENTS_RECORD_ORIGIN_MANIFEST_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "experiments/plan/identity/fingerprints.h"
#include "experiments/plan/migration/format_version.h"

namespace starling {

struct ManifestInputs {
  // BuildCommit() and BuildIsDirty() of build_stamp.h. An empty commit means that it is unknown.
  std::string commit;
  bool dirty = false;
  std::vector<std::string> command_line;
  absl::Time start;
  std::optional<absl::Time> end;  // absent while the run goes on
  // Versions by the name of the library ("libtorch"). ManifestJson adds those that it knows itself.
  std::map<std::string, std::string> libraries;
  // The names of the plug-ins that the program links, by their kind.
  std::map<std::string, std::vector<std::string>> plugins;
  // What else one must know to repeat the run ("cpu"), and the fingerprints of what it has read.
  std::map<std::string, std::string> run;
  Fingerprints fingerprints;
  // How the experiment has changed on the way, as in the manifest of a checkpoint.
  std::vector<std::string> changes;
  int first_format = kFormatVersion;  // in which the run was begun
};

// Returns manifest.json:
//
//   format_version  first_format_version   see experiments/plan/migration/format.h
//   starling {commit dirty}                null where it is unknown
//   command_line [..]  working_directory   the directory where the user stood, also for `bazel run`
//   start_time  end_time                   ISO 8601 in UTC; end_time is null while the run goes on
//   build {compiler mode}                  mode: "optimized" or "debug" (with assertions)
//   libraries {..}                         abseil, glibc, nlohmann_json, protobuf and the inputs'
//   plugins {..}                           as in the inputs
//   host {name os kernel cpu_model cpu_level cores usable_cores memory_bytes gpu}   see host.h
//   run {..}                               as in the inputs, with "data_fingerprint" and so on
//   changes [..]                           as in the inputs
//
// Bytes that are no UTF-8 are replaced by U+FFFD.
std::string ManifestJson(const ManifestInputs& inputs);

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_ORIGIN_MANIFEST_H_
