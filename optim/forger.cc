#include "optim/forger.h"

#include <algorithm>
#include <cmath>

#include "comm/streams.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/state.h"
#include "core/status.h"

namespace starling {
namespace {

// Returns as many elements of `*memory` as `like` has, in F32 or F64.
absl::StatusOr<Buffer> ScratchLike(Buffer like, const Worker& worker, Buffer* memory) {
  const DType type = like.type == DType::kF64 ? DType::kF64 : DType::kF32;
  if (memory->count < like.count || memory->type != type || memory->place != like.place) {
    ASSIGN_OR_RETURN(*memory, worker.comm->Allocate(like.count, type, like.place));
  }
  return memory->Slice(0, like.count);
}

// Replaces each element e of a host buffer by map(e), in order.
template <typename Map>
void MapElements(Buffer values, Map map) {
  if (values.type == DType::kF64) {
    for (double& value : values.as<double>()) value = map(value);
  } else {
    for (float& value : values.as<float>()) value = static_cast<float>(map(value));
  }
}

}  // namespace

absl::Status Forger::Forge(const Worker& worker, absl::Span<const int> senders,
                           const MessageKey& key, Buffer honest, Buffer forged) {
  if (honest.place == Place::kVirtual) return absl::OkStatus();
  if (options_.forgery == Forgery::kALittleIsEnough) {
    return Collude(worker, senders, key, honest, forged);
  }
  if (!options_.IsAttacker(worker.id)) return absl::OkStatus();
  if (options_.forgery == Forgery::kNoise) return AddNoise(worker, key, honest, forged);
  ops::WeightedSum({{-options_.scale, honest}}, forged);
  return absl::OkStatus();
}

absl::Status Forger::AddNoise(const Worker& worker, const MessageKey& key, Buffer honest,
                              Buffer forged) {
  ASSIGN_OR_RETURN(const Buffer noise, ScratchLike(honest, worker, &first_));
  const uint64_t stream = worker.stream(Purpose::kAttack, key.round + 1);  // 0 chooses attackers.
  const Range& bucket = worker.layout->buckets[key.bucket];
  // Tensor by tensor, so that the padding stays zero and no bit depends on buckets.
  const auto draw = [&](absl::Span<const Buffer> on_host) {
    ops::Zero(on_host[0]);
    for (const TensorInfo& tensor : worker.layout->tensors) {
      const int64_t at = tensor.offset - bucket.offset;
      if (at < 0 || at >= bucket.count) continue;
      Random random(CombineDigests({stream, key.stream, static_cast<uint64_t>(tensor.offset)}));
      MapElements(on_host[0].Slice(at, tensor.count), [&](double) { return random.Normal(); });
    }
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(detour_.Run({{noise, HostDetour::Access::kWrite}}, draw));
  ops::WeightedSum({{1, honest}, {options_.scale, noise}}, forged);
  return absl::OkStatus();
}

absl::Status Forger::Collude(const Worker& worker, absl::Span<const int> senders,
                             const MessageKey& key, Buffer honest, Buffer forged) {
  const bool attacks = options_.IsAttacker(worker.id);
  const auto count = std::count_if(senders.begin(), senders.end(),
                                   [this](int rank) { return !options_.IsAttacker(rank); });
  if (count == 0 || count == static_cast<int64_t>(senders.size())) {
    if (attacks && forged.data != honest.data) ops::Copy(honest, forged);
    return absl::OkStatus();
  }
  const auto sum_over_honest = [&](int pass, Buffer values) -> absl::Status {
    if (attacks) ops::Zero(values);
    ExchangeOptions options;
    options.deadline = worker.mixing.deadline;
    options.traffic = Traffic::kMeasurement;
    const int64_t round = (key.round * (kLastAlgorithmStream + 1) + key.stream) * 2 + pass;
    ASSIGN_OR_RETURN(
        const auto sum,
        worker.comm->AllReduceSum(senders, {kAttackStream, round, key.bucket, 0}, values, options));
    return sum->Wait();
  };
  ASSIGN_OR_RETURN(const Buffer mean, ScratchLike(honest, worker, &first_));
  ASSIGN_OR_RETURN(const Buffer deviation, ScratchLike(honest, worker, &second_));
  ops::Convert(honest, mean);
  RETURN_IF_ERROR(sum_over_honest(0, mean));
  ops::Scale(1.0 / static_cast<double>(count), mean);
  // A second pass, because parameters near consensus would cancel in E[v^2] - E[v]^2.
  ops::WeightedSum({{1, honest}, {-1, mean}}, deviation);
  ops::Mul(deviation, deviation);
  RETURN_IF_ERROR(sum_over_honest(1, deviation));
  if (!attacks) return absl::OkStatus();
  const auto degrees = static_cast<double>(std::max<int64_t>(count - 1, 1));
  const auto root = [degrees](absl::Span<const Buffer> on_host) {
    MapElements(on_host[0], [degrees](double squares) { return std::sqrt(squares / degrees); });
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(detour_.Run({{deviation, HostDetour::Access::kReadWrite}}, root));
  ops::WeightedSum({{1, mean}, {-options_.scale, deviation}}, forged);
  return absl::OkStatus();
}

}  // namespace starling
