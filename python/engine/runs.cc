// What starling.topology, starling.sweep and the classes of results need of the engine.
#include <pybind11/pybind11.h>
#include <pybind11/stl.h>

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/experiment.pb.h"
#include "experiments/report/analysis.h"
#include "experiments/report/figures.h"
#include "experiments/report/run_input.h"
#include "experiments/report/sweep_input.h"
#include "python/engine/bindings.h"
#include "topology/analysis/analysis.h"
#include "topology/topology.h"

namespace starling {
namespace {

namespace py = pybind11;

// Returns the weights [round][to][from] of the config's topology; of one period if `rounds` is 0.
absl::StatusOr<std::vector<double>> MixingMatrices(const std::string& text, int64_t rounds) {
  constexpr double kMostBytes = 2e9;
  Experiment config;
  RETURN_IF_ERROR(ParseText(text, "config", &config));
  ResolveDefaults(&config);
  std::vector<Problem> problems;
  ValidateRules(config, "", &problems);
  RETURN_IF_ERROR(ProblemsStatus(problems));
  const int workers = config.workers();
  const int per_node = config.has_workers_per_node() ? config.workers_per_node() : workers;
  ASSIGN_OR_RETURN(const auto topology, Registry<Topology>::Global().Create(
                                            config.topology(), {workers, per_node, config.seed()}));
  if (rounds == 0) rounds = topology->facts().period;
  if (rounds == 0) rounds = kRoundsIfEndless;
  if (static_cast<double>(rounds) * workers * workers * sizeof(double) > kMostBytes) {
    return absl::InvalidArgumentError(absl::StrCat("dense matrices for ", workers, " workers and ",
                                                   rounds, " rounds take more than ",
                                                   kMostBytes / 1e9, " GB; ask for fewer"));
  }
  std::vector<double> weights;
  weights.reserve(rounds * workers * workers);
  for (int64_t round = 0; round < rounds; ++round) {
    const std::vector<double> matrix = DenseWeights(topology->Round(round));
    weights.insert(weights.end(), matrix.begin(), matrix.end());
  }
  return weights;
}

// Returns the SVG files that `starling report` would write, by name.
absl::StatusOr<std::map<std::string, std::string>> SvgFigures(const std::string& directory,
                                                              bool is_sweep) {
  ASSIGN_OR_RETURN(const ReportInput input, is_sweep ? ReadSweep(directory) : ReadRun(directory));
  ASSIGN_OR_RETURN(const Analysis analysis, Analyze(input));
  std::map<std::string, std::string> figures;
  for (NamedText& figure : Figures(input, analysis)) {
    if (absl::EndsWith(figure.name, ".svg")) figures[figure.name] = std::move(figure.text);
  }
  return figures;
}

}  // namespace

STARLING_BINDINGS(module) {
  module.def("mixing_matrices", [](const std::string& text, int64_t rounds) {
    std::vector<double> weights;
    {
      const py::gil_scoped_release unlocked;
      weights = ValueOrRaise(MixingMatrices(text, rounds));
    }
    return py::bytearray(reinterpret_cast<const char*>(weights.data()),
                         weights.size() * sizeof(double));
  });
  module.def(
      "figures",
      [](const std::string& directory, bool is_sweep) {
        return ValueOrRaise(SvgFigures(directory, is_sweep));
      },
      py::call_guard<py::gil_scoped_release>());
  module.def("is_sweep", [](const std::string& text) {
    return HasTopField(text, "base") || HasTopField(text, "base_file");
  });
}

}  // namespace starling
