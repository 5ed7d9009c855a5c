// The pre-flight checks of a sweep's runs, whose dry runs can take seconds each.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_PREFLIGHT_H_
#define EXPERIMENTS_SWEEP_EXPANSION_PREFLIGHT_H_

#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "experiments/launch/jobs.h"

namespace starling {

class Preflight {
 public:
  // `is_finished` says by its id whether a run will not train again. Null stands for none.
  explicit Preflight(std::function<bool(const std::string&)> is_finished = nullptr)
      : is_finished_(std::move(is_finished)) {}

  // Verifies the job of the runs `ids`, unless all are finished or the job is known to be refused.
  absl::Status Verify(const std::vector<std::string>& ids, Job* job);

  // The table has a run's id and the reason in each row. Damaged rows are verified again.
  std::string RefusalsCsv() const;
  void RecallRefusals(absl::string_view csv);

 private:
  std::function<bool(const std::string&)> is_finished_;
  std::map<std::string, std::string> refusals_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_PREFLIGHT_H_
