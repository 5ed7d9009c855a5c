#include "experiments/report/run_input.h"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/run_directory.h"
#include "experiments/record/run_record.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

// Runs are ranked by the first of these that any of them has, unless they have a metric of their
// own. A run that only simulates time has no loss.
constexpr const char* kRankings[] = {"eval_bleu", "eval_accuracy", "eval_mrr",
                                     "eval_loss", "train/loss",    "sim_seconds"};

// Returns the last part of a path, even if a slash follows it.
std::string NameOf(const std::string& path) {
  const fs::path clean = fs::path(path).lexically_normal();
  return (clean.has_filename() ? clean : clean.parent_path()).filename().string();
}

bool IsRun(const std::string& path) {
  std::error_code error;
  return fs::exists(absl::StrCat(path, "/config.textproto"), error);
}

// Returns the directories of the arms below `path`, sorted by name. A single run has no arms.
std::vector<std::string> Arms(const std::string& path) {
  std::vector<std::string> arms;
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(path, error)) {
    if (IsRun(entry.path().string())) arms.push_back(entry.path().string());
  }
  std::sort(arms.begin(), arms.end());
  return arms;
}

// Returns the contents of a file, or "" if it cannot be read.
std::string TextOf(const std::string& path) {
  const auto text = ReadFile(path);
  return text.ok() ? *text : "";
}

}  // namespace

absl::StatusOr<ReportInput> ReadRun(const std::string& run_dir) {
  ReportInput input;
  std::vector<std::string> directories = Arms(run_dir);
  if (!directories.empty()) {
    input.columns = {"arm"};
  } else if (IsRun(run_dir)) {
    directories = {run_dir};
  } else {
    return absl::NotFoundError(absl::StrCat(
        run_dir, " holds no run: there is no config.textproto in it, nor in a directory below"));
  }
  input.config_text = TextOf(absl::StrCat(run_dir, "/config.textproto"));
  input.title = NameOf(run_dir);
  std::vector<RunRecord> records;
  for (const std::string& directory : directories) {
    ASSIGN_OR_RETURN(RunRecord record, ReadRunRecord(directory));
    ReportRun run;
    run.id = NameOf(directory);
    run.directory = directory;
    run.status = RunDirectory::StatusAt(directory);
    if (!input.columns.empty()) run.values = {run.id};
    if (record.config) {
      run.seed = record.config->seed();
      input.title = record.config->name();
    }
    input.runs.push_back(std::move(run));
    records.push_back(std::move(record));
  }
  const Experiment first = records[0].config.value_or(Experiment());
  std::vector<std::string> rankings(std::begin(kRankings), std::end(kRankings));
  if (first.metric_size() > 0) rankings.insert(rankings.begin(), "eval_" + first.metric(0).name());
  for (const std::string& metric : rankings) {
    input.metric = metric;
    input.larger_is_better = LargerIsBetter(metric, first);
    if (std::any_of(records.begin(), records.end(), [&](const RunRecord& record) {
          return ValueOf(record, input.metric).has_value();
        })) {
      break;
    }
  }
  const std::string command = TextOf(absl::StrCat(directories[0], "/command.txt"));
  for (const absl::string_view line : absl::StrSplit(command, '\n', absl::SkipEmpty())) {
    input.commands.emplace_back(line);
  }
  return input;
}

}  // namespace starling
