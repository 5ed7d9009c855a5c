#include "experiments/training/rehearsal/verify_mixing.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "comm/backend_facts.h"
#include "comm/communicator.h"
#include "comm/rehearsal/rehearsed_workers.h"
#include "core/python/part_names.h"
#include "core/status.h"
#include "experiments/plan/faults/faults.h"
#include "experiments/plan/pipeline/stages.h"
#include "experiments/training/collectives.h"
#include "experiments/training/measure/average_parameters.h"
#include "experiments/training/pace/lockstep.h"
#include "experiments/training/pace/own_pace.h"
#include "experiments/training/rehearsal/agreement.h"
#include "experiments/training/rehearsal/dry_engine.h"
#include "topology/analysis/analysis.h"
#include "topology/analysis/verify.h"
#include "topology/repair.h"
#include "topology/topology.h"

namespace starling {
namespace {

// A rehearsal ends when all workers together have sent so many messages or made so many steps.
// Either takes about a second.
constexpr int64_t kMaxMessages = 200'000;
constexpr int64_t kMaxSteps = 16'384;
// A single worker never sends a message, and in Python so many steps would take several seconds.
constexpr int64_t kMaxStepsAloneInPython = 64;

// How many steps a rehearsal lasts beyond the topology's period: two before the first measurement
// and two after it.
constexpr int64_t kMoreSteps = 4;

// With train.sync_seconds workers take turns at making one step in a lap, and so many.
constexpr int kLongestLap = 2;

// Decides how long the rehearsal of one era lasts. That becomes clear only as it goes on, so all
// workers share one Course. They run one at a time and may be some steps apart, but all end one era
// before they begin the next.
class Course {
 public:
  // The era goes from step `first` to the step before `last`. In `period` steps every round of the
  // topology is used once.
  Course(int64_t first, int64_t last, int64_t period, int64_t most_steps,
         const RehearsedWorkers* rehearsal)
      : first_(first),
        last_(last),
        period_(period),
        rehearsal_(rehearsal),
        end_(std::min(last, first + most_steps)),
        furthest_(first) {}

  // Called by a worker before `step`. Returns whether it shall take this step. If a worker was told
  // that another step follows (StepInfo::next_round), all workers take that step, too.
  bool Enter(int64_t step) {
    furthest_ = std::max(furthest_, step);
    if (messages_before_ < 0) messages_before_ = rehearsal_->messages();
    if (begin_ < 0 && messages() > 0) {
      begin_ = furthest_;
      end_ = std::min(end_, begin_ + period_ + kMoreSteps);
    }
    if (messages() > kMaxMessages) end_ = std::min(end_, furthest_ + 2);
    return step < end_;
  }

  // Whether workers measure after the lap that has led from one position to the other.
  bool MeasuresBetween(int64_t before, int64_t after) const {
    return begin_ >= 0 && before <= begin_ + 1 && begin_ + 1 < after;
  }
  int64_t first() const { return first_; }
  int64_t end() const { return end_; }
  int64_t steps() const { return end_ - first_; }
  int64_t messages() const { return rehearsal_->messages() - messages_before_; }
  // Whether the rehearsal was too short: neither the whole era nor a period in which workers sent
  // something.
  bool cut_short() const { return end_ < last_ && (begin_ < 0 || end_ < begin_ + period_); }

