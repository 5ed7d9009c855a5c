// Finds out what a user's loss is the mean of, by following the reductions that compute it.
//
// Workers and micro-batches each compute the loss of a part of the batch. Their results add up to
// the loss of the whole batch only if each is weighted by its denominator: the targets that are not
// ignored, their class weights, or the sum of a mask.
#ifndef MODELS_TORCH_REDUCTIONS_H_
#define MODELS_TORCH_REDUCTIONS_H_

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "models/torch/op_watch.h"
#include "torch/types.h"

namespace starling {

// How one number came about.
struct Reduction {
  std::optional<double> count;  // the denominator of its mean
  bool counts_targets = false;  // if not, `count` may as well be a number of features
  bool is_mixed = false;        // it adds means of other denominators to one that skips targets

  std::optional<double> divisor;  // the product of the plain numbers that it was divided by
};

class Reductions {
 public:
  // Runs `compute` and follows its operators.
  explicit Reductions(const std::function<void()>& compute);

  // `number` has one element. The host waits until a device has counted. If `compute` ran under
  // vmap, the answers are for this `worker` (stacked_tensors.h).
  Reduction Of(const torch::Tensor& number, int worker = 0) const;

  // Returns which of `count` losses are of ignored targets, if a loss with reduction "none" had so
  // many. Otherwise the result is undefined.
  torch::Tensor IgnoredAmong(int64_t count, int worker = 0) const;

 private:
  struct Mean {
    std::function<double(int worker)> count;
    bool counts_targets = false;
    double places = -1;  // `count` if no target is skipped; -1 if unknown
  };
  struct Origin {
    torch::Tensor value;      // keeps the key in origins_ from being used again
    std::vector<Mean> means;  // the terms
    torch::Tensor sum;        // without means: the sum, before it was clamped or scaled
    std::optional<double> divisor;
  };

  void Follow(absl::string_view name, OpWatch::Values inputs, OpWatch::Values outputs);
  std::optional<Origin> OfClassLoss(OpWatch::Values inputs, const torch::Tensor& output);
  std::optional<Origin> OfArithmetic(absl::string_view name, OpWatch::Values inputs,
                                     const torch::Tensor& output) const;
  void FollowNormalized(absl::string_view name, OpWatch::Values inputs,
                        const torch::Tensor& output);
  static std::optional<Origin> Over(const Origin& denominator);
  const Origin* Find(const c10::IValue& value) const;

  std::map<const void*, Origin> origins_;     // of tensors with one element
  std::map<const void*, Origin> normalized_;  // of larger ones that were divided by a count
  std::vector<double> items_;                 // sums that Python has taken as numbers
  std::vector<std::pair<torch::Tensor, int64_t>> unreduced_;  // targets and their ignore_index
};

}  // namespace starling

#endif  // MODELS_TORCH_REDUCTIONS_H_
