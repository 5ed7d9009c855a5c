#include "experiments/output/combination_label.h"

#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "experiments/output/short_values.h"

namespace starling {
namespace {

// Returns the plug-in that a column names, by its name or by a call in Python, or else the column.
absl::string_view SubjectOfColumn(absl::string_view column) {
  for (const char* ending : {".name", ".config.make", ".config.net"}) {
    if (absl::ConsumeSuffix(&column, ending)) break;
  }
  return column;
}

bool ValuesStandAlone(absl::string_view column) {
  constexpr absl::string_view kPlugins[] = {
      "backend", "topology", "algorithm", "optimizer",         "schedule",
      "model",   "dataset",  "partition", "mixing.compressor", "pipeline.placement"};
  return column == "arm" || SubjectOfColumn(column) != column ||
         absl::c_linear_search(kPlugins, column);
}

}  // namespace

std::vector<std::string> ColumnTitles(const std::vector<std::string>& columns) {
  std::vector<std::string> titles;
  std::map<std::string, int> uses;
  for (const std::string& column : columns) {
    const absl::string_view subject = SubjectOfColumn(column);
    ++uses[titles.emplace_back(subject.substr(subject.rfind('.') + 1))];
  }
  for (size_t i = 0; i < columns.size(); ++i) {
    if (uses[titles[i]] > 1) titles[i] = columns[i];
  }
  return titles;
}

std::vector<std::vector<std::string>> ShortRows(const std::vector<std::string>& columns,
                                                std::vector<std::vector<std::string>> rows) {
  for (size_t c = 0; c < columns.size(); ++c) {
    std::vector<std::string> values;
    values.reserve(rows.size());
    for (const std::vector<std::string>& row : rows) values.push_back(row[c]);
    values = columns[c] == "arm" ? ShortNames(values) : ShortValues(values);
    for (size_t r = 0; r < rows.size(); ++r) rows[r][c] = std::move(values[r]);
  }
  return rows;
}

std::string LabelOfShortRow(const std::vector<std::string>& columns,
                            const std::vector<std::string>& values) {
  const std::vector<std::string> titles = ColumnTitles(columns);
  std::vector<std::string> parts;
  for (size_t i = 0; i < columns.size(); ++i) {
    const std::string& value = values[i];
    if (value.empty()) continue;
    const bool is_block = value.find('=') < value.find('(');  // which names its own fields
    parts.push_back(ValuesStandAlone(columns[i]) || is_block ? value
                                                             : absl::StrCat(titles[i], "=", value));
  }
  return absl::StrJoin(parts, ", ");
}

std::string CombinationLabel(const std::vector<std::string>& columns,
                             const std::vector<std::string>& values) {
  return LabelOfShortRow(columns, ShortRows(columns, {values})[0]);
}

}  // namespace starling
