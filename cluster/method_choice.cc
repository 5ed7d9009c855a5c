#include "cluster/method_choice.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/step_speedup.h"

namespace starling {
namespace {

// An A100's memory, and one core of a server.
constexpr double kGpuBytesPerMs = 1.6e9;
constexpr double kCpuBytesPerMs = 2e7;

// The bytes that a synchronization moves for each parameter, by tests/peers/sync_cost.
constexpr double kBytesOfOuterStep = 114;
constexpr double kBytesOfMessage = 8;
constexpr double kBytesOfGathering = 54;  // from the node's other processes

// What the host needs to launch a fragment's kernels, and for a turn, whatever their sizes.
constexpr double kMsPerFragmentOnGpu = 0.5;
constexpr double kMsPerTurn = 1;

// At 1 bit, some ordinary programs fall behind one worker (docs/benchmarks.md).
// At 2 bits, SGD at its best rate diverges with 16 nodes.
constexpr int kWidthsOfAuto[] = {8, 4, 3, 2};
constexpr int kMostNodesAtTwoBits = 8;

// The time of encoding and decoding, as bytes moved for each parameter. A script times its GPU.
constexpr double kBytesOfCodec = 40;
constexpr double kBytesOfCodecOnHost = 14;

// A message has at least so many bits for each parameter beside the codes. Vectors and narrow
// matrices need more, which the message of local steps shows, since it has the same format.
constexpr double kLeastBitsOfScale = 0.25;
constexpr double kBitsOfLocalSteps = 2;

// What each phase of a quantized bucket takes, whatever its size.
constexpr double kMsPerBucketPhase = 0.5;
constexpr double kLargestBucketMb = 25;  // DDP's
// On an H200, the host starts the phases of DDP's buckets more slowly than the GPU fills them.
constexpr double kLargestBucketMbOnGpu = 200;
constexpr double kMbPerMib = 1.048576;

// A narrower width must be better than a wider one by the first share, because its worth is less
// certain. Any must be better than the running one by the second.
constexpr double kMostTimeOfNextWidth = 0.99;
constexpr double kMostTimeOfOtherWidth = 0.975;

double MsToMove(double bytes, const ModelSize& model) {
  return bytes / (model.on_gpu ? kGpuBytesPerMs : kCpuBytesPerMs);
}

double CodecMs(const ModelSize& model) {
  if (model.codec_ms > 0) return model.codec_ms;
  return MsToMove((model.on_gpu ? kBytesOfCodec : kBytesOfCodecOnHost) * model.parameters, model);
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
  const double of_share = kBytesOfOuterStep + kBytesOfMessage * (CountNodes(job) - 1);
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
  const double work_ms = ProcessesPerNode(job) > 1 ? job.all_reduce_work_ms + job.reducer_ms : 0;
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

// Takes what an all-reduce costs a step, and what that step is worth beside an exact one.
MethodPrediction PredictAllReduce(const JobMeasurement& job, double wait_ms, double work_ms,
                                  double worth) {
  const auto processes = static_cast<double>(job.step_ms.size());
  MethodPrediction prediction;
  prediction.wait_ms = wait_ms;
  prediction.work_ms = work_ms;
  prediction.step_ms = job.SlowestStepMs() + job.overhead_ms + job.reducer_ms + wait_ms + work_ms;
  prediction.goodput = processes / prediction.step_ms / job.StepsApartPerMs();
  prediction.speedup =
      worth * StepSpeedupOfAllReduce(processes) * job.FastestStepMs() / prediction.step_ms;
  prediction.is_extrapolated = processes > kMostMeasuredWorkers;
  return prediction;
}

// Returns the job with fewer buckets, of which each is sent `lag` buckets late.
JobMeasurement WithBuckets(JobMeasurement job, int64_t buckets, double lag) {
  if (job.buckets == 1) return job;
  const double share = 1 / static_cast<double>(buckets);
  const double backward_share = job.overlap_share / (1 - 1 / static_cast<double>(job.buckets));
  job.overlap_share = backward_share * std::max(0.0, 1 - (1 + lag) * share);
  const double last_share = buckets < job.buckets ? share : 0;
  job.last_bucket_share = std::min(1.0, std::max(job.last_bucket_share, last_share) + lag * share);
  return job;
}

MethodPrediction PredictQuantized(const JobMeasurement& job, const ModelSize& model, int bits,
                                  int64_t buckets) {
  const double nodes = CountNodes(job);
  const double per_node = ProcessesPerNode(job);
  const double processes = nodes * per_node;
  const double reductions = 1e6 * job.model_mb / (model.parameters * model.item_bytes);
  const double all_gathers = nodes > 2 ? 1 : 0;
  const double node_means = per_node > 1 ? 1 : 0;

  const double extra_bits =
      std::max(kLeastBitsOfScale, 8e6 * model.message_mb / model.parameters - kBitsOfLocalSteps);

  // Beside a ring over all processes, and half of one inside each node.
  const double byte_share = (bits + extra_bits) / (8 * model.item_bytes);
  const double between_nodes = byte_share * (1 - 1 / nodes) / (1 - 1 / processes);
  const double time_share = between_nodes + job.node_time_share / 2;
  const double lag = node_means + all_gathers / 2;
  const double wait_ms = WithBuckets(job, buckets, lag).AllReduceWaitMs(time_share);

  // Each process encodes its share and decodes all. An owner decodes a share more.
  const double codec_share = (1 + (1 + all_gathers) / per_node) / 2;
  const double phases = static_cast<double>(buckets) * (1 + all_gathers + 2 * node_means);
  const double own_ms = codec_share * CodecMs(model) + kMsPerBucketPhase * phases;
  const double transport_ms = job.all_reduce_work_ms * (between_nodes + node_means / 2);
  const double work_ms = reductions * own_ms + transport_ms + job.quantized_excess_ms;
  return PredictAllReduce(job, wait_ms, std::max(work_ms, 0.0),
                          WorthOfBits(bits, processes, nodes));
}

// Returns the index of the best all-reduce among `predictions`.
int BestWidth(const std::vector<MethodPrediction>& predictions) {
  int best = 0;
  for (int i = 1; i < static_cast<int>(predictions.size()) && !predictions[i].timetable; ++i) {
    if (predictions[best].speedup <= kMostTimeOfNextWidth * predictions[i].speedup) best = i;
  }
  return best;
}

}  // namespace

MethodCandidate AllReduceCandidate(std::string method, double time_share, double conversion_ms) {
  return [method = std::move(method), time_share, conversion_ms](const JobMeasurement& job) {
    const double work_ms = job.all_reduce_work_ms + conversion_ms;
    MethodPrediction prediction =
        PredictAllReduce(job, job.AllReduceWaitMs(time_share), work_ms, 1);
    prediction.method = method;
    return prediction;
  };
}

MethodCandidate QuantizedCandidate(int bits, const ModelSize& model) {
  return [bits, model](const JobMeasurement& job) {
    MethodPrediction best = PredictQuantized(job, model, bits, job.buckets);
    const double model_mib = model.parameters * model.item_bytes / 1e6 / kMbPerMib;
    for (int64_t buckets = job.buckets - 1; job.may_merge_buckets && buckets > 0; --buckets) {
      MethodPrediction merged = PredictQuantized(job, model, bits, buckets);
      merged.bucket_mb = std::ceil(100 * model_mib / static_cast<double>(buckets)) / 100;
      if (merged.bucket_mb > (model.on_gpu ? kLargestBucketMbOnGpu : kLargestBucketMb)) break;
      if (merged.speedup > best.speedup) best = merged;
    }
    best.method = absl::StrCat("all-reduce in ", bits, " bits");
    best.bits = bits;
    return best;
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
                                              std::optional<LocalSteps> recipe) {
  constexpr double kBfloat16Bytes = 2;
  std::vector<MethodCandidate> candidates = {AllReduceCandidate(kExactMethod, 1, 0)};
  if (CountNodes(job) < 2) return candidates;
  if (model.item_bytes > kBfloat16Bytes) {
    const double converted = 2 * (model.item_bytes + kBfloat16Bytes) * model.parameters;
    const double share = kBfloat16Bytes / model.item_bytes;
    candidates.push_back(AllReduceCandidate(kBfloat16Method, share, MsToMove(converted, model)));
  }
  for (const int bits : kWidthsOfAuto) {
    if (bits == 2 && CountNodes(job) > kMostNodesAtTwoBits) continue;
    candidates.push_back(QuantizedCandidate(bits, model));
  }
  if (!recipe) return candidates;
  recipe->exchange_mb = (CountNodes(job) - 1) * model.message_mb;
  recipe->compression_ms = EstimatedCompressionMs(job, model, recipe->fragments);
  recipe->turn_ms = kMsPerTurn;
  candidates.push_back(LocalStepsCandidate(kRecipeMethod, *recipe));
  return candidates;
}

MethodChoice ChooseMethod(const JobMeasurement& job, const std::vector<MethodCandidate>& candidates,
                          int running) {
  MethodChoice choice;
  for (const MethodCandidate& candidate : candidates) choice.predictions.push_back(candidate(job));
  const auto beats = [&](int one, int other, double most_time) {
    return choice.predictions[other].speedup <= most_time * choice.predictions[one].speedup;
  };
  const int best = BestWidth(choice.predictions);
  if (beats(best, 0, running == 0 ? kMostTimeOfNarrower : kMostTimeOfOtherWidth)) {
    choice.chosen = running == 0 || beats(best, running, kMostTimeOfOtherWidth) ? best : running;
  }
  const int last = static_cast<int>(candidates.size()) - 1;
  bool beats_every_width = choice.predictions[last].timetable.has_value();
  for (int i = 0; i < last; ++i) beats_every_width &= beats(last, i, kMostTimeOfLocalSteps);
  if (beats_every_width) choice.chosen = last;
  return choice;
}

}  // namespace starling
