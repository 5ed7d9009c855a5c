// Turns what a user's own module returns into the losses of a batch's targets.
#ifndef MODELS_TORCH_USER_LOSSES_H_
#define MODELS_TORCH_USER_LOSSES_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "models/model.h"
#include "models/torch/reductions.h"
#include "models/torch/torch_net.h"
#include "torch/types.h"

namespace starling {

class UserLosses {
 public:
  explicit UserLosses(const Model::Context& context);

  // Returns the cross-entropy of `logits`, [examples, classes] or [examples, places, classes], with
  // `labels`, the last field of the batch. Throws std::invalid_argument if they do not fit.
  TorchOutput OfLogits(const torch::Tensor& logits, const torch::Tensor& labels) const;

  // What a user's loss gives for a batch.
  struct Result {
    torch::Tensor loss;     // one number, or one for each example or token
    torch::Tensor correct;  // the same, or undefined
    torch::Tensor labels;   // of the batch, or undefined
  };

  // Runs `compute` on a batch of so many examples, and weights its result so that batches add up.
  // Throws std::invalid_argument if the parts of the result do not fit together.
  TorchOutput Of(const std::function<Result()>& compute, int64_t examples, bool training);

  // These do the same under vmap, where each tensor stands for those of so many `workers`
  // (stacked_tensors.h). They return the training losses of each, or, if all have equally many
  // targets, one output with the workers on its first axis. Call them after vmap has ended.
  std::vector<TorchOutput> OfStackedLogits(const torch::Tensor& logits, const torch::Tensor& labels,
                                           int workers) const;
  std::vector<TorchOutput> OfStacked(const Result& result, const Reductions& reductions,
                                     int64_t examples, int workers);

  // Whether the operators of the last loss have left open what it is the mean of. Settle decides
  // that from `evaluate`, which calls Of for two examples, or with `twice` for each of them twice.
  bool is_unsettled() const;
  void Settle(const std::function<void(bool twice)>& evaluate);

  void EndTrials() { is_trial_ = false; }  // the passes ahead of the run warn of nothing

  bool is_own() const { return is_own_; }  // whether Of has been called
  bool is_sum() const { return rule_ == Rule::kSum; }

 private:
  // What one number that a loss returns is weighted by.
  enum class Rule { kTargetsOrExamples, kCount, kDivisor, kSum };

  double WeightOf(const Reduction& reduction, int64_t examples) const;

  // `result` is that of one `worker`, and `followed` its loss as `reductions` have seen it.
  TorchOutput Weigh(const Result& result, const torch::Tensor& followed,
                    const Reductions& reductions, int worker, int64_t examples, bool training);

  // Returns the places in `losses` that have a target, or an undefined tensor for all.
  torch::Tensor PlacesAmong(const torch::Tensor& losses, const torch::Tensor& labels,
                            const Reductions& reductions, int worker) const;

  const int64_t classes_;
  const bool uneven_targets_, judges_logits_;
  const int parts_;  // of the global batch, each with a loss of its own
  Rule rule_ = Rule::kTargetsOrExamples;
  bool is_own_ = false, is_trial_ = true;
  std::optional<Reduction> last_;  // if the last loss was one number
  torch::Tensor last_value_;
};

}  // namespace starling

#endif  // MODELS_TORCH_USER_LOSSES_H_
