// The table that compares variants of an experiment: the arms that `train` has run, or the
// combinations of a sweep.
#ifndef EXPERIMENTS_OUTPUT_RESULT_TABLE_H_
#define EXPERIMENTS_OUTPUT_RESULT_TABLE_H_

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace starling {

// One variant and its results. If it ran with several seeds, the numbers are means over them.
struct VariantResult {
  std::string name;
  std::string status;                     // how the run ended, or how many runs have a result
  std::map<std::string, double> numbers;  // the numbers in summary.json, by name
  // Between these lies the mean of the compared number with 95 % certainty. One seed tells no
  // interval.
  std::optional<std::pair<double, double>> interval;
  // Of several runs: how many of them have reached their target ("2 of 3").
  std::string reached = "";
  std::optional<double> simulated_seconds = std::nullopt;
};

// Returns a table with a row for each variant, in which "-" stands for what is unknown. `metric` is
// the name of the number that is compared, for example "eval_accuracy". Its interval stands beside
// it or, if no variant has an interval, the range of the workers' own results. A name gets a line
// of its own only if its row would exceed the terminal, or 80 characters without one. If a variant
// has simulated seconds, they are the last column, and all columns are as wide as their contents.
std::string ResultTable(const std::string& metric, const std::vector<VariantResult>& rows);

// The next two tables follow that one, so each begins with an empty line.

// Returns a table of the megabytes that a worker has sent for its method, for measuring, for
// checkpoints and for control. Returns "" if no variant has counted these.
std::string TrafficTable(const std::vector<VariantResult>& rows);

// Returns a table with a row for each variant that has a target (train.target_loss,
// target_accuracy or target_mrr): whether it has reached this, and after how many steps, seconds
// and bytes. Simulated seconds are marked "sim". Returns "" if no variant has a target.
std::string TargetTable(const std::vector<VariantResult>& rows);

}  // namespace starling

#endif  // EXPERIMENTS_OUTPUT_RESULT_TABLE_H_
