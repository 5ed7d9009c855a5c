#include "experiments/output/result_table.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"

namespace starling {
namespace {

constexpr int kNameWidth = 11;

// Returns the range as "low - high". Fractions have four digits after the point. Other values have
// as many digits as fit into `width`, because a loss can be of any size.
std::string IntervalText(double low, double high, bool fractions, size_t width) {
  if (fractions) return absl::StrFormat("%.4f - %.4f", low, high);
  std::string text;
  for (int digits = 4; digits > 0; --digits) {
    text = absl::StrFormat("%.*g - %.*g", digits, low, digits, high);
    if (text.size() <= width) break;
  }
  return text;
}

// Returns a number in four digits, or a large one without its fraction, since steps are counted.
std::string NumberText(double value) {
  const bool large = std::abs(value) >= 1e3 && std::abs(value) < 1e9;
  return absl::StrFormat(large ? "%.0f" : "%.4g", value);
}

// Returns the value of a number, or NaN if the variant does not have it.
double ColumnValue(const VariantResult& row, const std::string& name) {
  const auto found = row.numbers.find(name);
  return found == row.numbers.end() ? NAN : found->second;
}

// Appends the name of a variant as a line of its own if it is too long for its column. Returns what
// goes into the column.
std::string FittingName(const std::string& name, std::string* text) {
  if (static_cast<int>(name.size()) <= kNameWidth) return name;
  absl::StrAppend(text, name, "\n");
  return "";
}

}  // namespace

std::string ResultTable(const std::string& metric, const std::vector<VariantResult>& rows) {
  const std::string what(absl::StripPrefix(metric, "eval_"));
  const bool fractions = absl::StrContains(metric, "accuracy") || absl::StrContains(metric, "mrr");
  const bool repeated = std::any_of(
      rows.begin(), rows.end(), [](const VariantResult& row) { return row.interval.has_value(); });
  std::vector<std::vector<std::string>> lines = {
      {"arm", "status", what.size() > 9 ? "result" : what,
       repeated ? "95 % interval" : "over workers", "consensus", "MB sent", "seconds", "simulated"},
      {"", "", what == metric ? "" : "(test)", repeated ? "over seeds" : "", "distance",
       "per worker", "", "seconds"}};
  const std::string of_workers = absl::StrCat("worker_", what);
  bool simulated = false;
  for (const VariantResult& row : rows) {
    const auto number = [&](const std::string& name) { return ColumnValue(row, name); };
    const auto known = [](double value, const std::string& shown) {
      return std::isnan(value) ? "-" : shown;
    };
    std::pair<double, double> range(NAN, NAN);
    if (row.interval) range = *row.interval;
    if (!repeated) range = {number(of_workers + "/least"), number(of_workers + "/most")};
    const double result = number(metric), distance = number("consensus_distance");
    const double megabytes = number("bytes_sent_per_worker") / 1e6;
    const double seconds = number("wall_seconds"), there = row.simulated_seconds.value_or(NAN);
    simulated = simulated || row.simulated_seconds.has_value();
    lines.push_back(
        {row.name, row.status,
         known(result, fractions ? absl::StrFormat("%.4f", result) : NumberText(result)),
         known(range.first, IntervalText(range.first, range.second, fractions, /*width=*/17)),
         known(distance, absl::StrFormat("%.3g", distance)),
         known(megabytes, absl::StrFormat("%.4g", megabytes)),
         known(seconds, absl::StrFormat(seconds < 1e5 ? "%.1f" : "%.0f", seconds)),
         known(there,
               there < 100 ? absl::StrFormat("%.3g", there) : absl::StrFormat("%.0f", there))});
  }
  std::vector<int> widths = {kNameWidth, 11, 9, 17, 9, 10, 7};
  if (simulated) {
    widths.assign(lines[0].size(), 0);
    for (const std::vector<std::string>& cells : lines) {
      for (size_t i = 0; i < cells.size(); ++i) {
        widths[i] = std::max(widths[i], static_cast<int>(cells[i].size()));
      }
    }
    widths[0] = std::min(widths[0], kNameWidth);
  }
  std::string text;
  for (const std::vector<std::string>& cells : lines) {
    const std::string name = FittingName(cells[0], &text);
    absl::StrAppendFormat(&text, "%-*s %-*s", widths[0], name, widths[1], cells[1]);
    for (size_t i = 2; i < widths.size(); ++i) {
      absl::StrAppendFormat(&text, " %*s", widths[i], cells[i]);
    }
    text += "\n";
  }
  return text;
}

std::string TrafficTable(const std::vector<VariantResult>& rows) {
  const absl::ParsedFormat<'s', 's', 's', 's', 's', 's'> format("%-13s %11s %13s %13s %13s %12s\n");
  std::string text;
  for (const VariantResult& row : rows) {
    const double bytes[] = {ColumnValue(row, "bytes_sent_per_worker"),
                            ColumnValue(row, "measurement_bytes_per_worker"),
                            ColumnValue(row, "checkpoint_bytes_per_worker"),
                            ColumnValue(row, "control_bytes_per_worker")};
    const double total = bytes[0] + bytes[1] + bytes[2] + bytes[3];
    if (std::isnan(total)) continue;
    if (text.empty()) {
      text = "\n";
      absl::StrAppendFormat(&text, format, "MB per worker", "training", "measuring", "checkpoints",
                            "control", "total");
    }
    const auto mb = [](double value) { return NumberText(value / 1e6); };
    const std::string name = FittingName(row.name, &text);
    absl::StrAppendFormat(&text, format, name, mb(bytes[0]), mb(bytes[1]), mb(bytes[2]),
                          mb(bytes[3]), mb(total));
  }
  return text;
}

std::string TargetTable(const std::vector<VariantResult>& rows) {
  const absl::ParsedFormat<'s', 's', 's', 's', 's', 's'> format("%-11s %-15s %10s %9s %11s %10s\n");
  std::string text;
  for (const VariantResult& row : rows) {
    const auto target = row.numbers.lower_bound("target_");  // target_loss, target_accuracy, ...
    if (target == row.numbers.end() || !absl::StartsWith(target->first, "target_")) continue;
    if (text.empty()) {
      text = "\n";
      absl::StrAppendFormat(&text, format, "arm", "target", "reached", "steps", "seconds",
                            "MB sent");
      absl::StrAppendFormat(&text, format, "", "(validation)", "", "", "", "per worker");
    }
    const auto number = [&](const std::string& name, double scale, absl::string_view unit) {
      const double value = ColumnValue(row, name) * scale;
      return std::isnan(value) ? "-" : absl::StrCat(NumberText(value), unit);
    };
    const std::string steps = number("steps_to_target", 1, "");
    const std::string name = FittingName(row.name, &text);
    absl::StrAppendFormat(
        &text, format, name,
        absl::StrFormat("%s %.4g", absl::StripPrefix(target->first, "target_"), target->second),
        !row.reached.empty() ? row.reached
        : steps == "-"       ? "no"
                             : "yes",
        steps, number("seconds_to_target", 1, row.numbers.count("sim_seconds") > 0 ? " sim" : ""),
        number("bytes_to_target", 1e-6, ""));
  }
  return text;
}

}  // namespace starling
