#include "experiments/sweep/expansion/preflight.h"

#include "absl/algorithm/container.h"
#include "experiments/output/csv.h"

namespace starling {

absl::Status Preflight::Verify(const std::vector<std::string>& ids, Job* job) {
  if (ids.empty() || (is_finished_ && absl::c_all_of(ids, is_finished_))) return absl::OkStatus();
  if (const auto known = refusals_.find(ids[0]); known != refusals_.end()) {
    return absl::InvalidArgumentError(known->second);
  }
  absl::Status status = VerifyJob(job);
  if (absl::IsInvalidArgument(status)) refusals_[ids[0]] = std::string(status.message());
  return status;
}

std::string Preflight::RefusalsCsv() const {
  std::string csv;
  for (const auto& [id, reason] : refusals_) csv += CsvRow({id, reason});
  return csv;
}

void Preflight::RecallRefusals(absl::string_view csv) {
  const auto rows = ParseCsv(csv);
  if (!rows.ok()) return;
  for (const std::vector<std::string>& row : *rows) {
    if (row.size() == 2) refusals_[row[0]] = row[1];
  }
}

}  // namespace starling
