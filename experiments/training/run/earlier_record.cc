#include "experiments/training/run/earlier_record.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/record/kept_python.h"
#include "experiments/record/origin/build_stamp.h"
#include "experiments/record/record_files.h"
#include "experiments/record/run_record.h"

namespace starling {
namespace {

bool RecordsDivergence(const RunDirectory& directory) {
  const auto summary = ReadRunSummary(directory.path());
  return summary.ok() && summary->status == RunStatusName(RunStatus::kDiverged);
}

bool RecordsOtherSettings(const RunDirectory& directory, Experiment config) {
  const std::string file = directory.File("config.textproto");
  const auto text = ReadFile(file);
  if (!text.ok()) return false;
  auto recorded = ParseStoredConfig(*text, file);
  if (!recorded.ok()) return true;
  // Lost workers enter the config as faults.
  recorded->clear_faults();
  config.clear_faults();
  return !FindConfigDifferences(*std::move(recorded), std::move(config)).empty();
}

}  // namespace

absl::Status KeepEarlierRecord(const Experiment& config, const RunDirectory& directory,
                               const ResumePoint* point, Accept accept,
                               std::vector<std::string>* notes) {
  // A run that goes back keeps its record then, together with the later checkpoints.
  if (WouldSetAside(directory.path(), point == nullptr ? -1 : point->manifest.step)) {
    return absl::OkStatus();
  }
  const auto patch = ReadFile(directory.File("source.patch"));
  const bool may_differ = point == nullptr || accept != Accept::kNothing;
  const bool loses = RecordsDivergence(directory) ||
                     (may_differ && RecordsOtherSettings(directory, config)) ||
                     ChangesKeptPython(config, directory) || (patch.ok() && *patch != BuildPatch());
  if (!loses) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::string copy, CopyRecord(directory.path()));
  notes->push_back(absl::StrCat("the record that this replaces is kept in ", copy));
  return absl::OkStatus();
}

}  // namespace starling
