#include "models/torch/reductions.h"

#include <algorithm>
#include <cmath>
#include <initializer_list>
#include <utility>

#include "ATen/core/Reduction.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "models/torch/stacked_tensors.h"

namespace starling {
namespace {

bool IsOneOf(absl::string_view name, std::initializer_list<absl::string_view> names) {
  return std::find(names.begin(), names.end(), name) != names.end();
}

torch::Tensor TensorIn(const c10::IValue& value) {
  return value.isTensor() ? value.toTensor() : torch::Tensor();
}

// Returns nothing for a number on a device, which the host would have to wait for, or for one that
// each worker of a stack has.
std::optional<double> NumberIn(const c10::IValue& value) {
  if (value.isDouble() || value.isInt()) return value.toScalar().toDouble();
  const torch::Tensor tensor = TensorIn(value);
  const bool plain = tensor.defined() && tensor.numel() == 1 && !tensor.is_complex();
  return plain && tensor.is_cpu() && !IsStacked(tensor) ? std::optional(tensor.item<double>())
                                                        : std::nullopt;
}

std::function<double(int)> Constant(double value) {
  return [value](int) { return value; };
}

}  // namespace

Reductions::Reductions(const std::function<void()>& compute) {
  const OpWatch watch(
      OpWatch::OnOutputs([this](absl::string_view name, OpWatch::Values inputs,
                                OpWatch::Values outputs) { Follow(name, inputs, outputs); }));
  compute();
}

const Reductions::Origin* Reductions::Find(const c10::IValue& value) const {
  if (!value.isTensor()) return nullptr;
  const auto found = origins_.find(value.toTensor().unsafeGetTensorImpl());
  return found == origins_.end() ? nullptr : &found->second;
}

// The inputs are logits, targets, class weights, reduction and ignore_index.
std::optional<Reductions::Origin> Reductions::OfClassLoss(OpWatch::Values inputs,
                                                          const torch::Tensor& output) {
  const torch::Tensor targets = TensorIn(inputs[1]), weights = TensorIn(inputs[2]);
  const int64_t reduction = inputs[3].toInt(), ignored = inputs[4].toInt();
  if (reduction == at::Reduction::None) {
    if (!targets.is_floating_point()) unreduced_.emplace_back(targets, ignored);
    return std::nullopt;
  }
  if (reduction == at::Reduction::Sum) return Origin{{}, {}, output, {}};
  const auto places = static_cast<double>(targets.numel());
  const auto count = [=](int worker) {
    if (targets.is_floating_point()) return places;
    const torch::Tensor own = OfWorker(targets, worker), kept = own.ne(ignored);
    if (!weights.defined()) return kept.sum().item<double>();
    return OfWorker(weights, worker)
        .detach()
        .take(own.masked_select(kept).to(torch::kInt64))
        .sum(torch::kFloat64)
        .item<double>();
  };
  return Origin{{}, {{count, /*counts_targets=*/true, places}}, {}, {}};
}

// Returns the mean that a division by mask.sum() or mask.mean() makes.
std::optional<Reductions::Origin> Reductions::Over(const Origin& denominator) {
  std::function<double(int)> count = [sum = denominator.sum](int worker) {
    return OfWorker(sum, worker).item<double>();
  };
  if (!denominator.means.empty()) {
    if (denominator.means.size() > 1 || denominator.means[0].counts_targets) return std::nullopt;
    count = [mean = denominator.value, elements = denominator.means[0].count](int worker) {
      return OfWorker(mean, worker).item<double>() * elements(worker);
    };
  }
  return Origin{{}, {{count, /*counts_targets=*/true}}, {}, {}};
}

// For (losses * mask / mask.sum()).sum().
void Reductions::FollowNormalized(absl::string_view name, OpWatch::Values inputs,
                                  const torch::Tensor& output) {
  std::optional<Origin> origin;
  const Origin* const divisor = name == "div" ? Find(inputs[1]) : nullptr;
  if (divisor != nullptr) origin = Over(*divisor);
  for (const c10::IValue& input : inputs) {
    if (origin || !input.isTensor() || !IsOneOf(name, {"mul", "neg", "to"})) continue;
    const auto found = normalized_.find(input.toTensor().unsafeGetTensorImpl());
    if (found != normalized_.end()) origin = found->second;
  }
  if (!origin) return;
  origin->value = output;
  normalized_[output.unsafeGetTensorImpl()] = *std::move(origin);
}

std::optional<Reductions::Origin> Reductions::OfArithmetic(absl::string_view name,
                                                           OpWatch::Values inputs,
                                                           const torch::Tensor& output) const {
  const Origin* first = Find(inputs[0]);
  const Origin* second = inputs.size() > 1 ? Find(inputs[1]) : nullptr;
  if (first == nullptr && second == nullptr) return std::nullopt;
  Origin result = first != nullptr ? *first : *second;
  const bool divides = IsOneOf(name, {"div", "divide", "true_divide"});
  if (divides && second != nullptr &&
      (first == nullptr || (first->means.empty() == second->means.empty() &&
                            (first->means.empty() || !first->means[0].counts_targets)))) {
    if (std::optional<Origin> mean = Over(*second)) return mean;
  }
  if (first != nullptr && second != nullptr) {
    if (!IsOneOf(name, {"add", "sub"})) return result;
    if (first->means.empty() && !second->means.empty()) result.divisor = second->divisor;
    result.means.insert(result.means.end(), second->means.begin(), second->means.end());
    result.sum = output;
    return result;
  }
  if (!(divides && first != nullptr) && name != "mul") return result;
  const std::optional<double> number = NumberIn(inputs[first != nullptr ? 1 : 0]);
  if (!number) return result;
  if (divides && result.means.empty() && std::count(items_.begin(), items_.end(), *number) > 0) {
    return Origin{{}, {{Constant(*number), /*counts_targets=*/true}}, {}, {}};
  }
  result.divisor = result.divisor.value_or(1) * std::abs(divides ? *number : 1 / *number);
  return result;
}

void Reductions::Follow(absl::string_view name, OpWatch::Values inputs, OpWatch::Values outputs) {
  if (inputs.empty() || outputs.empty()) return;
  const Origin* const known = Find(inputs[0]);
  if (name == "item" && known != nullptr && known->means.empty()) {
    if (const std::optional<double> number = NumberIn(outputs[0])) items_.push_back(*number);
  }
  const torch::Tensor input = TensorIn(inputs[0]), output = TensorIn(outputs[0]);
  if (!input.defined() || !output.defined()) return;
  absl::ConsumeSuffix(&name, "_");
  const Mean of_elements = {Constant(static_cast<double>(input.numel()))};
  std::optional<Origin> origin;
  if (IsOneOf(name, {"cross_entropy_loss", "nll_loss_nd", "nll_loss", "nll_loss2d"})) {
    origin = OfClassLoss(inputs, output);
  } else if (output.is_nested() || output.numel() != 1) {
    return FollowNormalized(name, inputs, output);
  } else if (const auto normalized = normalized_.find(input.unsafeGetTensorImpl());
             normalized != normalized_.end() && (name == "sum" || name == "mean")) {
    origin = normalized->second;
  } else if (name == "nanmean") {
    const auto count = [input](int worker) {
      return OfWorker(input, worker).isnan().logical_not().sum().item<double>();
    };
    origin = Origin{{}, {{count, /*counts_targets=*/true}}, {}, {}};
  } else if (absl::EndsWith(name, "_loss") || absl::StartsWith(name, "binary_cross_entropy") ||
             name == "kl_div") {
    int64_t reduction = at::Reduction::None;  // the last integer among the inputs
    for (const c10::IValue& value : inputs) reduction = value.isInt() ? value.toInt() : reduction;
    if (reduction == at::Reduction::Sum) origin = Origin{{}, {}, output, {}};
    // The mean of CTC is over examples, whatever their lengths.
    const Mean mean =
        name == "ctc_loss" ? Mean{Constant(static_cast<double>(input.size(1)))} : of_elements;
    if (reduction == at::Reduction::Mean) origin = Origin{{}, {mean}, {}, {}};
  } else if (known == nullptr && name == "mean") {
    origin = Origin{{}, {of_elements}, {}, {}};
  } else if (known == nullptr && IsOneOf(name, {"sum", "nansum", "dot", "count_nonzero"})) {
    origin = Origin{{}, {}, output, {}};
  } else {
    origin = OfArithmetic(name, inputs, output);
  }
  if (!origin) return;
  origin->value = output;
  origins_[output.unsafeGetTensorImpl()] = *std::move(origin);
}

Reduction Reductions::Of(const torch::Tensor& number, int worker) const {
  Reduction result;
  const Origin* const origin = Find(number);
  if (origin == nullptr) return result;
  result.divisor = origin->divisor;
  // A mean that skips targets comes first, since the others are proportional to the examples.
  std::vector<double> counts;
  int best = -1;
  for (const Mean& mean : origin->means) {
    counts.push_back(mean.count(worker));
    const int rank = !mean.counts_targets ? 0 : counts.back() == mean.places ? 1 : 2;
    if (rank <= best) continue;
    best = rank;
    result.count = counts.back();
    result.counts_targets = mean.counts_targets;
  }
  result.is_mixed = best == 2 && std::count(counts.begin(), counts.end(), *result.count) !=
                                     static_cast<int64_t>(counts.size());
  return result;
}

torch::Tensor Reductions::IgnoredAmong(int64_t count, int worker) const {
  for (auto loss = unreduced_.rbegin(); loss != unreduced_.rend(); ++loss) {
    if (loss->first.numel() == count)
      return OfWorker(loss->first, worker).flatten().eq(loss->second);
  }
  return {};
}

}  // namespace starling
