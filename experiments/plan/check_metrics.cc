#include "experiments/plan/check_metrics.h"

#include <set>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace starling {
namespace {

// Returns why results could not tell `name` from their other names (record/metric_names.h), or "".
std::string WhyNotAMetricName(const std::string& name) {
  if (!IsMetricWord(name))
    return "a name begins with a letter, and has letters, digits and '_' only";
  if (IsBuiltInQuantity(name) || name == "sample" || name == "phase_ms") {
    return "results have that name already";
  }
  if (absl::StartsWith(name, "worker_")) return "results use the beginning worker_ themselves";
  for (const char* ending : {"_mean", "_worst", "_deviation", "_to_target"}) {
    if (!absl::EndsWith(name, ending)) continue;
    return absl::StrCat("results use the ending ", ending, " themselves");
  }
  return "";
}

}  // namespace

bool IsMetricWord(absl::string_view name) {
  return !name.empty() && absl::ascii_isalpha(name[0]) &&
         absl::c_all_of(name, [](char c) { return absl::ascii_isalnum(c) || c == '_'; });
}

bool IsBuiltInQuantity(absl::string_view quantity) {
  static constexpr absl::string_view kBuiltIn[] = {"loss", "accuracy", "perplexity",
                                                   "bleu", "mrr",      "hits_at_10"};
  return absl::c_linear_search(kBuiltIn, quantity);
}

void CheckUserMetrics(const Experiment& config, std::vector<Problem>* problems) {
  std::set<std::string> names;
  for (int i = 0; i < config.metric_size(); ++i) {
    const Experiment::Metric& metric = config.metric(i);
    const std::string path = absl::StrCat("metric[", i, "]");
    if (metric.name().empty() || metric.file().empty() || metric.function().empty()) {
      problems->push_back(
          {path, absl::StrCat(path, " needs a name, a file and a function: metric { name: \"f1\" ",
                              "file: \"mine.py\" function: \"macro_f1\" }")});
      continue;
    }
    std::string why = WhyNotAMetricName(metric.name());
    if (!names.insert(metric.name()).second) why = "an earlier metric has that name";
    if (why.empty()) continue;
    problems->push_back(
        {path + ".name", absl::StrCat(path, ".name is \"", metric.name(), "\", but ", why)});
  }
}

}  // namespace starling
