#include "experiments/replay/recorded_run.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/record/fingerprint_fields.h"
#include "experiments/record/kept_python.h"
#include "experiments/record/run_directory.h"
#include "experiments/record/run_record.h"

namespace starling {
namespace {

absl::Status ReadManifest(RecordedRun* run) {
  const std::string path = run->File("manifest.json");
  ASSIGN_OR_RETURN(const std::string text, ReadFile(path));
  try {
    const Json json = ParseJson(text);
    const auto word = [](const Json& object, const char* name) {
      const auto found = object.find(name);
      return found == object.end() || found->is_null() ? "" : found->get<std::string>();
    };
    const Json& source = json.at("starling");
    run->commit = word(source, "commit");
    run->version = word(source, "version");
    run->dirty = !source.at("dirty").is_null() && source.at("dirty").get<bool>();
    const Json& facts = json.at("run");
    run->cpu = word(facts, "cpu");
    run->fingerprints = FingerprintsIn(facts);
    run->changes = json.value("changes", std::vector<std::string>());
  } catch (const Json::exception& error) {
    return absl::DataLossError(absl::StrCat(path, " is no manifest of a run: ", error.what()));
  }
  return absl::OkStatus();
}

}  // namespace

bool RecordedRun::Has(const std::string& name) const {
  std::error_code error;
  return std::filesystem::exists(File(name), error);
}

absl::StatusOr<RecordedRun> ReadRecordedRun(const std::string& path) {
  RecordedRun run;
  run.path = path;
  run.status = RunDirectory::StatusAt(path);
  if (run.status.empty()) {
    return absl::NotFoundError(absl::StrCat(path, " holds no run (no STATUS)"));
  }
  ASSIGN_OR_RETURN(const std::optional<int> first_format, FirstFormatOfRun(path));
  run.first_format = first_format.value_or(kFormatVersion);
  if (run.Has("comparison.txt") || !run.Has("manifest.json")) {
    return absl::InvalidArgumentError(absl::StrCat(
        path, " holds no run of its own (no manifest.json); of arms each has its directory there"));
  }
  ASSIGN_OR_RETURN(run.config, ReadFile(run.File("config.textproto")));
  ASSIGN_OR_RETURN(run.experiment, ParseStoredConfig(run.config, run.File("config.textproto")));
  run.backend = run.experiment.backend().name();
  RETURN_IF_ERROR(ReadManifest(&run));
  run.uses_kept_python = UseKeptPython(path, run.fingerprints, &run.experiment);
  if (run.uses_kept_python) run.config = WithFormat(PrintText(run.experiment));
  const auto commands = ReadFile(run.File("command.txt"));
  run.resumed = commands.ok() && std::count(commands->begin(), commands->end(), '\n') > 1;
  if (run.Has("summary.json")) {
    ASSIGN_OR_RETURN(RunSummary summary, ReadRunSummary(path));
    run.steps = static_cast<int64_t>(summary.numbers["steps"]);
    constexpr double kExploded = 1e12;
    run.diverged = summary.status == RunStatusName(RunStatus::kDiverged) ||
                   summary.numbers["train_loss"] > kExploded;
    run.ended_as_planned = summary.status == RunStatusName(RunStatus::kDone);
    // The digest is 0 if only time was simulated, because then there is no state.
    uint64_t digest = 0;
    if (absl::SimpleHexAtoi(summary.state_digest, &digest) && digest != 0) run.digest = digest;
  } else {
    // The run was killed. Nobody knows of more steps than it has recorded.
    const auto metrics = ReadMetrics(path);
    if (metrics.ok() && !metrics->empty()) run.steps = metrics->back().step;
  }
  return run;
}

}  // namespace starling
