// Python bindings of the choice of method="auto", for starling/_auto/_choice.py.
#include <pybind11/stl.h>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cluster/auto_controller.h"
#include "cluster/interval_choice.h"
#include "cluster/interval_controller.h"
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
  Read(given, "codec_ms", &model.codec_ms);
  return model;
}

AutoJob AutoJobOf(py::handle given) {
  AutoJob job;
  Read(given, "node", &job.node);
  job.model = ModelSizeOf(given.attr("model"));
  if (!given.attr("recipe").is_none()) job.recipe = LocalStepsOf(given.attr("recipe"));
  Read(given, "bucket_bytes", &job.bucket_bytes);
  Read(given, "may_merge_buckets", &job.may_merge_buckets);
  Read(given, "may_quantize", &job.may_quantize);
  Read(given, "run_steps", &job.run_steps);
  Read(given, "allows_local_steps", &job.allows_local_steps);
  Read(given, "is_in_join", &job.is_in_join);
  Read(given, "bits", &job.bits);
  Read(given, "is_bfloat16", &job.is_bfloat16);
  return job;
}

StepTiming StepTimingOf(py::handle given) {
  StepTiming times;
  times.number = static_cast<int64_t>(given.attr("number").cast<double>());
  Read(given, "period_ms", &times.period_ms);
  Read(given, "wait_ms", &times.wait_ms);
  Read(given, "overlap_ms", &times.overlap_ms);
  Read(given, "reductions", &times.reductions);
  Read(given, "work_ms", &times.work_ms);
  Read(given, "overhead_ms", &times.overhead_ms);
  Read(given, "reducer_ms", &times.reducer_ms);
  return times;
}

LinkProbe LinkProbeOf(py::handle given, bool rules_out_local_steps) {
  LinkProbe probe;
  Read(given.attr("link"), "latency_ms", &probe.latency_ms);
  Read(given.attr("link"), "ms_per_mb", &probe.ms_per_mb);
  Read(given, "node_time_share", &probe.node_time_share);
  Read(given, "spent_ms", &probe.spent_ms);
  probe.rules_out_local_steps = rules_out_local_steps;
  return probe;
}

std::vector<MemberTimes> MemberTimesOf(const py::list& reports) {
  std::vector<MemberTimes> members;
  for (const py::handle report : reports) {
    const py::object times = report.attr("times");
    MemberTimes& member = members.emplace_back();
    Read(times, "step_ms", &member.step_ms);
    Read(times, "shortest_step_ms", &member.shortest_step_ms);
    Read(times, "compression_ms", &member.compression_ms);
    Read(times, "latency_ms", &member.latency_ms);
    Read(times, "exchange_ms", &member.exchange_ms);
    Read(times, "exchange_mb", &member.exchange_mb);
    member.may_idle = times.attr("may_idle").cast<double>() == 1;
    member.run_steps = static_cast<int64_t>(times.attr("total_steps").cast<double>());
    Read(report, "most_overlap_ms", &member.most_overlap_ms);
    Read(report, "evaluation_ms", &member.evaluation_ms);
    Read(report, "lead_ms", &member.lead_ms);
    Read(report, "waiting_ms", &member.waiting_ms);
  }
  return members;
}

IntervalRun IntervalRunOf(py::handle given) {
  IntervalRun run;
  run.recipe = LocalStepsOf(given.attr("recipe"));
  Read(given, "model_mb", &run.model_mb);
  Read(given, "is_at_sites", &run.is_at_sites);
  Read(given, "has_learners", &run.has_learners);
  Read(given, "interval", &run.running.interval);
  Read(given, "delay", &run.running.delay);
  Read(given, "trained_steps", &run.running.trained_steps);
  return run;
}

// Calls `visit` with the object, the name and the address of each field that `schedule` stores.
template <typename Visit>
void ForEachStoredField(py::handle schedule, IntervalState* state, Visit visit) {
  visit(schedule, "latency_ms", &state->latency_ms);
  visit(schedule, "first_transfer_ms", &state->first_transfer_ms);
  visit(schedule, "transfer_ms", &state->transfer_ms);
  visit(schedule, "message_steps", &state->message_steps);
  visit(schedule, "single_turn_ms", &state->single_turn_ms);
  visit(schedule, "turn_ms", &state->turn_ms);
  visit(schedule, "jitter_ms", &state->jitter_ms);
  visit(schedule, "catch_up_steps", &state->catch_up_steps);
  const py::object stored = schedule.attr("hysteresis");
  Hysteresis& hysteresis = state->hysteresis;
  visit(stored, "reviews", &hysteresis.reviews);
  visit(stored, "slows_down", &hysteresis.slows_down);
  visit(stored, "has_sped_up", &hysteresis.has_sped_up);
  visit(stored, "reviews_to_speed_up", &hysteresis.reviews_to_speed_up);
  visit(stored, "interval", &hysteresis.interval);
  visit(stored, "gains", &hysteresis.gains);
}

