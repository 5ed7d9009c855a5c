// Python bindings of the choice of method="auto", for starling/_auto/_choice.py.
#include <pybind11/stl.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "cluster/interval_choice.h"
#include "cluster/method_choice.h"
#include "cluster/step_speedup.h"
#include "core/turns.h"
#include "python/engine/bindings.h"

namespace starling {
namespace {

namespace py = pybind11;

template <typename T>
void Read(py::handle from, const char* name, T* field) {
  *field = from.attr(name).cast<T>();
}

JobMeasurement MeasurementOf(py::handle given) {
  JobMeasurement job;
  Read(given, "step_ms", &job.step_ms);
  Read(given, "may_idle", &job.may_idle);
  Read(given, "node", &job.node);
  Read(given, "latency_ms", &job.latency_ms);
  Read(given, "ms_per_mb", &job.ms_per_mb);
  Read(given, "model_mb", &job.model_mb);
  Read(given, "run_steps", &job.run_steps);
  Read(given, "most_overlap_ms", &job.most_overlap_ms);
  Read(given, "jitter_ms", &job.jitter_ms);
  Read(given, "overhead_ms", &job.overhead_ms);
  Read(given, "all_reduce_work_ms", &job.all_reduce_work_ms);
  Read(given, "reducer_ms", &job.reducer_ms);
  Read(given, "quantized_excess_ms", &job.quantized_excess_ms);
  Read(given, "node_time_share", &job.node_time_share);
  if (!given.attr("buckets").is_none()) {
    Read(given.attr("buckets"), "overlap_share", &job.overlap_share);
    job.SetBuckets(given.attr("buckets").attr("sizes").cast<std::vector<double>>());
    Read(given.attr("buckets"), "may_merge", &job.may_merge_buckets);
  }
  return job;
}

LocalSteps LocalStepsOf(py::handle given) {
  LocalSteps recipe;
  Read(given, "compression_ms", &recipe.compression_ms);
  Read(given, "exchange_mb", &recipe.exchange_mb);
  Read(given, "fragments", &recipe.fragments);
  Read(given, "delay", &recipe.delay);
  Read(given, "interval", &recipe.interval);
  Read(given, "turn_ms", &recipe.turn_ms);
  return recipe;
}

ModelSize ModelSizeOf(py::handle given) {
  ModelSize model;
  Read(given, "parameters", &model.parameters);
  Read(given, "item_bytes", &model.item_bytes);
  Read(given, "message_mb", &model.message_mb);
  Read(given, "on_gpu", &model.on_gpu);
  return model;
}

// pybind11 would take a bare std::function for a Python callable.
struct BoundCandidate {
  MethodCandidate predict;
};

void BindIntervals(py::module_& module) {
  module.attr("IDLE_PERIOD") = kIdlePeriod;
  module.attr("LONGEST_INTERVAL") = kLongestInterval;
  module.attr("LATE_CORRECTION_COST") = kLateCorrectionCost;
  module.def("count_turns", &CountTurns);
  module.def("predict_interval", [](py::handle job, py::handle recipe, int64_t interval,
                                    int64_t delay, const std::vector<int>& trained_steps) {
    return PredictInterval(MeasurementOf(job), LocalStepsOf(recipe), interval, delay,
                           trained_steps);
  });
  py::class_<IntervalChoice>(module, "IntervalChoice")
      .def_readonly("interval", &IntervalChoice::interval)
      .def_readonly("delay", &IntervalChoice::delay)
      .def_readonly("trained_steps", &IntervalChoice::trained_steps)
      .def_readonly("step_ms", &IntervalChoice::step_ms)
      .def_readonly("goodput", &IntervalChoice::goodput)
      .def_readonly("speedup", &IntervalChoice::speedup);
}

void BindMethods(py::module_& module) {
  module.attr("MOST_MEASURED_WORKERS") = kMostMeasuredWorkers;
  module.attr("MOST_TIME_OF_NARROWER") = kMostTimeOfNarrower;
  module.attr("EXACT_METHOD") = kExactMethod;
  module.attr("BFLOAT16_METHOD") = kBfloat16Method;
  module.attr("RECIPE_METHOD") = kRecipeMethod;
  py::class_<MethodPrediction>(module, "MethodPrediction")
      .def_readonly("method", &MethodPrediction::method)
      .def_readonly("step_ms", &MethodPrediction::step_ms)
      .def_readonly("goodput", &MethodPrediction::goodput)
      .def_readonly("speedup", &MethodPrediction::speedup)
      .def_readonly("is_extrapolated", &MethodPrediction::is_extrapolated)
      .def_readonly("wait_ms", &MethodPrediction::wait_ms)
      .def_readonly("work_ms", &MethodPrediction::work_ms)
      .def_readonly("bits", &MethodPrediction::bits)
      .def_readonly("bucket_mb", &MethodPrediction::bucket_mb)
      .def_readonly("timetable", &MethodPrediction::timetable);
  py::class_<BoundCandidate>(module, "Candidate")
      .def("predict", [](const BoundCandidate& candidate, py::handle job) {
        return candidate.predict(MeasurementOf(job));
      });
  module.def("range_of_speedup", [](double expected, double workers, double goodput) {
    const SpeedupRange range = RangeOfSpeedup(expected, workers, goodput);
    return std::pair(range.low, range.high);
  });
  module.def("all_reduce_candidate",
             [] { return BoundCandidate{AllReduceCandidate(kExactMethod, 1, 0)}; });
  module.def("local_steps_candidate", [](py::handle recipe) {
    return BoundCandidate{LocalStepsCandidate(kRecipeMethod, LocalStepsOf(recipe))};
  });
  module.def("candidates_of_auto", [](py::handle job, py::handle model, py::handle recipe) {
    std::vector<BoundCandidate> bound;
    for (MethodCandidate& candidate :
         CandidatesOfAuto(MeasurementOf(job), ModelSizeOf(model), LocalStepsOf(recipe))) {
      bound.push_back({std::move(candidate)});
    }
    return bound;
  });
  module.def("choose_method",
             [](py::handle job, const std::vector<BoundCandidate>& bound, int running) {
               std::vector<MethodCandidate> candidates;
               candidates.reserve(bound.size());
               for (const BoundCandidate& candidate : bound)
                 candidates.push_back(candidate.predict);
               MethodChoice choice = ChooseMethod(MeasurementOf(job), candidates, running);
               return std::pair(choice.chosen, std::move(choice.predictions));
             });
  module.def("ms_per_mb_from_wait", [](py::handle job, double wait_ms, double time_share) {
    return MeasurementOf(job).MsPerMbFromWait(wait_ms, time_share);
  });
}

}  // namespace

STARLING_BINDINGS(module) {
  BindIntervals(module);
  BindMethods(module);
}

}  // namespace starling
