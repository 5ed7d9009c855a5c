// Combinations that a sweep runs once, because their method ignores the axis in which they differ,
// as all-reduce ignores the topology.
#ifndef EXPERIMENTS_OUTPUT_EQUIVALENTS_H_
#define EXPERIMENTS_OUTPUT_EQUIVALENTS_H_

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace starling {

// The values of each dropped combination, by those of the one that runs. Both lack tuned columns.
using Equivalents = std::multimap<std::vector<std::string>, std::vector<std::string>>;

// equivalents.csv has no header. A row has the values that run, and then the dropped ones.
std::string EquivalentsCsv(const Equivalents& equivalents);
absl::StatusOr<Equivalents> ParseEquivalents(absl::string_view csv);

struct ShownRow {
  size_t source = 0;  // its index among the given rows
  std::vector<std::string> values;
};

// Returns the rows as tables and figures show them. A value that the method ignores is empty. If
// its axis is a task_axis of `definition`, the row stands in each of those tasks instead.
std::vector<ShownRow> ShownRows(const std::vector<std::string>& columns,
                                const std::vector<std::vector<std::string>>& rows,
                                const Equivalents& equivalents, absl::string_view definition);

}  // namespace starling

#endif  // EXPERIMENTS_OUTPUT_EQUIVALENTS_H_