 private:
  const int64_t first_, last_, period_;
  const RehearsedWorkers* const rehearsal_;
  int64_t messages_before_ = -1;
  int64_t begin_ = -1;  // the furthest step when the first message was sent; -1: none was
  int64_t end_;         // no worker takes this step or a later one
  int64_t furthest_;    // that a worker has begun
};

// Returns the pace of the training, with short laps that need no clock.
std::unique_ptr<Pace> DryPace(const MixingPlan& plan, Collectives* all) {
  const int rank = all->comm()->rank();
  if (!plan.config.train().has_sync_seconds()) {
    return std::make_unique<Lockstep>(&plan, rank, PaceCalls(), /*lap_steps=*/1);
  }
  return std::make_unique<OwnPace>(&plan, all, PaceCalls(), [rank](int64_t position, int64_t most) {
    return std::min(most, 1 + (position + rank) % kLongestLap);
  });
}

// Does what the trainer does for one worker, but without a model.
absl::Status RehearseWorker(const MixingPlan& plan, Communicator* comm,
                            std::vector<Course>* courses) {
  ASSIGN_OR_RETURN(const auto dry, DryEngine::Start(plan, comm));
  Engine* const engine = dry->engine();
  Collectives collectives(comm, absl::InfiniteDuration());
  const std::unique_ptr<Pace> pace = DryPace(plan, &collectives);
  AverageParameters::Parts parts;
  parts.all = parts.replicas = &collectives;
  parts.algorithm = engine->algorithm();
  parts.x = engine->x();
  AverageParameters average(parts);
  const auto measure = [&]() -> absl::Status {
    RETURN_IF_ERROR(engine->Quiesce());
    average.Release();
    RETURN_IF_ERROR(average.ConsensusDistance().status());
    return plan.config.train().continue_from_average() ? average.ContinueFromAverage()
                                                       : absl::OkStatus();
  };
  const auto no_pause = [](int64_t) {};
  const auto take_step = [&](const StepInfo& info) { return dry->Step(info); };
  for (size_t era = 0; era < courses->size(); ++era) {
    Course& course = (*courses)[era];
    const Membership& members = plan.eras[era].membership;
    if (era > 0) {
      RETURN_IF_ERROR(WithContext(engine->ChangeMembers(plan.eras[era - 1].membership, members),
                                  absl::StrCat("change before step ", course.first())));
    }
    if (!members.alive[comm->rank()]) continue;
    if (era > 0) collectives.SetMembers(members.living());
    for (int64_t step = course.first(); course.Enter(step);) {
      const int64_t before = step;
      ASSIGN_OR_RETURN(step, pace->Lap(before, course.end(), engine->lr(), no_pause, take_step));
      if (!course.MeasuresBetween(before, step)) continue;
      RETURN_IF_ERROR(WithContext(measure(), absl::StrCat("measurement after step ", step - 1)));
    }
    RETURN_IF_ERROR(WithContext(measure(), "measurement at the end"));
  }
  return absl::OkStatus();
}

std::string Plural(int64_t count, absl::string_view what) {
  return absl::StrCat(count, " ", what, count == 1 ? "" : "s");
}

// Returns what was checked of the topology, in lines. Empty if there is no topology.
absl::StatusOr<std::string> CheckTopology(const MixingPlan& plan) {
  if (plan.topology == nullptr) return "";
  const std::string name = ShownName(plan.config.topology());
  RETURN_IF_ERROR(VerifyTopology(*plan.topology, name, ReplicasOf(plan.config)));
  for (const Era& era : plan.eras) {
    if (era.repaired == nullptr) continue;
    const std::vector<MixingRound> among =
        AmongLiving(PeriodOf(*era.repaired), era.membership.alive);
    const int living = among[0].workers();
    const PeriodicTopology repaired(living, among, era.repaired->facts());
    RETURN_IF_ERROR(WithContext(VerifyTopology(repaired, name, living),
                                absl::StrCat("repaired from step ", era.begin, " on")));
  }
  const int64_t period = plan.topology->facts().period;
  return absl::StrCat("  topology ", name, ": ",
                      period > 0 ? Plural(period, "round")
                                 : absl::StrCat("the first ", kRoundsIfEndless, " rounds"),
                      "\n    weights are what it claims; everything reaches every worker\n");
}

absl::StatusOr<std::string> Rehearse(const MixingPlan& plan, bool waits_at_once = false) {
  const int workers = ReplicasOf(plan.config);
  const std::string name = ShownName(plan.config.algorithm());
  if (workers > kLargestRehearsedWorld) {
    return absl::StrCat("  algorithm ", name, ": no dry run\n    ", workers,
                        " workers are more than the ", kLargestRehearsedWorld,
                        " that are played through\n");
  }
  RehearsedWorkers rehearsal(workers, plan.config.workers_per_node(), waits_at_once);
  const bool alone_in_python =
      workers == 1 && (plan.config.algorithm().name() == "python" ||
                       plan.config.mixing().compressor().name() == "python");
  const int64_t most_steps = alone_in_python ? kMaxStepsAloneInPython : kMaxSteps / workers;
  std::vector<Course> courses;
  for (size_t era = 0; era < plan.eras.size() && plan.eras[era].begin < plan.steps; ++era) {
    const Topology* topology = plan.eras[era].membership.topology;
    int64_t rounds = topology == nullptr ? 1 : topology->facts().period;
    if (rounds == 0) rounds = kRoundsIfEndless;
    if (plan.config.train().has_sync_seconds()) rounds *= kLongestLap;
    const int64_t last = era + 1 < plan.eras.size() ? plan.eras[era + 1].begin : plan.steps;
    courses.emplace_back(plan.eras[era].begin, std::min(last, plan.steps),
                         rounds * std::llround(std::ceil(plan.mixing_steps.mean_interval())),
                         most_steps, &rehearsal);
  }
  RETURN_IF_ERROR(
      rehearsal.Run([&](Communicator* comm) { return RehearseWorker(plan, comm, &courses); }));
  int64_t steps = 0;
  bool cut_short = false;
  for (const Course& course : courses) {
    steps += course.steps();
    cut_short = cut_short || course.cut_short();
  }
  std::string text = absl::StrCat(
      "  algorithm ", name, ": ", Plural(steps, "step"), " in a dry run, ",
      Plural(rehearsal.messages(), "message"),
      "\n    every message is received, none can be confused, and there is no deadlock\n");
  if (cut_short) {
    absl::StrAppend(
        &text, rehearsal.messages() == 0
                   ? "    nothing is sent in these steps; later ones were not tried\n"
                   : "    less than a period of the topology: all of it would take too long\n");
  }
  if (!plan.facts.deterministic) {
    absl::StrAppend(&text, "    one order of events of many: this algorithm depends on timing\n");
  }
  return text;
}

}  // namespace

absl::StatusOr<std::string> VerifyMixing(MixingPlan* plan, const TextLocations& locations) {
  const auto topology = CheckTopology(*plan);
  if (!topology.ok()) {
    return ProblemsStatus({{"topology", std::string(topology.status().message())}}, locations);
  }
  const auto problem = [&](absl::string_view where, const absl::Status& status) {
    return ProblemsStatus(
        {{"algorithm", absl::StrCat("algorithm \"", ShownName(plan->config.algorithm()), "\"",
                                    where, ": ", status.message())}},
        locations);
  };
  const auto rehearsed = Rehearse(*plan);
  if (!rehearsed.ok()) return problem("", rehearsed.status());
  if (const PluginRef& backend = plan->config.backend(); BackendFactsOf(backend).ordered) {
    const auto in_order = Rehearse(*plan, /*waits_at_once=*/true).status();
    if (!in_order.ok()) {
      return problem(absl::StrCat(" on backend \"", backend.name(),
                                  "\", where GPUs exchange in the order of their workers"),
                     in_order);
    }
  }
  ASSIGN_OR_RETURN(const std::string agreement, CheckAgreement(plan, locations));
  return absl::StrCat(*topology, *rehearsed, agreement,
                      FaultsText(plan->config.faults(), plan->eras, plan->steps));
}

}  // namespace starling
