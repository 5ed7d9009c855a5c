// The average of the workers' parameters, and how far they are from it.
//
// The average is the sum of all workers' numerators divided by the sum of their weights
// (Algorithm::Estimate). It is formed in the gradient's memory, which is free between steps.
//
// Byzantine workers have the weight 0. Local parameters are not sent: in the average each worker
// has its own.
#ifndef EXPERIMENTS_TRAINING_MEASURE_AVERAGE_PARAMETERS_H_
#define EXPERIMENTS_TRAINING_MEASURE_AVERAGE_PARAMETERS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "experiments/training/collectives.h"
#include "optim/algorithm.h"

namespace starling {

// One worker's part. All members of its collectives make the same calls between the same two steps,
// after Algorithm::Quiesce, and call Release before the next step.
class AverageParameters {
 public:
  // Nothing is owned.
  struct Parts {
    Collectives* all = nullptr;

    // The members that have the same part of the model as this worker: `all` without stages.
    Collectives* replicas = nullptr;
    Algorithm* algorithm = nullptr;
    Buffer x;                        // the parameters that the worker trains
    const Layout* layout = nullptr;  // of x; needed with stages and without `exact`
    bool same_layout = true;         // false if pipeline replicas are cut in different ways

    // Memory of x's size that nobody needs between steps. If it is empty, some is allocated.
    Buffer spare;

    bool exact = true;  // train.exact_consensus
    uint64_t seed = 0;

    std::vector<int> attackers = {};      // sorted ranks
    std::vector<std::string> local = {};  // local_parameters
  };
  explicit AverageParameters(const Parts& parts);

  // Computes the average, unless that was done since the last Release. Equal workers send no model
  // for it. RESOURCE_EXHAUSTED: a GPU has no memory for it.
  absl::Status Update();

  // The average after Update, until Release, OwnShare or OwnModel.
  Buffer values() const { return memory_; }

  // Forgets the average, and leaves zeros in the spare memory.
  void Release();

  // Returns whether all workers have bitwise the same model, for which they exchange digests. It is
  // always false with `exact`.
  absl::StatusOr<bool> WorkersAreEqual();

  // Returns how far the n workers are from their average x_bar, for which it calls Update:
  //
  //   sqrt( 1/n sum_i ||x_i - x_bar||^2 )
  //
  // where x_i is worker i's numerator divided by its weight.
  absl::StatusOr<double> ConsensusDistance();

  // The same from sketches (consensus_sketch.h), unless `exact` is set or the model is small.
  absl::StatusOr<double> EstimateConsensusDistance();

  // Replaces x by the average after Update.
  absl::Status ContinueFromAverage();

  // Returns this worker's term of the average, in the average's memory. Sends nothing.
  struct Share {
    Buffer numerator;
    double weight = 1;
    bool is_x = true;  // whether these are x and 1, as with most algorithms
  };
  absl::StatusOr<Share> OwnShare();

  // Returns a copy of x_i. It takes the average's place, or with `keep_average` memory of its own.
  absl::StatusOr<Buffer> OwnModel(bool keep_average);

  Collectives* all() const { return parts_.all; }
  Collectives* replicas() const { return parts_.replicas; }
  bool exact() const { return parts_.exact; }
  bool in_stages() const { return parts_.replicas != parts_.all; }
  const std::vector<std::string>& local() const { return parts_.local; }

  // Returns whether the average has all parameters of all workers.
  bool is_complete() const { return parts_.attackers.empty() && parts_.local.empty(); }

  // Return the members of replicas() that are no attackers, and whether this worker is one of them.
  std::vector<int> Honest() const;
  bool is_honest() const;

 private:
  absl::Status Provide(Buffer* memory);
  absl::Status SumShared();
  absl::StatusOr<bool> AreEqual(const Share& own);
  absl::StatusOr<double> RootOfMean(double squares);  // of what each worker contributes

  const Parts parts_;
  std::vector<Range> shared_, local_;  // together they cover x
  Buffer memory_;                      // of the average
  Buffer own_;            // allocated only if x_i is needed beside the average and is not x
  bool is_used_ = false;  // whether memory_ was written since the last Release
  bool is_current_ = false;
  bool own_is_x_ = false;  // at the last Update
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_AVERAGE_PARAMETERS_H_
