#include "optim/consensus_admm.h"

#include "absl/memory/memory.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {

absl::StatusOr<std::unique_ptr<ConsensusAdmm>> ConsensusAdmm::Create(const Worker& worker,
                                                                     const Options& options,
                                                                     uint16_t stream) {
  ASSIGN_OR_RETURN(auto mixer, Mixer::CreateShared(worker, DType::kF64, stream));
  return absl::WrapUnique(new ConsensusAdmm(options, worker.mixing.rounds, std::move(mixer)));
}

absl::Status ConsensusAdmm::Minimize(int64_t round, int bucket, Solve solve, Constrain constrain,
                                     Buffer z) {
  const Arena arenas[] = {
      {z.count, z.type}, {z.count, z.type}, {z.count, z.type}, {z.count, z.type}};
  const Buffer lambda = arenas[0].buffer(), o = arenas[1].buffer(), s = arenas[2].buffer(),
               a = arenas[3].buffer();
  mixer_->Forget();  // What compressed messages have said belongs to another problem.
  ops::Zero(z);
  for (int i = 0; i < options_.iterations; ++i) {
    ops::Add(lambda, z);
    RETURN_IF_ERROR(solve(z, o));
    if (options_.tracked) {
      ops::Axpy(-1, s, a);
    } else {
      ops::Zero(a);
    }
    ops::WeightedSum({{1, o}, {-1, lambda}}, s);
    ops::Add(s, a);
    RETURN_IF_ERROR(mixer_->Begin(round, bucket, {a}));
    RETURN_IF_ERROR(mixer_->Mix(bucket, a));
    round += rounds_;
    ops::Copy(a, z);
    constrain(z);
    ops::WeightedSum({{1, lambda}, {1, z}, {-1, o}}, lambda);
  }
  return absl::OkStatus();
}

}  // namespace starling
