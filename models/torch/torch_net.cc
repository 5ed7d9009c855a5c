#include "models/torch/torch_net.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "models/torch/tensors.h"

namespace starling {

std::vector<torch::Tensor> BatchOfZeros(const DataSpec& data, bool short_sequences) {
  constexpr int64_t kExamples = 2;  // batch norm refuses a single example
  constexpr int64_t kLength = 2;
  std::vector<torch::Tensor> fields;
  for (const FieldSpec& field : data.fields) {
    std::vector<int64_t> shape = {kExamples};
    for (int64_t extent : field.shape) {
      const int64_t length = extent < 0 ? field.open_length : extent;
      shape.push_back(short_sequences ? std::min(length, kLength) : length);
    }
    // Token 0 may be padding, which is not a target.
    const bool tokens = data.vocabulary > 1 && field.type == DType::kI64;
    fields.push_back(torch::full(shape, tokens ? 1 : 0, ScalarTypeOf(field.type)));
  }
  return fields;
}

torch::Tensor InFullPrecision(const torch::Tensor& x) {
  return x.to(torch::promote_types(x.scalar_type(), torch::kFloat32));
}

TorchOutput CrossEntropy(const torch::Tensor& logits, const torch::Tensor& labels,
                         double smoothing) {
  const torch::Tensor log_softmax = torch::log_softmax(InFullPrecision(logits), 1);
  TorchOutput output;
  output.losses = torch::nll_loss(log_softmax, labels, /*weight=*/{}, at::Reduction::None);
  if (!torch::GradMode::is_enabled()) {
    output.correct = logits.argmax(1).eq(labels);
    output.outputs = logits;
    output.targets = labels;
  } else if (smoothing > 0) {
    output.losses = output.losses * (1 - smoothing) - log_softmax.mean(1) * smoothing;
  }
  return output;
}

TorchOutput RankingLoss(const torch::Tensor& scores) {
  const torch::Tensor all = InFullPrecision(scores), target = all.narrow(1, 0, 1);
  const torch::Tensor others = all.narrow(1, 1, all.size(1) - 1);
  TorchOutput output;
  output.losses =
      (torch::log_sigmoid(target).squeeze(1) + torch::log_sigmoid(-others).mean(1)) * -0.5;
  if (!torch::GradMode::is_enabled()) {
    const torch::Tensor better = others.le(target).logical_not().sum(1);
    const torch::Tensor not_worse = others.lt(target).logical_not().sum(1);
    output.rank = 1 + (better + not_worse).to(torch::kFloat64) / 2;
  }
  return output;
}

torch::Tensor PlacesWithTarget(const torch::Tensor& targets) {
  return targets.flatten().ne(kNoTarget).nonzero().squeeze(1);
}

TorchOutput SequenceCrossEntropy(const torch::Tensor& logits, const torch::Tensor& targets,
                                 bool uneven) {
  const torch::Tensor labels = targets.flatten();
  if (!uneven) return CrossEntropy(logits, labels);
  const torch::Tensor places = PlacesWithTarget(labels);
  // Selected logits are a copy of the largest tensor of the whole pass. This pays only if few
  // places have a target. Otherwise all losses are computed and then selected. Where the label is
  // kNoTarget, nll_loss is 0, and so is its gradient.
  if (2 * places.numel() < labels.numel()) {
    return CrossEntropy(logits.index_select(0, places), labels.index_select(0, places));
  }
  TorchOutput output = CrossEntropy(logits, labels);
  output.losses = output.losses.index_select(0, places);
  if (output.correct.defined()) output.correct = output.correct.index_select(0, places);
  output.places = places;
  return output;
}

absl::Status CheckBuffers(absl::string_view title, const torch::nn::Module& module) {
  for (const auto& item : module.named_buffers()) {
    const torch::Tensor& tensor = item.value();
    if (!DTypeFor(tensor.scalar_type()).has_value()) {
      return absl::InvalidArgumentError(absl::StrCat(
          title, ": buffer \"", item.key(), "\" is of type ", torch::toString(tensor.scalar_type()),
          "; buffers may be floating-point, int, long, byte or bool"));
    }
    if (!tensor.is_contiguous()) {
      return absl::InvalidArgumentError(absl::StrCat(title, ": buffer \"", item.key(),
                                                     "\" is not contiguous; register its "
                                                     "contiguous()"));
    }
  }
  return absl::OkStatus();
}

}  // namespace starling
