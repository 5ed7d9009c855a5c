#include "experiments/report/page/page.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <map>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "comm/recorder.h"
#include "core/files/json.h"
#include "experiments/output/combination_label.h"
#include "experiments/output/statistics.h"
#include "experiments/output/svg.h"
#include "experiments/record/metric_names.h"
#include "experiments/report/curve_figures.h"
#include "experiments/report/page/network.h"
#include "experiments/report/page/page_parts.h"
#include "experiments/report/tuning_figures.h"

namespace starling {
namespace {

// Rounds to as many digits as one can see, which keeps the page small.
Json Rounded(double value, int digits = 5) {
  if (!std::isfinite(value)) return {};
  return std::strtod(absl::StrFormat("%.*g", digits, value).c_str(), nullptr);
}

Json RoundedList(const std::vector<double>& values) {
  Json list = Json::array();
  for (const double value : values) list.push_back(Rounded(value));
  return list;
}

// An infinite limit is null.
Json LimitsJson(const std::string& metric) {
  const auto [least, most] = LimitsOfMetric(metric);
  return RoundedList({least, most});
}

Json EstimateJson(const MeanEstimate& estimate) {
  Json json = {{"count", estimate.count}, {"mean", Rounded(estimate.mean, 8)}};
  if (estimate.deviation) json["deviation"] = Rounded(*estimate.deviation);
  if (estimate.interval) {
    json["low"] = Rounded(estimate.interval->low, 8);
    json["high"] = Rounded(estimate.interval->high, 8);
  }
  return json;
}

Json CurvesJson(const std::vector<CurveGroup>& groups) {
  Json list = Json::array();
  for (const CurveGroup& group : groups) {
    Json curves;
    for (const auto& [metric, curve] : group.curves) {
      curves[metric] = {{"mean", RoundedList(curve.mean)}};
      if (curve.half_width.empty()) continue;
      curves[metric]["half"] = RoundedList(curve.half_width);
      curves[metric]["limits"] = LimitsJson(metric);
    }
    list.push_back({{"step", group.step},
                    {"seconds", RoundedList(group.seconds)},
                    {"megabytes", RoundedList(group.megabytes)},
                    {"curves", curves}});
  }
  return list;
}

Json NumbersJson(const std::map<std::string, double>& numbers) {
  Json json = Json::object();
  for (const auto& [name, value] : numbers) json[name] = Rounded(value, 8);
  return json;
}

Json CombinationsJson(const Analysis& analysis, Json* topologies) {
  std::map<std::string, int> known;  // the index of each topology, by its text
  const std::map<size_t, size_t> styles = StylesOfMethods(analysis);
  Json list = Json::array();
  for (const Combination& combination : analysis.combinations) {
    Json json = {{"label", combination.label},
                 {"values", combination.values},
                 {"method", combination.method},
                 {"task", combination.task},
                 {"order", combination.order},
                 {"style", styles.at(combination.method)},
                 {"runs", combination.runs},
                 {"score", EstimateJson(combination.score)},
                 {"left_out", combination.left_out},
                 {"unfinished", combination.unfinished},
                 {"curves", CurvesJson(combination.curves)},
                 {"numbers", NumbersJson(combination.numbers)}};
    Json scores = Json::array();
    for (const auto& [seed, score] : combination.scores) scores.push_back(Rounded(score, 8));
    json["scores"] = scores;
    if (!combination.links.empty()) json["links"] = LinksJson(combination.links);
    if (combination.config) {
      json["workers"] = combination.config->workers();
      if (const auto topology = TopologyJson(*combination.config)) {
        const auto [place, fresh] =
            known.emplace(topology->dump(), static_cast<int>(topologies->size()));
        if (fresh) topologies->push_back(*topology);
        json["topology"] = place->second;
      }
    }
    list.push_back(std::move(json));
  }
  return list;
}

Json RunsJson(const ReportInput& input, const Analysis& analysis) {
  std::vector<std::vector<std::string>> values(input.runs.size());
  for (const Combination& combination : analysis.combinations) {
    for (const size_t r : combination.runs) values[r] = combination.values;
  }
  Json list = Json::array();
  for (size_t r = 0; r < input.runs.size(); ++r) {
    const ReportRun& run = input.runs[r];
    const RunOutcome& outcome = analysis.runs[r];
    Json json = {{"id", run.id}, {"status", run.status}, {"seed", run.seed}, {"values", values[r]}};
    if (outcome.score) json["score"] = Rounded(*outcome.score, 8);
    if (!outcome.summary.message.empty()) json["message"] = outcome.summary.message;
    if (!outcome.summary.state_digest.empty()) json["state_digest"] = outcome.summary.state_digest;
    if (!outcome.summary.weighting.empty()) json["weighting"] = outcome.summary.weighting;
    Json numbers = Json::object();
    for (const auto& [name, value] : outcome.summary.numbers) {
      if (absl::StartsWith(name, "eval_")) numbers[name] = Rounded(value, 8);
    }
    for (const char* name : {"worker_accuracy/least",
                             "worker_accuracy/most",
                             "worker_loss/least",
                             "worker_loss/most",
                             "train_loss",
                             "consensus_distance",
                             "steps",
                             "wall_seconds",
                             "sim_seconds",
                             "bytes_sent_per_worker",
                             "measurement_bytes_per_worker",
                             "checkpoint_bytes_per_worker",
                             "control_bytes_per_worker",
                             "worker_sample/examples",
                             "target_loss",
                             "target_accuracy",
                             "target_mrr",
                             "steps_to_target",
                             "seconds_to_target",
                             "bytes_to_target"}) {
      const auto found = outcome.summary.numbers.find(name);
      if (found != outcome.summary.numbers.end()) numbers[name] = Rounded(found->second, 8);
    }
    json["numbers"] = numbers;
    list.push_back(std::move(json));
  }
  return list;
}

Json TuningFiguresJson(const ReportInput& input, const Analysis& analysis) {
  Json figures = Json::array();
  for (const NamedText& file : TuningFigures(input, analysis)) {
    if (absl::EndsWith(file.name, ".svg")) figures.push_back(file.text);
  }
  return figures;
}

// Returns the trials with short values in the columns that name their method and task.
Json TrialsJson(const ReportInput& input) {
  if (input.trials.empty()) return Json::array();
  const std::vector<std::string>& header = input.trials[0];
  const std::vector<std::string> fixed(header.begin(),
                                       std::find(header.begin(), header.end(), "trial"));
  Json rows = ShortRows(fixed, ShownTrials(input));
  rows.insert(rows.begin(), Json(header));
  return rows;
}

const char* VerdictName(Verdict verdict) {
  switch (verdict) {
    case Verdict::kFirstIsBetter:
      return "first";
    case Verdict::kSecondIsBetter:
      return "second";
    case Verdict::kNotDistinguishable:
      return "neither";
    case Verdict::kNotComparable:
      break;
  }
  return "unknown";
}

Json ComparisonsJson(const ReportInput& input, const Analysis& analysis) {
  Json list = Json::array();
  for (const Comparison& comparison : analysis.comparisons) {
    const PairedDifference& difference = comparison.difference;
    Json json = {
        {"a", comparison.a},
        {"b", comparison.b},
        {"difference", EstimateJson(difference.difference)},
        {"verdict", VerdictName(VerdictOf(difference, comparison.p, input.larger_is_better))},
        {"text", VerdictText(analysis.combinations[comparison.a].label,
                             analysis.combinations[comparison.b].label, difference, comparison.p,
                             input.larger_is_better)}};
    if (difference.p) json["p"] = Rounded(*difference.p, 3);
    if (comparison.p) json["adjusted"] = Rounded(*comparison.p, 3);
    list.push_back(std::move(json));
  }
  return list;
}

}  // namespace

std::string PageJson(const ReportInput& input, const Analysis& analysis) {
  Json topologies = Json::array();
  const Json combinations = CombinationsJson(analysis, &topologies);
  Json phases = Json::array();
  for (Phase phase :
       {Phase::kData, Phase::kForward, Phase::kBackward, Phase::kUpdate, Phase::kWait}) {
    phases.push_back(std::string(PhaseName(phase)));
  }
  const Json json = {{"title", input.title},
                     {"columns", input.columns},
                     {"metric", input.metric},
                     {"limits", LimitsJson(input.metric)},
                     {"methods", analysis.grid.methods},
                     {"tasks", analysis.grid.tasks},
                     {"larger_is_better", input.larger_is_better},
                     {"any_simulated", analysis.any_simulated},
                     {"any_measured", analysis.any_measured},
                     {"any_own_pace", analysis.any_own_pace},
                     {"phases", phases},
                     {"combinations", combinations},
                     {"runs", RunsJson(input, analysis)},
                     {"trials", TrialsJson(input)},
                     {"tuning_figures", TuningFiguresJson(input, analysis)},
                     {"notes", input.notes},
                     {"topologies", topologies},
                     {"all_pairs", analysis.all_pairs},
                     {"comparisons", ComparisonsJson(input, analysis)},
                     {"commands", input.commands},
                     {"config", input.config_text}};
  const std::string text = JsonText(json);
  return absl::StrReplaceAll(text, {{"<", "\\u003c"}});  // only strings contain any
}

std::string PageHtml(const ReportInput& input, const Analysis& analysis) {
  // This is done in one pass, so that nothing is replaced inside what was filled in.
  return absl::StrReplaceAll(kPageHtml, {{"{{title}}", XmlEscaped(input.title)},
                                         {"{{style}}", kPageStyle},
                                         {"{{data}}", PageJson(input, analysis)},
                                         {"{{script}}", kPageScript}});
}

}  // namespace starling
