#include "experiments/commands/prediction/fit_links.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "core/files/json.h"
#include "core/status.h"

namespace starling {
namespace {

// Appends the fitted figures of a group to `text`, and returns them.
Json DescribeLinkFit(const LinkFit& fit, bool has_stages, std::string* text) {
  Json figures = {{"payload_share", fit.payload_share}};
  if (has_stages) figures["compute_factor"] = fit.compute_factor;
  if (fit.update_ms_per_mb > 0) figures["update_ms_per_mb"] = fit.update_ms_per_mb;
  if (fit.sum_ms_per_mb > 0) figures["sum_gbps"] = 8 / fit.sum_ms_per_mb;
  if (fit.sum_window_mb > 0) figures["sum_window_mb"] = fit.sum_window_mb;
  for (const auto& figure : figures.items()) {
    absl::StrAppendFormat(text, "  %s %.4g", figure.key(), figure.value().get<double>());
  }
  return figures;
}

std::string WhatWasTimed(const LinkMeasurement& row) {
  if (row.stages == 0) return absl::StrFormat("%d machines, %.4g MB", row.machines, row.mb);
  return absl::StrFormat("%d x %d stages of %d, %d parts", row.replicas, row.stages,
                         row.layers_per_stage, row.micro_batches);
}

}  // namespace

absl::StatusOr<FittedLinks> FitLinks(const std::vector<LinkMeasurement>& rows,
                                     const std::vector<bool>& held_out, const LinkFit& given) {
  const bool holds_out = std::count(held_out.begin(), held_out.end(), true) > 0;
  std::map<std::string, std::pair<std::vector<LinkMeasurement>, std::vector<LinkMeasurement>>>
      groups;
  for (size_t i = 0; i < rows.size(); ++i) {
    RETURN_IF_ERROR(given.Check(rows[i]));
    auto& [fitted, predicted] = groups[rows[i].group];
    if (!held_out[i]) fitted.push_back(rows[i]);
    if (held_out[i] || !holds_out) predicted.push_back(rows[i]);
  }
  FittedLinks result;
  Json json = {{"fitted", Json::object()}, {"holdout", Json::array()}};
  for (const auto& [name, parts] : groups) {
    const auto& [fitted, predicted] = parts;
    if (fitted.empty()) {
      return absl::InvalidArgumentError(absl::StrCat("\"", name, "\": no row is left to fit to"));
    }
    LinkFit fit = given;
    fit.FitTo(fitted);
    LinkMeasurement first = fitted[0];
    for (const LinkMeasurement& row : rows) first.machines = std::max(first.machines, row.machines);
    result.clusters.push_back(fit.ClusterFor(first));
    result.clusters.back().set_source(absl::StrCat("fitted to ", fitted.size(), " measured times"));
    absl::StrAppend(&result.text, name, ": ", fitted.size(), " measurements fitted\n");
    Json& figures = json["fitted"][name] = DescribeLinkFit(fit, fitted[0].stages > 0, &result.text);
    absl::StrAppend(&result.text, "\n\n");
    if (predicted.empty()) continue;
    absl::StrAppendFormat(&result.text, "%-32s%8s%10s%10s%11s%9s\n", "", "Gbit/s", "delay ms",
                          "measured", "predicted", "error");
    double mean = 0, worst = 0;
    for (const LinkMeasurement& row : predicted) {
      const double ms = fit.PredictMs(row), error = ms / row.ms - 1;
      mean += std::abs(error) / static_cast<double>(predicted.size());
      worst = std::max(worst, std::abs(error));
      absl::StrAppendFormat(&result.text, "%-32s%8g%10g%10.1f%11.1f%7.1f %%\n", WhatWasTimed(row),
                            row.gbps, row.delay_ms, row.ms, ms, 100 * error);
      if (!holds_out) continue;
      json["holdout"].push_back(
          {{"cluster", name}, {"row", row.cells}, {"measured_ms", row.ms}, {"predicted_ms", ms}});
    }
    figures["mean_error"] = mean;
    absl::StrAppendFormat(&result.text, "mean error of the %d %s: %.1f %%, worst %.1f %%\n\n",
                          predicted.size(), holds_out ? "held out" : "fitted", 100 * mean,
                          100 * worst);
  }
  result.json = JsonText(json, 1) + "\n";
  return result;
}

}  // namespace starling
