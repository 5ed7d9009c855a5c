#include "experiments/output/result_table.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <numeric>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"

namespace starling {
namespace {

using TableCells = std::vector<std::vector<std::string>>;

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

int TerminalColumns() {
  const char* const variable = std::getenv("COLUMNS");
  int columns = 0;
  if (variable != nullptr && absl::SimpleAtoi(variable, &columns) && columns > 0) return columns;
  winsize size{};
  return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80;
}

std::vector<int> ContentWidths(const TableCells& lines, size_t columns) {
  std::vector<int> widths(columns);
  for (const std::vector<std::string>& cells : lines) {
    for (size_t i = 0; i < columns; ++i) {
      widths[i] = std::max(widths[i], static_cast<int>(cells[i].size()));
    }
  }
  return widths;
}

// Widens the first column to the longest name that the terminal has room for. The other columns
// give up their padding if that is needed.
std::vector<int> WidthsForNames(const TableCells& lines, std::vector<int> widths) {
  const auto room_beside = [terminal = TerminalColumns()](const std::vector<int>& others) {
    const int gaps = static_cast<int>(others.size()) - 1;
    return terminal - std::accumulate(others.begin() + 1, others.end(), gaps);
  };
  const std::vector<int> narrow = ContentWidths(lines, widths.size());
  int longest = 0;
  for (const std::vector<std::string>& cells : lines) {
    const int length = static_cast<int>(cells[0].size());
    if (length <= room_beside(narrow)) longest = std::max(longest, length);
  }
  if (longest <= widths[0]) return widths;
  if (longest > room_beside(widths)) widths = narrow;
  widths[0] = longest;
  return widths;
}

// The first `left_aligned` columns hold text. A name that does not fit gets a line of its own.
std::string AlignedTable(const TableCells& lines, const std::vector<int>& usual_widths,
                         size_t left_aligned) {
  const std::vector<int> widths = WidthsForNames(lines, usual_widths);
  std::string text;
  for (const std::vector<std::string>& cells : lines) {
    const bool fits = static_cast<int>(cells[0].size()) <= widths[0];
    if (!fits) absl::StrAppend(&text, cells[0], "\n");
    absl::StrAppendFormat(&text, "%-*s", widths[0], fits ? cells[0] : "");
    for (size_t i = 1; i < widths.size(); ++i) {
      absl::StrAppendFormat(&text, " %*s", i < left_aligned ? -widths[i] : widths[i], cells[i]);
    }
    text += "\n";
  }
  return text;
}

}  // namespace

std::string ResultTable(const std::string& metric, const std::vector<VariantResult>& rows) {
  const std::string what(absl::StripPrefix(metric, "eval_"));
  const bool fractions = absl::StrContains(metric, "accuracy") || absl::StrContains(metric, "mrr");
  const bool repeated = std::any_of(
      rows.begin(), rows.end(), [](const VariantResult& row) { return row.interval.has_value(); });
  TableCells lines = {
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
    widths = ContentWidths(lines, lines[0].size());
    widths[0] = std::min(widths[0], kNameWidth);
  }
  return AlignedTable(lines, widths, /*left_aligned=*/2);
}

std::string TrafficTable(const std::vector<VariantResult>& rows) {
  TableCells lines = {
      {"MB per worker", "training", "measuring", "checkpoints", "control", "total"}};
  for (const VariantResult& row : rows) {
    const double bytes[] = {ColumnValue(row, "bytes_sent_per_worker"),
                            ColumnValue(row, "measurement_bytes_per_worker"),
                            ColumnValue(row, "checkpoint_bytes_per_worker"),
                            ColumnValue(row, "control_bytes_per_worker")};
    const double total = bytes[0] + bytes[1] + bytes[2] + bytes[3];
    if (std::isnan(total)) continue;
    const auto mb = [](double value) { return NumberText(value / 1e6); };
    lines.push_back({row.name, mb(bytes[0]), mb(bytes[1]), mb(bytes[2]), mb(bytes[3]), mb(total)});
  }
  if (lines.size() == 1) return "";
  return "\n" + AlignedTable(lines, {13, 11, 13, 13, 13, 12}, /*left_aligned=*/1);
}

std::string TargetTable(const std::vector<VariantResult>& rows) {
  TableCells lines = {{"arm", "target", "reached", "steps", "seconds", "MB sent"},
                      {"", "(validation)", "", "", "", "per worker"}};
  for (const VariantResult& row : rows) {
    const auto target = row.numbers.lower_bound("target_");  // target_loss, target_accuracy, ...
    if (target == row.numbers.end() || !absl::StartsWith(target->first, "target_")) continue;
    const auto number = [&](const std::string& name, double scale, absl::string_view unit) {
      const double value = ColumnValue(row, name) * scale;
      return std::isnan(value) ? "-" : absl::StrCat(NumberText(value), unit);
    };
    const std::string steps = number("steps_to_target", 1, "");
    lines.push_back(
        {row.name,
         absl::StrFormat("%s %.4g", absl::StripPrefix(target->first, "target_"), target->second),
         !row.reached.empty() ? row.reached
         : steps == "-"       ? "no"
                              : "yes",
         steps, number("seconds_to_target", 1, row.numbers.count("sim_seconds") > 0 ? " sim" : ""),
         number("bytes_to_target", 1e-6, "")});
  }
  if (lines.size() == 2) return "";
  return "\n" + AlignedTable(lines, {kNameWidth, 15, 10, 9, 11, 10}, /*left_aligned=*/2);
}

}  // namespace starling
