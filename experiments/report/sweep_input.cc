#include "experiments/report/sweep_input.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/output/csv.h"
#include "experiments/output/equivalents.h"
#include "experiments/plan/migration/format.h"

namespace starling {
namespace {

using Row = std::vector<std::string>;

// The columns before and after those that the sweep varies.
const Row& First() {
  static const Row* row = new Row{"run_id", "status", "seed"};
  return *row;
}
const Row& Last() {
  static const Row* row = new Row{"eval_accuracy", "eval_loss", "wall_seconds", "state_digest"};
  return *row;
}

absl::Status ReadRuns(const std::string& sweep_dir, const std::string& text, ReportInput* input) {
  const std::string path = absl::StrCat(sweep_dir, "/runs.csv");
  const auto wrong = [&](size_t row, absl::string_view what) {
    return absl::DataLossError(absl::StrCat(path, ": row ", row + 1, ": ", what));
  };
  const auto rows = ParseCsv(text);
  if (!rows.ok()) {
    return absl::DataLossError(absl::StrCat(path, ": ", rows.status().message()));
  }
  const Row header = rows->empty() ? Row() : rows->front();
  const size_t around = First().size() + Last().size();
  if (header.size() < around || !std::equal(First().begin(), First().end(), header.begin()) ||
      !std::equal(Last().rbegin(), Last().rend(), header.rbegin())) {
    return wrong(0, absl::StrCat("the header must be ", absl::StrJoin(First(), ","), ",<columns>,",
                                 absl::StrJoin(Last(), ",")));
  }
  auto columns = static_cast<std::ptrdiff_t>(header.size() - around);
  const auto first = static_cast<std::ptrdiff_t>(First().size());
  // The sweep's metric precedes the last columns if it is none of them. It is no varied field.
  if (columns > 0 && header[first + columns - 1] == input->metric) --columns;
  input->columns.assign(header.begin() + first, header.begin() + first + columns);
  for (size_t r = 1; r < rows->size(); ++r) {
    const Row& row = (*rows)[r];
    if (row.size() != header.size()) {
      return wrong(r, absl::StrCat("has ", row.size(), " fields, the header ", header.size()));
    }
    ReportRun run;
    run.id = row[0];
    run.status = row[1];
    if (!absl::SimpleAtoi(row[2], &run.seed)) {
      return wrong(r, absl::StrCat("\"", row[2], "\" is no seed; a whole number from 0 on is"));
    }
    run.values.assign(row.begin() + first, row.begin() + first + columns);
    run.directory = absl::StrCat(sweep_dir, "/runs/", run.id);
    input->runs.push_back(std::move(run));
  }
  return absl::OkStatus();
}

absl::Status ReadTrials(const std::string& sweep_dir, ReportInput* input) {
  const std::string path = absl::StrCat(sweep_dir, "/trials.csv");
  const auto text = ReadFile(path);
  if (absl::IsNotFound(text.status())) return absl::OkStatus();
  RETURN_IF_ERROR(text.status());
  auto rows = ParseCsv(*text);
  if (!rows.ok()) return absl::DataLossError(absl::StrCat(path, ": ", rows.status().message()));
  const Row header = rows->empty() ? Row() : rows->front();
  for (const char* name : {"trial", "source", "status", "n", "rank", "chosen", "edge"}) {
    if (std::count(header.begin(), header.end(), name) > 0) continue;
    return absl::DataLossError(absl::StrCat(path, ": row 1: the header lacks ", name));
  }
  for (size_t r = 1; r < rows->size(); ++r) {
    if ((*rows)[r].size() == header.size()) continue;
    return absl::DataLossError(absl::StrCat(path, ": row ", r + 1, ": has ", (*rows)[r].size(),
                                            " fields, the header ", header.size()));
  }
  input->trials = *std::move(rows);
  return absl::OkStatus();
}

// A sweep has these two files only if they are not empty.
absl::Status ReadNotesAndEquivalents(const std::string& sweep_dir, ReportInput* input) {
  const std::string notes = ReadFile(sweep_dir + "/logs/notes.txt").value_or("");
  input->notes = absl::StrSplit(notes, absl::ByAnyChar("\r\n"), absl::SkipEmpty());
  const std::string path = sweep_dir + "/equivalents.csv";
  auto equivalents = ParseEquivalents(ReadFile(path).value_or(""));
  if (!equivalents.ok())
    return absl::DataLossError(absl::StrCat(path, ": ", equivalents.status().message()));
  input->equivalents = *std::move(equivalents);
  return absl::OkStatus();
}

}  // namespace

bool IsSweepDirectory(const std::string& directory) {
  return ReadFile(absl::StrCat(directory, "/sweep.textproto")).ok();
}

absl::StatusOr<ReportInput> ReadSweep(const std::string& sweep_dir) {
  RETURN_IF_ERROR(FirstFormatOfSweep(sweep_dir).status());
  ReportInput input;
  ASSIGN_OR_RETURN(const std::string runs, ReadFile(absl::StrCat(sweep_dir, "/runs.csv")));
  RETURN_IF_ERROR(ReadTrials(sweep_dir, &input));
  RETURN_IF_ERROR(ReadNotesAndEquivalents(sweep_dir, &input));
  ASSIGN_OR_RETURN(input.config_text, ReadFile(absl::StrCat(sweep_dir, "/sweep.textproto")));
  const std::string path = absl::StrCat(sweep_dir, "/sweep.json");
  ASSIGN_OR_RETURN(const std::string text, ReadFile(path));
  try {
    const auto json = ParseJson(text);
    input.title = json.at("title").get<std::string>();
    input.metric = json.at("metric").get<std::string>();
    input.larger_is_better = json.at("larger_is_better").get<bool>();
    input.commands = json.at("commands").get<std::vector<std::string>>();
  } catch (const Json::exception& error) {
    return absl::DataLossError(absl::StrCat(
        path,
        " must hold \"title\", \"metric\", \"larger_is_better\" and \"commands\": ", error.what()));
  }
  RETURN_IF_ERROR(ReadRuns(sweep_dir, runs, &input));
  return input;
}

}  // namespace starling
