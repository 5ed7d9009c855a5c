#include "cluster/method_choice.h"

#include <map>
#include <set>
#include <utility>

#include "cluster/step_speedup.h"

namespace starling {
namespace {

// An A100's memory, and one core of a server.
constexpr double kGpuBytesPerMs = 1.6e9;
constexpr double kCpuBytesPerMs = 2e7;

// The bytes that a synchronization moves for each parameter, by tests/peers/sync_cost.
constexpr double kBytesOfOuterStep = 268;
constexpr double kBytesOfOuterStepOnHost = 77;  // which fuses the passes into 2.4 sweeps
constexpr double kBytesOfMessage = 25;
constexpr double kBytesOfGathering = 54;  // from the node's other processes

// What the host needs to launch a fragment's kernels, and for a turn, whatever their sizes.
constexpr double kMsPerFragmentOnGpu = 0.5;
constexpr double kMsPerTurn = 1;

double MsToMove(double bytes, const ModelSize& model) {
  return bytes / (model.on_gpu ? kGpuBytesPerMs : kCpuBytesPerMs);
}

double CountNodes(const JobMeasurement& job) {
  return static_cast<double>(std::set<int>(job.node.begin(), job.node.end()).size());
}

double ProcessesPerNode(const JobMeasurement& job) {
  return static_cast<double>(job.step_ms.size()) / CountNodes(job);
}

// A node's processes divide the outer step, and each then gathers the others' results.
double EstimatedCompressionMs(const JobMeasurement& job, const ModelSize& model,
                              int64_t fragments) {
  const double processes = ProcessesPerNode(job);
  const double of_step = model.on_gpu ? kBytesOfOuterStep : kBytesOfOuterStepOnHost;
  const double of_share = of_step + kBytesOfMessage * (CountNodes(job) - 1);
  const double bytes = of_share / processes + (processes > 1 ? kBytesOfGathering : 0);
  const double launches_ms = kMsPerFragmentOnGpu * static_cast<double>(fragments);
  return MsToMove(bytes * model.parameters, model) + (model.on_gpu ? launches_ms : 0);
}

// Returns the job in which each node is one worker, with the pace of its slowest process.
JobMeasurement ByNode(const JobMeasurement& job) {
  std::map<int, size_t> slowest;
  for (size_t process = 0; process < job.node.size(); ++process) {
    size_t& of_node = slowest.try_emplace(job.node[process], process).first->second;
    if (job.step_ms[process] > job.step_ms[of_node]) of_node = process;
  }
  const double wait_ms = job.node_time_share > 0 ? job.AllReduceWaitMs(job.node_time_share) : 0;
  const double work_ms = ProcessesPerNode(job) > 1 ? job.all_reduce_work_ms : 0;
  JobMeasurement grouped = job;
  grouped.step_ms.clear();
  grouped.may_idle.clear();
  grouped.node.clear();
  for (const auto& [node, process] : slowest) {
    grouped.step_ms.push_back(job.step_ms[process] + work_ms + wait_ms);
    grouped.may_idle.push_back(job.may_idle[process]);
    grouped.node.push_back(node);
  }
  return grouped;
}

}  // namespace

MethodCandidate AllReduceCandidate(std::string method, double time_share, double conversion_ms) {
  return [method = std::move(method), time_share, conversion_ms](const JobMeasurement& job) {
    const auto processes = static_cast<double>(job.step_ms.size());
    const double work_ms = job.overhead_ms + job.all_reduce_work_ms + conversion_ms;
    MethodPrediction prediction;
    prediction.method = method;
    prediction.step_ms = job.SlowestStepMs() + job.AllReduceWaitMs(time_share) + work_ms;
    prediction.goodput = processes / prediction.step_ms / job.StepsApartPerMs();
    prediction.speedup =
        StepSpeedupOfAllReduce(processes) * job.FastestStepMs() / prediction.step_ms;
    prediction.is_extrapolated = processes > kMostMeasuredWorkers;
    return prediction;
  };
}

MethodCandidate LocalStepsCandidate(std::string method, LocalSteps recipe) {
  return [method = std::move(method), recipe](const JobMeasurement& job) {
    const JobMeasurement nodes = ByNode(job);
    const IntervalChoice timetable = ChooseInterval(nodes, recipe);
    const double pace_of_node = job.FastestStepMs() / nodes.FastestStepMs();
    MethodPrediction prediction;
    prediction.method = method;
    prediction.step_ms = timetable.step_ms;
    prediction.goodput = timetable.goodput;
    prediction.speedup =
        timetable.speedup * StepSpeedupOfAllReduce(ProcessesPerNode(job)) * pace_of_node;
    prediction.is_extrapolated = CountNodes(job) > kMostMeasuredWorkers;
    prediction.timetable = timetable;
    return prediction;
  };
}

std::vector<MethodCandidate> CandidatesOfAuto(const JobMeasurement& job, const ModelSize& model,
                                              LocalSteps recipe) {
  constexpr double kBfloat16Bytes = 2;
  std::vector<MethodCandidate> candidates = {AllReduceCandidate(kExactMethod, 1, 0)};
  if (CountNodes(job) < 2) return candidates;
  if (model.item_bytes > kBfloat16Bytes) {
    const double converted = 2 * (model.item_bytes + kBfloat16Bytes) * model.parameters;
    candidates.push_back(
        AllReduceCandidate(kBfloat16Method, job.bfloat16_time_share, MsToMove(converted, model)));
  }
  recipe.exchange_mb = (CountNodes(job) - 1) * model.message_mb;
  recipe.compression_ms = EstimatedCompressionMs(job, model, recipe.fragments);
  recipe.turn_ms = kMsPerTurn;
  candidates.push_back(LocalStepsCandidate(kRecipeMethod, recipe));
  return candidates;
}

MethodChoice ChooseMethod(const JobMeasurement& job,
                          const std::vector<MethodCandidate>& candidates) {
  MethodChoice choice;
  for (const MethodCandidate& candidate : candidates) {
    choice.predictions.push_back(candidate(job));
    const double speedup = choice.predictions.back().speedup;
    if (choice.predictions[choice.chosen].speedup <= kMostTimeOfSuccessor * speedup) {
      choice.chosen = static_cast<int>(choice.predictions.size()) - 1;
    }
  }
  return choice;
}

}  // namespace starling