std::optional<IntervalDecision> DecideInterval(py::handle run, py::handle schedule,
                                               const py::list& reports, bool has_probed) {
  IntervalState state;
  ForEachStoredField(schedule, &state, [](py::handle from, const char* name, auto* field) {
    Read(from, name, field);
  });
  IntervalController controller(IntervalRunOf(run), &state);
  std::optional<IntervalDecision> decision = has_probed
                                                 ? controller.AfterProbes(MemberTimesOf(reports))
                                                 : controller.AfterWindow(MemberTimesOf(reports));
  ForEachStoredField(schedule, &state,
                     [](py::handle to, const char* name, auto* field) { to.attr(name) = *field; });
  return decision;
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
  py::class_<JobMeasurement>(module, "JobMeasurement")
      .def_readonly("step_ms", &JobMeasurement::step_ms)
      .def_readonly("may_idle", &JobMeasurement::may_idle)
      .def_readonly("node", &JobMeasurement::node)
      .def_readonly("latency_ms", &JobMeasurement::latency_ms)
      .def_readonly("ms_per_mb", &JobMeasurement::ms_per_mb)
      .def_readonly("model_mb", &JobMeasurement::model_mb)
      .def_readonly("run_steps", &JobMeasurement::run_steps)
      .def_readonly("most_overlap_ms", &JobMeasurement::most_overlap_ms)
      .def_readonly("jitter_ms", &JobMeasurement::jitter_ms)
      .def_readonly("overhead_ms", &JobMeasurement::overhead_ms);
  py::class_<LocalSteps>(module, "LocalSteps")
      .def_readonly("compression_ms", &LocalSteps::compression_ms)
      .def_readonly("exchange_mb", &LocalSteps::exchange_mb)
      .def_readonly("fragments", &LocalSteps::fragments)
      .def_readonly("delay", &LocalSteps::delay)
      .def_readonly("interval", &LocalSteps::interval)
      .def_readonly("turn_ms", &LocalSteps::turn_ms);
  py::class_<IntervalDecision>(module, "IntervalDecision")
      .def_readonly("job", &IntervalDecision::job)
      .def_readonly("recipe", &IntervalDecision::recipe)
      .def_readonly("choice", &IntervalDecision::choice)
      .def_readonly("changes", &IntervalDecision::changes);
  module.def("decide_interval", &DecideInterval, py::arg("run"), py::arg("schedule"),
             py::arg("reports"), py::arg("has_probed"));
}

void BindMethods(py::module_& module) {
  module.attr("MOST_MEASURED_WORKERS") = kMostMeasuredWorkers;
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
}

void BindController(py::module_& module) {
  py::class_<Waits>(module, "Waits")
      .def_readonly("compute_ms", &Waits::compute_ms)
      .def_readonly("wait_ms", &Waits::wait_ms)
      .def_property_readonly("share", &Waits::share)
      .def_property_readonly("is_first",
                             [](const Waits& waits) { return waits.kind == WindowKind::kFirst; })
      .def_property_readonly("is_later",
                             [](const Waits& waits) { return waits.kind == WindowKind::kLater; });
  py::enum_<Restraint>(module, "Restraint")
      .value("NONE", Restraint::kNone)
      .value("RULED_OUT", Restraint::kRuledOut)
      .value("NOT_ALLOWED", Restraint::kNotAllowed)
      .value("IN_JOIN", Restraint::kInJoin);
  py::class_<AutoDecision>(module, "AutoDecision")
      .def_readonly("running", &AutoDecision::running)
      .def_readonly("best", &AutoDecision::best)
      .def_readonly("changes", &AutoDecision::changes)
      .def_readonly("is_pending", &AutoDecision::is_pending)
      .def_readonly("restraint", &AutoDecision::restraint)
      .def_readonly("local_steps", &AutoDecision::local_steps)
      .def_readonly("best_all_reduce", &AutoDecision::best_all_reduce);
  py::class_<AutoController>(module, "AutoController")
      .def(py::init<int>())
      .def("add_times",
           [](AutoController& controller, const py::list& given, int64_t steps) {
             std::vector<StepTiming> by_process;
             for (const py::handle times : given) by_process.push_back(StepTimingOf(times));
             return controller.AddTimes(by_process, steps);
           })
      .def("needs_probe",
           [](AutoController& controller, const Waits& waits, py::handle job) {
             return controller.NeedsProbe(waits, AutoJobOf(job));
           })
      .def("add_probe",
           [](AutoController& controller, py::handle probe, bool rules_out_local_steps) {
             controller.AddProbe(LinkProbeOf(probe, rules_out_local_steps));
           })
      .def("decide", [](AutoController& controller, const Waits& waits,
                        py::handle job) { return controller.Decide(waits, AutoJobOf(job)); })
      .def_property_readonly("has_chosen", &AutoController::has_chosen)
      .def_property_readonly("has_postponed_local_steps",
                             &AutoController::has_postponed_local_steps);
}

}  // namespace

STARLING_BINDINGS(module) {
  BindIntervals(module);
  BindMethods(module);
  BindController(module);
}

}  // namespace starling
