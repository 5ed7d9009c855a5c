// Python bindings of the choice of method="auto", for starling/_loop/engine/_auto_choice.py.
#include <pybind11/stl.h>

#include <cstdint>
#include <optional>
#include <tuple>
#include <vector>

#include "cluster/interval_choice.h"
#include "python/engine/bindings.h"

namespace starling {

namespace py = pybind11;

STARLING_BINDINGS(module) {
  module.attr("IDLE_PERIOD") = kIdlePeriod;
  module.attr("LATE_CORRECTION_COST") = kLateCorrectionCost;
  module.def("choose_interval", [](const py::kwargs& given) {
    IntervalProblem problem;
    problem.step_ms = given["step_ms"].cast<std::vector<double>>();
    problem.may_idle = given["may_idle"].cast<std::vector<bool>>();
    problem.compression_ms = given["compression_ms"].cast<double>();
    problem.latency_ms = given["latency_ms"].cast<double>();
    problem.ms_per_mb = given["ms_per_mb"].cast<double>();
    problem.exchange_mb = given["exchange_mb"].cast<double>();
    problem.model_mb = given["model_mb"].cast<double>();
    problem.fragments = given["fragments"].cast<int64_t>();
    problem.delay = given["delay"].cast<int64_t>();
    problem.shortest = given["shortest"].cast<int64_t>();
    problem.longest = given["longest"].cast<int64_t>();
    problem.run_steps = given["run_steps"].cast<int64_t>();
    using Fixed = std::tuple<int64_t, int64_t, std::vector<int>>;
    const auto fixed = given["fixed"].cast<std::optional<Fixed>>();
    if (!fixed) return ChooseInterval(problem);
    const auto& [interval, delay, trained_steps] = *fixed;
    return PredictInterval(problem, interval, delay, trained_steps);
  });
  py::class_<IntervalChoice>(module, "IntervalChoice")
      .def_readonly("interval", &IntervalChoice::interval)
      .def_readonly("delay", &IntervalChoice::delay)
      .def_readonly("trained_steps", &IntervalChoice::trained_steps)
      .def_readonly("goodput", &IntervalChoice::goodput)
      .def_readonly("goodput_of_fastest", &IntervalChoice::goodput_of_fastest)
      .def_readonly("goodput_of_all_reduce", &IntervalChoice::goodput_of_all_reduce)
      .def_readonly("speedup", &IntervalChoice::speedup)
      .def_readonly("speedup_of_all_reduce", &IntervalChoice::speedup_of_all_reduce);
}

}  // namespace starling
