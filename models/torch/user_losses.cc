#include "models/torch/user_losses.h"

#include <algorithm>
#include <cmath>
#include <stdexcept>

#include "absl/strings/str_cat.h"
#include "glog/logging.h"
#include "models/classification.h"
#include "models/torch/stacked_tensors.h"

namespace starling {
namespace {

// A collate_fn may number the classes anew.
int64_t ClassesOf(const DataSpec& data) {
  return data.users_own && data.uneven_targets ? 0 : std::max(data.classes, data.vocabulary);
}

torch::Tensor Select(const torch::Tensor& values, const torch::Tensor& places) {
  return places.defined() ? values.flatten().index_select(0, places) : values.flatten();
}

}  // namespace

UserLosses::UserLosses(const Model::Context& context)
    : classes_(ClassesOf(*context.data)),
      uneven_targets_(context.data->uneven_targets),
      judges_logits_(context.data->users_own),
      parts_(context.workers * context.micro_batches) {}

TorchOutput UserLosses::OfLogits(const torch::Tensor& logits, const torch::Tensor& labels) const {
  const bool fit = logits.is_floating_point() && logits.dim() == labels.dim() + 1 &&
                   logits.sizes().slice(0, labels.dim()) == labels.sizes() &&
                   logits.size(-1) >= classes_;
  if (!fit) {
    throw std::invalid_argument(absl::StrCat(
        "forward takes all fields but the last, so it must return logits for that one's labels ",
        ShapeText(labels.sizes().vec()), ", the classes ",
        classes_ > 0 ? absl::StrCat("(", classes_, ") ") : "", "as one more axis; it returns ",
        ShapeText(logits.sizes().vec()), " of ", torch::toString(logits.scalar_type())));
  }
  TorchOutput output =
      SequenceCrossEntropy(logits.flatten(0, -2), labels.to(torch::kInt64), uneven_targets_);
  output.judges = judges_logits_;
  return output;
}

torch::Tensor UserLosses::PlacesAmong(const torch::Tensor& losses, const torch::Tensor& labels,
                                      const Reductions& reductions, int worker) const {
  const bool has_labels = uneven_targets_ && labels.defined() && labels.is_signed() &&
                          !labels.is_floating_point() && !labels.is_complex();
  torch::Tensor ignored = reductions.IgnoredAmong(losses.numel(), worker);
  if (!ignored.defined() && has_labels && losses.numel() == labels.numel()) {
    return PlacesWithTarget(labels);
  }
  if (!ignored.defined() && has_labels && labels.dim() == 2 &&
      losses.numel() == labels.size(0) * (labels.size(1) - 1)) {
    ignored = labels.slice(1, 1).flatten().eq(kNoTarget);  // shifted for next-token prediction
  }
  if (!ignored.defined()) return {};
  // A place where another term is not 0 counts all the same.
  return ignored.logical_and(losses.flatten().eq(0)).logical_not().nonzero().squeeze(1);
}

double UserLosses::WeightOf(const Reduction& reduction, int64_t examples) const {
  if (rule_ == Rule::kDivisor && reduction.divisor) return *reduction.divisor;
  const bool counts = reduction.count && (reduction.counts_targets || rule_ == Rule::kCount);
  if (rule_ == Rule::kSum || !counts) return static_cast<double>(examples);
  if (reduction.is_mixed && !is_trial_) {
    LOG_FIRST_N(WARNING, 1) << "the loss adds means with different denominators; batches are "
                               "weighted by that of the first one that skips targets, so the other "
                               "terms may differ from those of one large batch";
  }
  return std::abs(*reduction.count);
}

TorchOutput UserLosses::Of(const std::function<Result()>& compute, int64_t examples,
                           bool training) {
  Result result;
  const Reductions reductions([&] { result = compute(); });
  return Weigh(result, result.loss, reductions, /*worker=*/0, examples, training);
}

std::vector<TorchOutput> UserLosses::OfStackedLogits(const torch::Tensor& logits,
                                                     const torch::Tensor& labels,
                                                     int workers) const {
  const torch::Tensor all = OfAllWorkers(logits, workers);
  std::vector<TorchOutput> outputs;
  if (!uneven_targets_) {
    outputs.push_back(OfLogits(all, OfAllWorkers(labels, workers)));
    outputs[0].losses = outputs[0].losses.view({workers, -1});
    return outputs;
  }
  // The backward pass of unbind writes the gradient once, where each select would write all of it.
  for (const torch::Tensor& own : all.unbind()) {
    outputs.push_back(OfLogits(own, OfWorker(labels, static_cast<int64_t>(outputs.size()))));
  }
  return outputs;
}

std::vector<TorchOutput> UserLosses::OfStacked(const Result& result, const Reductions& reductions,
                                               int64_t examples, int workers) {
  std::vector<TorchOutput> outputs;
  for (const torch::Tensor& own : OfAllWorkers(result.loss, workers).unbind()) {
    const int worker = static_cast<int>(outputs.size());
    outputs.push_back(Weigh({own, /*correct=*/{}, OfWorker(result.labels, worker)}, result.loss,
                            reductions, worker, examples, /*training=*/true));
  }
  return outputs;
}

TorchOutput UserLosses::Weigh(const Result& result, const torch::Tensor& followed,
                              const Reductions& reductions, int worker, int64_t examples,
                              bool training) {
  const torch::Tensor &loss = result.loss, &correct = result.correct;
  if (!loss.is_floating_point()) {
    throw std::invalid_argument(absl::StrCat("the loss must be of a floating-point type; it is ",
                                             torch::toString(loss.scalar_type())));
  }
  const auto is_one = [&](const torch::Tensor& values) {
    return values.dim() == 0 || (values.numel() == 1 && examples > 1);
  };
  is_own_ = true;
  last_.reset();
  TorchOutput output;
  torch::Tensor places;
  if (is_one(loss)) {
    last_ = reductions.Of(followed, worker);
    last_value_ = loss.detach();
    output.weight = WeightOf(*last_, examples);
    output.losses = InFullPrecision(loss).reshape({1});
    // The mean of the parts' losses shall be the sum over the global batch.
    if (is_sum()) output.losses = training ? output.losses * parts_ : output.losses / examples;
    if (output.weight == 0) output.losses = output.losses.narrow(0, 0, 0);
  } else {
    places = PlacesAmong(loss, result.labels, reductions, worker);
    output.losses = Select(loss, places);
  }
  output.judges = correct.defined();
  if (!correct.defined()) {
    output.correct = torch::full({1}, std::nan(""));  // nobody knows the accuracy
  } else if (is_one(correct)) {
    output.correct = correct.reshape({1}).expand(last_ ? examples : output.losses.numel());
  } else if (last_) {
    output.correct = Select(correct, PlacesAmong(correct, result.labels, reductions, worker));
  } else if (correct.numel() == loss.numel()) {
    output.correct = Select(correct, places);
  } else {
    throw std::invalid_argument(absl::StrCat(
        "the loss function returns ", loss.numel(), " losses and ", correct.numel(),
        " numbers that say what is correct; it must return a loss, or a loss and as many such "
        "numbers (of a pair that a net returns, choose the loss, as in net(x, y)[0])"));
  }
  return output;
}

bool UserLosses::is_unsettled() const {
  return last_ && (!last_->counts_targets || last_->divisor);
}

void UserLosses::Settle(const std::function<void(bool twice)>& evaluate) {
  evaluate(/*twice=*/false);
  if (!last_) return;
  const Reduction once = *last_;
  const auto value = last_value_.item<double>();
  evaluate(/*twice=*/true);
  if (!last_) return;
  const double growth = last_->divisor.value_or(1) / once.divisor.value_or(1);
  // The loss may draw random numbers, so a sum need not double exactly.
  const bool doubles = std::abs(last_value_.item<double>() / value - 2) < 0.4;
  if (growth > 1.01) {
    rule_ = Rule::kDivisor;
  } else if (doubles && (!once.count || growth < 0.99)) {
    rule_ = Rule::kSum;
  } else if (once.count && (once.count != last_->count || *once.count == 0)) {
    rule_ = Rule::kCount;
  }
}

}  // namespace starling
