#include "experiments/output/equivalents.h"

#include <algorithm>
#include <set>
#include <utility>

#include "core/status.h"
#include "experiments/output/csv.h"
#include "experiments/output/task_fields.h"
#include "experiments/output/task_grid.h"

namespace starling {
namespace {

using ValueRows = std::vector<std::vector<std::string>>;

// Returns `row`, and the dropped rows of the same arm that it stands for.
ValueRows WithEquivalents(const std::vector<std::string>& row, const Equivalents& equivalents,
                          bool has_arms) {
  ValueRows all = {row};
  if (equivalents.empty() || equivalents.begin()->first.size() > row.size()) return all;
  std::vector<std::string> key = row;
  key.resize(equivalents.begin()->first.size());
  const auto [begin, end] = equivalents.equal_range(key);
  for (auto found = begin; found != end; ++found) {
    const std::vector<std::string>& dropped = found->second;
    if (has_arms && dropped[0] != row[0]) continue;
    std::copy(dropped.begin(), dropped.end(), all.emplace_back(row).begin());
  }
  return all;
}

size_t CountValues(const ValueRows& rows, size_t column) {
  std::set<absl::string_view> values;
  for (const std::vector<std::string>& row : rows) {
    if (!row[column].empty()) values.insert(row[column]);
  }
  return values.size();
}

}  // namespace

std::string EquivalentsCsv(const Equivalents& equivalents) {
  std::string csv;
  for (const auto& [kept, dropped] : equivalents) {
    std::vector<std::string> row = kept;
    row.insert(row.end(), dropped.begin(), dropped.end());
    csv += CsvRow(row);
  }
  return csv;
}

absl::StatusOr<Equivalents> ParseEquivalents(absl::string_view csv) {
  ASSIGN_OR_RETURN(const ValueRows rows, ParseCsv(csv));
  Equivalents equivalents;
  for (const std::vector<std::string>& row : rows) {
    if (row.empty() || row.size() % 2 != 0 || row.size() != rows[0].size()) {
      return absl::DataLossError("all rows must have the same, even number of fields");
    }
    const auto middle = row.begin() + static_cast<std::ptrdiff_t>(row.size() / 2);
    equivalents.emplace(std::vector(row.begin(), middle), std::vector(middle, row.end()));
  }
  return equivalents;
}

std::vector<ShownRow> ShownRows(const std::vector<std::string>& columns, const ValueRows& rows,
                                const Equivalents& equivalents, absl::string_view definition) {
  const std::set<std::string> tasks = DeclaredTaskAxes(definition);
  const bool has_arms = !columns.empty() && columns[0] == "arm";
  std::vector<ValueRows> groups;
  ValueRows all;
  for (const std::vector<std::string>& row : rows) {
    groups.push_back(WithEquivalents(row, equivalents, has_arms));
    all.insert(all.end(), groups.back().begin(), groups.back().end());
  }
  for (size_t column = 0; column < columns.size(); ++column) {
    if (tasks.count(columns[column]) > 0) continue;
    const size_t values = CountValues(all, column);
    const bool may_be_ignored = values > 1 && !BelongsToTask(columns[column]);
    for (ValueRows& group : groups) {
      const bool is_ignored = may_be_ignored && CountValues(group, column) == values;
      const std::string value = is_ignored ? "" : group[0][column];
      for (std::vector<std::string>& row : group) row[column] = value;
    }
  }
  std::vector<ShownRow> shown;
  for (size_t source = 0; source < groups.size(); ++source) {
    std::set<std::vector<std::string>> seen;
    for (std::vector<std::string>& row : groups[source]) {
      if (seen.insert(row).second) shown.push_back({source, std::move(row)});
    }
  }
  return shown;
}

}  // namespace starling
