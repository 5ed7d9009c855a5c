#include "experiments/record/run_record.h"

#include <algorithm>
#include <cmath>
#include <iterator>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/record/json_lines.h"
#include "experiments/record/metric_names.h"
#include "experiments/record/own_models.h"

namespace starling {
namespace {

constexpr char kSimSeconds[] = "time/sim_seconds";
constexpr char kBytesSent[] = "comm/bytes_sent_per_worker";

// Returns the text of the file, or "" if there is none.
absl::StatusOr<std::string> ReadIfThere(const std::string& path) {
  auto text = ReadFile(path);
  if (absl::IsNotFound(text.status())) return "";
  return text;
}

// Fills in the metrics and the progress of `record`.
void AddMetrics(const std::vector<MetricRecord>& lines, RunRecord* record) {
  std::map<int64_t, double> wall_seconds, sim_seconds, bytes;
  for (const MetricRecord& line : lines) {
    wall_seconds.emplace(line.step, line.wall_seconds);
    if (line.worker >= 0) continue;
    wall_seconds[line.step] = line.wall_seconds;
    for (const auto& [name, value] : line.values) {
      if (name == kSimSeconds) {
        sim_seconds[line.step] = value;
      } else if (name == kBytesSent) {
        bytes[line.step] = value;
      } else {
        record->metrics[name][line.step] = value;
      }
    }
  }
  record->metrics.merge(WorkerCurves(lines));  // Curves that the run has recorded stay.
  record->simulated = !sim_seconds.empty();
  for (auto* known : {&sim_seconds, &bytes}) {
    if (!known->empty()) known->emplace(0, 0.0);  // every run begins with 0
  }
  const auto& seconds = record->simulated ? sim_seconds : wall_seconds;
  for (const auto& [step, wall] : wall_seconds) {
    record->progress[step] = {Interpolate(seconds, step), Interpolate(bytes, step) / 1e6};
  }
}

MetricRecord ParseMetrics(const Json& line) {
  MetricRecord record;
  record.step = line.at("step").get<int64_t>();
  record.worker = line.at("worker").get<int>();
  record.epoch = line.value("epoch", 0.0);
  record.wall_seconds = line.value("wall_s", 0.0);
  for (const auto& [name, value] : line.items()) {
    if (!absl::StrContains(name, "/")) continue;
    record.values.emplace_back(name, value.is_null() ? NAN : value.get<double>());
  }
  return record;
}

void AddNumbers(const Json& json, const std::string& path, std::map<std::string, double>* numbers) {
  for (const auto& [name, value] : json.items()) {
    if (value.is_number()) (*numbers)[absl::StrCat(path, name)] = value.get<double>();
    if (value.is_object()) AddNumbers(value, absl::StrCat(path, name, "/"), numbers);
    if (!value.is_array()) continue;
    for (const Json& entry : value) {
      if (!entry.is_number()) continue;
      const double number = entry.get<double>();
      double& least = numbers->emplace(absl::StrCat(path, name, "/least"), number).first->second;
      double& most = numbers->emplace(absl::StrCat(path, name, "/most"), number).first->second;
      least = std::min(least, number);
      most = std::max(most, number);
    }
  }
}

// Adds the finite statistics of each list with a number for each worker, such as worker_accuracy.
// Those that the summary has itself stay.
void AddWorkerStatistics(const Json& summary, std::map<std::string, double>* numbers) {
  for (const auto& [list, entries] : summary.items()) {
    if (!absl::StartsWith(list, "worker_") || !entries.is_array() || entries.empty()) continue;
    std::vector<double> values;
    for (const Json& entry : entries)
      values.push_back(entry.is_number() ? entry.get<double>() : NAN);
    for (const auto& [name, value] : WorkerStatistics(list, values, LargerIsBetter(list))) {
      if (std::isfinite(value)) numbers->emplace(name, value);
    }
  }
}

// Gives the JSON in the file at `path` to `use`, if there is such a file.
template <typename Use>
absl::Status UseJson(const std::string& path, const Use& use) {
  ASSIGN_OR_RETURN(const std::string text, ReadIfThere(path));
  if (text.empty()) return absl::OkStatus();
  try {
    use(ParseJson(text));
  } catch (const Json::exception& error) {
    return absl::DataLossError(absl::StrCat(path, " was not written by a run: ", error.what()));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::vector<MetricRecord>> ReadMetrics(const std::string& directory,
                                                      absl::string_view metric,
                                                      int64_t last_bytes) {
  LineSelection selection;
  selection.last_bytes = last_bytes;
  if (!metric.empty()) selection.text = absl::StrCat("\"", metric, "\":");
  std::vector<MetricRecord> records;
  RETURN_IF_ERROR(ForEachJsonLine(directory + "/metrics.jsonl", selection, [&](const Json& line) {
    records.push_back(ParseMetrics(line));
    return absl::OkStatus();
  }));
  return records;
}

double Interpolate(const std::map<int64_t, double>& known, int64_t step) {
  if (known.empty()) return 0;
  const auto right = known.lower_bound(step);
  if (right == known.end()) return std::prev(right)->second;
  if (right == known.begin() || right->first == step) return right->second;
  const auto left = std::prev(right);
  const double share =
      static_cast<double>(step - left->first) / static_cast<double>(right->first - left->first);
  return left->second + share * (right->second - left->second);
}

double ValueIn(const MetricRecord& record, absl::string_view metric) {
  for (const auto& [name, value] : record.values) {
    if (name == metric) return value;
  }
  return NAN;
}

absl::StatusOr<RunSummary> ReadRunSummary(const std::string& directory) {
  RunSummary summary;
  RETURN_IF_ERROR(UseJson(absl::StrCat(directory, "/summary.json"), [&](const Json& json) {
    AddNumbers(json, "", &summary.numbers);
    AddWorkerStatistics(json, &summary.numbers);
    summary.status = json.value("status", "");
    summary.message = json.value("message", "");
    summary.weighting = json.value("private_data", Json::object()).value("weighting", "");
    const auto digest = json.find("state_digest");
    if (digest != json.end() && digest->is_string())
      summary.state_digest = digest->get<std::string>();
    for (const Json& link : json.value("bytes_per_link", Json::array())) {
      summary.links.push_back(
          {link.at("from").get<int>(), link.at("to").get<int>(), link.at("bytes").get<double>()});
    }
  }));
  return summary;
}

absl::StatusOr<RunRecord> ReadRunRecord(const std::string& directory) {
  RETURN_IF_ERROR(FirstFormatOfRun(directory).status());
  RunRecord record;
  const auto metrics = ReadMetrics(directory);
  if (!metrics.ok() && !absl::IsNotFound(metrics.status())) return metrics.status();
  if (metrics.ok()) AddMetrics(*metrics, &record);
  ASSIGN_OR_RETURN(record.summary, ReadRunSummary(directory));
  RETURN_IF_ERROR(UseJson(absl::StrCat(directory, "/prediction.json"), [&](const Json& json) {
    AddNumbers(json, "predicted/", &record.summary.numbers);
  }));
  const std::string config_file = absl::StrCat(directory, "/config.textproto");
  ASSIGN_OR_RETURN(const std::string config_text, ReadIfThere(config_file));
  const auto config = ParseStoredConfig(config_text, config_file);
  if (absl::IsFailedPrecondition(config.status())) return config.status();
  if (!config_text.empty() && config.ok()) record.config = *config;
  return record;
}

std::optional<double> ValueOf(const RunRecord& record, const std::string& metric) {
  if (const auto found = record.summary.numbers.find(metric);
      found != record.summary.numbers.end()) {
    return found->second;
  }
  const auto found = record.metrics.find(metric);
  if (found == record.metrics.end()) return std::nullopt;
  for (auto point = found->second.rbegin(); point != found->second.rend(); ++point) {
    if (std::isfinite(point->second)) return point->second;
  }
  return std::nullopt;
}

}  // namespace starling
