#include "experiments/replay/findings.h"

#include <charconv>
#include <cmath>
#include <optional>

#include "absl/strings/str_cat.h"

namespace starling {
namespace {

// Writes all digits, because two values may differ only in the last one.
std::string FindingNumber(std::optional<double> value) {
  if (!value) return "nothing";
  if (std::isnan(*value)) return "no number";
  char text[32];
  return std::string(text, std::to_chars(text, text + sizeof(text), *value).ptr);
}

}  // namespace

std::string DifferenceText(const MetricDifference& difference, absl::string_view a,
                           absl::string_view b) {
  std::string where = absl::StrCat("step ", difference.key.step);
  if (difference.key.worker >= 0) absl::StrAppend(&where, ", worker ", difference.key.worker);
  return absl::StrCat(where, ", ", difference.key.name, ": ", FindingNumber(difference.a), " ", a,
                      ", ", FindingNumber(difference.b), " ", b);
}

std::string CountsText(const TrailDifference& difference) {
  return absl::StrCat(difference.differing_workers, " of ", difference.workers, " workers and ",
                      difference.differing_tensors, " of ", difference.tensors,
                      " tensors differ there");
}

std::string CorrectionsText(const RecordedRun& run, const RunSymptoms& symptoms) {
  std::string text;
  RunSymptoms all = symptoms;
  all.lacks_version = run.version.empty();
  all.stored_config = run.config;
  for (const std::string& correction : CorrectionsSince(run.first_format, run.experiment, all)) {
    absl::StrAppend(&text, run.path, " was begun in format ", run.first_format, ", before the ",
                    correction, "\n");
  }
  return text;
}

}  // namespace starling
