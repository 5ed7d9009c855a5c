#include "cluster/link_fit.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cluster/cluster.h"
#include "cluster/exchange_costs.h"
#include "cluster/exchange_plan.h"
#include "cluster/pipeline/pipeline_run.h"
#include "cluster/pipeline/placement.h"
#include "cluster/pipeline/step_time.h"
#include "core/status.h"

namespace starling {
namespace {

// Returns the index of the entry with the largest count.
int RepeatedLayer(const ModelProfile& model) {
  const auto most = std::max_element(
      model.layer().begin(), model.layer().end(),
      [](const LayerProfile& a, const LayerProfile& b) { return a.count() < b.count(); });
  return static_cast<int>(most - model.layer().begin());
}

// Returns how often that entry occurs in a row's model.
int RepeatsFor(const ModelProfile& model, const LinkMeasurement& row) {
  int repeats = row.stages * row.layers_per_stage + model.layer(RepeatedLayer(model)).count();
  for (const LayerProfile& layer : model.layer()) repeats -= layer.count();
  return repeats;
}

double LayersMb(const ModelProfile& model) {
  double mb = 0;
  for (const LayerProfile& layer : model.layer()) mb += layer.mb() * layer.count();
  return mb;
}

// Returns the profile of a row's model for a replica's batch. It is not complete.
ModelProfile ProfileFor(const LinkFit& fit, const LinkMeasurement& row) {
  ModelProfile model;
  model.set_name(fit.layers.name());
  model.set_forward_share(fit.layers.forward_share());
  *model.mutable_layer() = fit.layers.layer();
  model.mutable_layer(RepeatedLayer(model))->set_count(RepeatsFor(fit.layers, row));
  for (LayerProfile& layer : *model.mutable_layer()) {
    const double mb =
        layer.has_activation_mb() ? layer.activation_mb() : fit.layers.activation_mb();
    layer.set_activation_mb(mb * row.micro_batches);
    layer.set_ms(layer.ms() * row.micro_batches * fit.compute_factor);
  }
  model.set_update_ms(fit.layers.update_ms() + fit.update_ms_per_mb * LayersMb(model));
  return model;
}

PipelineRun RunFor(const ModelProfile& model, const LinkMeasurement& row) {
  PipelineRun run;
  run.work = {row.stages, row.gpipe, /*steps=*/1, row.micro_batches};
  run.exchange = AllReducePlan();
  for (int s = 0; s < row.stages; ++s) {
    const ProfiledStage part = StageOfProfile(model, s, row.stages);
    const double ms = part.share * model.fixed_ms();
    double stage_mb = 0;
    for (const double mb : part.layer_mb) stage_mb += mb;
    StageWork& stage = run.stages.emplace_back();
    stage.forward_ms = ms * model.forward_share();
    stage.activation_mb = part.activation_mb;
    for (const double mb : part.layer_mb) {
      const double share =
          stage_mb > 0 ? mb / stage_mb : 1 / static_cast<double>(part.layer_mb.size());
      stage.buckets.push_back(
          {(ms - stage.forward_ms) * share, model.update_ms() * mb / ModelMb(model), mb});
    }
  }
  return run;
}

std::vector<double> RelativeErrors(const LinkFit& fit, absl::Span<const LinkMeasurement> rows) {
  std::vector<double> errors;
  for (const LinkMeasurement& row : rows) errors.push_back(fit.PredictMs(row) / row.ms - 1);
  return errors;
}

double SumOfProducts(const std::vector<double>& a, const std::vector<double>& b) {
  double sum = 0;
  for (size_t i = 0; i < a.size(); ++i) sum += a[i] * b[i];
  return sum;
}

// A figure that is fitted. Times are piecewise linear in each.
struct FreeFigure {
  double LinkFit::*value;
  double probe;      // the change by which slopes are measured
  double tolerance;  // the change that counts as none
  double least;      // after one step
};

// Returns the figures that the rows may show. Of two that explain the same, the first is fitted.
std::vector<FreeFigure> FreeFigures(absl::Span<const LinkMeasurement> rows, const LinkFit& fit) {
  const double wire = 8 / rows[0].gbps;  // ms per MB
  const FreeFigure sum = {&LinkFit::sum_ms_per_mb, 0.02 * wire, 0.01 * wire, 0};
  if (rows[0].stages == 0) return {sum};
  const double factor = fit.compute_factor;
  std::vector<FreeFigure> figures = {
      {&LinkFit::compute_factor, 0.02 * factor, 0.002 * factor, 0.1 * factor}, sum};
  const auto other_batch = [&](const LinkMeasurement& row) {
    return row.micro_batches != rows[0].micro_batches;
  };
  const double mb = LayersMb(ProfileFor(fit, rows[0]));
  if (fit.layers.update_ms() == 0 && mb > 0 && std::any_of(rows.begin(), rows.end(), other_batch)) {
    const double step = rows[0].ms / mb;
    figures.push_back({&LinkFit::update_ms_per_mb, 0.02 * step, 0.002 * step, 0});
  }
  return figures;
}

// Returns the changes of the figures that minimize |errors + slopes changes|, by Gram and Schmidt.
// A figure keeps its value if earlier ones explain 99 % of its slopes' sum of squares.
std::vector<double> LeastSquaresChanges(std::vector<std::vector<double>> slopes,
                                        const std::vector<double>& errors) {
  const size_t count = slopes.size();
  std::vector<std::vector<double>> along(count, std::vector<double>(count));
  std::vector<double> changes(count), squares(count);  // The square is 0 if a figure is left out.
  for (size_t k = 0; k < count; ++k) {
    const double whole = SumOfProducts(slopes[k], slopes[k]);
    for (size_t j = 0; j < k; ++j) {
      if (squares[j] == 0) continue;
      along[j][k] = SumOfProducts(slopes[j], slopes[k]) / squares[j];
      for (size_t i = 0; i < errors.size(); ++i) slopes[k][i] -= along[j][k] * slopes[j][i];
    }
    const double own = SumOfProducts(slopes[k], slopes[k]);
    if (own > 0.01 * whole) squares[k] = own;
  }
  for (size_t k = count; k-- > 0;) {
    if (squares[k] == 0) continue;
    changes[k] = -SumOfProducts(slopes[k], errors) / squares[k];
    for (size_t j = k + 1; j < count; ++j) changes[k] -= along[k][j] * changes[j];
  }
  return changes;
}

// Makes a step of Gauss and Newton. Returns whether a figure has changed much.
bool ImproveFit(absl::Span<const LinkMeasurement> rows, LinkFit* fit) {
  const std::vector<FreeFigure> figures = FreeFigures(rows, *fit);
  std::vector<double> errors = RelativeErrors(*fit, rows);
  std::vector<std::vector<double>> slopes;
  for (const FreeFigure& figure : figures) {
    LinkFit changed = *fit;
    changed.*figure.value += figure.probe;
    std::vector<double>& slope = slopes.emplace_back(RelativeErrors(changed, rows));
    for (size_t i = 0; i < slope.size(); ++i) slope[i] = (slope[i] - errors[i]) / figure.probe;
  }
  bool changed_much = false;
  const auto set = [&](const FreeFigure& figure, double value) {
    const double before = std::exchange(fit->*figure.value, value);
    changed_much = changed_much || std::abs(value - before) > figure.tolerance;
  };
  // A figure that would pass its bound stops there, and the others are solved for again.
  std::vector<double> changes = LeastSquaresChanges(slopes, errors);
  for (size_t k = figures.size(); k-- > 0;) {
    const double to_bound = figures[k].least - fit->*figures[k].value;
    if (!(changes[k] < to_bound)) continue;
    set(figures[k], figures[k].least);
    for (size_t i = 0; i < errors.size(); ++i) {
      errors[i] += to_bound * std::exchange(slopes[k][i], 0);
    }
    changes = LeastSquaresChanges(slopes, errors);
    k = figures.size();
  }
  for (size_t k = 0; k < figures.size(); ++k) set(figures[k], fit->*figures[k].value + changes[k]);
  return changed_much;
}

}  // namespace

absl::Status LinkFit::Check(const LinkMeasurement& row) const {
  if (row.stages == 0) return absl::OkStatus();
  const auto hands_on = [&](const LayerProfile& layer) {
    return layer.has_activation_mb() || layers.has_activation_mb();
  };
  if (layers.layer().empty() || !hands_on(layers.layer(RepeatedLayer(layers)))) {
    return absl::InvalidArgumentError(
        "pipelines need --model=FILE with the layers for one micro-batch, as in activation_mb: 8 "
        "layer { ms: 20 mb: 100 count: 24 }");
  }
  if (RepeatsFor(layers, row) < 1) {
    return absl::InvalidArgumentError(absl::StrCat("a row has ", row.stages * row.layers_per_stage,
                                                   " layers, too few for those of --model"));
  }
  ModelProfile model = ProfileFor(*this, row);
  return CompleteModelProfile(&model);
}

void LinkFit::FitTo(absl::Span<const LinkMeasurement> rows) {
  constexpr int kMostSteps = 20;
  for (int step = 0; step < kMostSteps && ImproveFit(rows, this); ++step) {
  }
  const auto other_delay = [&](const LinkMeasurement& row) {
    return row.delay_ms != rows[0].delay_ms;
  };
  if (rows[0].stages > 0 || rows.size() < 3 ||
      std::none_of(rows.begin(), rows.end(), other_delay)) {
    return;
  }
  const auto squares = [&](const LinkFit& fit) {
    const std::vector<double> errors = RelativeErrors(fit, rows);
    return SumOfProducts(errors, errors);
  };
  // A window limits nothing above the largest product of rate and round trip.
  double window_mb = 0;
  for (const LinkMeasurement& row : rows) {
    window_mb = std::max(window_mb, row.gbps * 2 * row.delay_ms / 8);
  }
  constexpr int kWindows = 700;  // each 1 % less, down to a thousandth
  double best = squares(*this) / 2;
  LinkFit trial = *this;
  trial.sum_window_mb = window_mb;
  for (int i = 0; i < kWindows; ++i) {
    trial.sum_window_mb *= 0.99;
    ImproveFit(rows, &trial);  // The times of sums are linear, so that one step is enough.
    if (const double value = squares(trial); value < best) {
      best = value;
      *this = trial;
    }
  }
}

ClusterSpec LinkFit::ClusterFor(const LinkMeasurement& row) const {
  ClusterSpec cluster;
  cluster.set_name(row.group);
  cluster.set_nic_gbps(row.gbps);
  Site* const site = cluster.add_site();
  site->set_name("all");
  site->set_nodes(row.machines);
  site->set_latency_us(1e3 * row.delay_ms);
  cluster.set_payload_share(payload_share);
  if (tcp_initial_window_mb > 0) cluster.set_tcp_initial_window_mb(tcp_initial_window_mb);
  if (row.cells.count("library") > 0) cluster.set_library(row.cells.at("library"));
  if (sum_ms_per_mb > 0) cluster.set_sum_gbps(8 / sum_ms_per_mb);
  if (sum_window_mb > 0) cluster.set_sum_window_mb(sum_window_mb);
  if (row.stages > 0) *cluster.add_model() = ProfileFor(*this, row);
  CHECK_OK(CompleteCluster(&cluster));
  return cluster;
}

double LinkFit::PredictMs(const LinkMeasurement& row) const {
  const ClusterSpec cluster = ClusterFor(row);
  if (row.stages == 0) return ExchangeCosts(cluster, row.machines).OfEveryone().cost[0].Ms(row.mb);
  return MeanStepMs(RunFor(cluster.model(0), row), InOrder(row.machines, row.stages), cluster);
}

}  // namespace starling
