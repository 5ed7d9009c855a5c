#include "experiments/record/metric_names.h"

#include <cmath>
#include <initializer_list>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace starling {
namespace {

bool NameMentions(absl::string_view metric, std::initializer_list<absl::string_view> words) {
  return absl::c_any_of(words,
                        [&](absl::string_view word) { return absl::StrContains(metric, word); });
}

// These words are too short to be looked for inside of others.
bool NamesAFraction(absl::string_view metric) {
  static constexpr absl::string_view kWords[] = {"f1", "auc", "auroc", "precision", "recall"};
  const std::string lower = absl::AsciiStrToLower(metric);
  return absl::c_any_of(absl::StrSplit(lower, absl::ByAnyChar("/_")),
                        [](absl::string_view word) { return absl::c_linear_search(kWords, word); });
}

}  // namespace

WorkerStatisticName ParseWorkerStatistic(absl::string_view metric) {
  const absl::string_view split = metric.substr(0, metric.find('/') + 1);
  if (!split.empty() && split != "validation/" && split != "eval/") return {};
  metric.remove_prefix(split.size());
  if (!absl::ConsumePrefix(&metric, "worker_")) return {};
  for (const char* ending : {kMeanOfWorkers, kWorstOfWorkers, kDeviationOfWorkers}) {
    if (absl::ConsumeSuffix(&metric, ending)) {
      return {std::string(split), std::string(metric), ending};
    }
  }
  return {};
}

std::string EvaluatedQuantity(absl::string_view metric) {
  WorkerStatisticName name = ParseWorkerStatistic(metric);
  if (!name.statistic.empty()) return std::move(name.quantity);
  for (const char* split : {"eval_", "eval/", "validation/"}) {
    if (absl::ConsumePrefix(&metric, split)) return std::string(metric);
  }
  return "";
}

bool LargerIsBetter(absl::string_view metric, const Experiment& config) {
  const std::string quantity = EvaluatedQuantity(metric);
  for (const Experiment::Metric& own : config.metric()) {
    if (own.name() != quantity) continue;
    // The base of a sweep has no defaults filled in.
    return (own.larger_is_better() || !own.has_larger_is_better()) &&
           ParseWorkerStatistic(metric).statistic != kDeviationOfWorkers;
  }
  return LargerIsBetter(metric);
}

bool LargerIsBetter(absl::string_view metric) {
  if (ParseWorkerStatistic(metric).statistic == kDeviationOfWorkers) return false;
  return NameMentions(metric, {"accuracy", "bleu", "mrr", "hits"});  // as sweep.proto tells users
}

std::pair<double, double> LimitsOfMetric(absl::string_view metric) {
  if (NameMentions(metric, {"accuracy", "mrr", "hits_at", "fraction"})) return {0, 1};
  if (NamesAFraction(metric)) return {0, 1};
  if (NameMentions(metric, {"bleu"})) return {0, 100};
  if (NameMentions(metric, {kDeviationOfWorkers, "perplexity", "distance", "_to_target"})) {
    return {0, INFINITY};
  }
  return {-INFINITY, INFINITY};
}

std::string MetricTitle(absl::string_view metric) {
  const WorkerStatisticName name = ParseWorkerStatistic(metric);
  if (!name.statistic.empty()) {
    return absl::StrCat(
        MetricTitle(absl::StrCat(name.split.empty() ? "eval/" : name.split, name.quantity)),
        name.statistic == kMeanOfWorkers    ? ", mean over workers"
        : name.statistic == kWorstOfWorkers ? ", worst worker"
                                            : ", deviation over workers");
  }
  const bool is_test =
      absl::ConsumePrefix(&metric, "eval_") || absl::ConsumePrefix(&metric, "eval/");
  return absl::StrCat(
      is_test ? "test " : "",
      absl::StrReplaceAll(metric, {{"/", " "}, {"_", " "}, {"bleu", "BLEU"}, {"mrr", "MRR"}}));
}

}  // namespace starling
