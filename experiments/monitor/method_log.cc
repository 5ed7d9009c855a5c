#include "experiments/monitor/method_log.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/monitor/step_report.h"
#include "experiments/record/metric_names.h"

namespace starling {
namespace {

absl::Status VisitLogged(absl::string_view name, LoggedSums* sums, StateVisitor* visitor) {
  StepReport report;
  report.logged = *sums;
  std::string bytes = sums->empty() ? "" : Encode(0, 0, report).SerializeAsString();
  const absl::Status status = visitor->VisitBytes(name, &bytes);
  // Formats 1 to 3 lack it.
  if (!status.ok()) return absl::IsDataLoss(status) ? absl::OkStatus() : status;
  RunMessage::Step encoded;
  if (!encoded.ParseFromString(bytes)) {
    return absl::DataLossError(absl::StrCat("state ", name, " is damaged"));
  }
  *sums = std::move(Decode(encoded).logged);
  return absl::OkStatus();
}

}  // namespace

void MethodLog::Add(const LoggedSums& logged) {
  for (const auto& [name, sum] : logged) AddLogged(name, sum, &window_);
}

void MethodLog::EndWindow(MetricRecord* record) {
  for (const auto& [name, sum] : window_) {
    record->values.emplace_back(kLoggedPrefix + name, sum.mean());
    ended_[name] = sum;
  }
  window_.clear();
}

std::map<std::string, double> MethodLog::Latest() const {
  std::map<std::string, double> latest;
  for (const LoggedSums* sums : {&ended_, &window_}) {
    for (const auto& [name, sum] : *sums) latest[name] = sum.mean();
  }
  return latest;
}

absl::Status MethodLog::VisitState(StateVisitor* visitor) {
  RETURN_IF_ERROR(VisitLogged("window/logged", &window_, visitor));
  return VisitLogged("last_window/logged", &ended_, visitor);
}

}  // namespace starling
