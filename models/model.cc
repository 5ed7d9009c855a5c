#include "models/model.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/status.h"

namespace starling {

absl::StatusOr<StepResult> Model::ForwardBackward(const Batch& batch, uint64_t stream,
                                                  const BucketReady& ready) {
  if (adapting_) return absl::UnimplementedError("a model must override Forward and Backward");
  ASSIGN_OR_RETURN(const Forwarded forwarded, Forward(batch, /*input=*/{}, stream, /*pass=*/0));
  ForwardDone();
  const Buffer scale = loss_scale_ == 1 ? Buffer() : AsBuffer(absl::MakeSpan(&loss_scale_, 1));
  RETURN_IF_ERROR(Backward(/*pass=*/0, scale, ready).status());
  return StepResult(forwarded.values, forwarded.targets);
}

// Callers read the loss before Backward, and ForwardBackward returns it after both passes.
absl::StatusOr<Forwarded> Model::Forward(const Batch& batch, Buffer, uint64_t stream, int) {
  adapted_batch_ = nullptr;
  adapting_ = true;
  const auto result = ForwardBackward(batch, stream, [](int) { return absl::OkStatus(); });
  adapting_ = false;
  RETURN_IF_ERROR(result.status());
  adapted_batch_ = &batch;
  adapted_stream_ = stream;
  return Forwarded{result->values, result->targets};
}

absl::StatusOr<Buffer> Model::Backward(int, Buffer gradient, const BucketReady& ready) {
  const Batch* const batch = std::exchange(adapted_batch_, nullptr);
  if (batch == nullptr) {
    return absl::FailedPreconditionError(
        "Backward must follow Forward, and a model that overrides one must override both");
  }
  const double scale = gradient.count == 0 ? 1 : gradient.as<double>()[0];
  if (std::exchange(loss_scale_, scale) != scale) {  // Forward has used the previous scale.
    RETURN_IF_ERROR(ForwardBackward(*batch, adapted_stream_, ready).status());
    return Buffer();
  }
  const int buckets = static_cast<int>(layout().buckets.size());
  for (int bucket = 0; bucket < buckets; ++bucket) RETURN_IF_ERROR(ready(bucket));
  return Buffer();
}

absl::Status Model::Evaluate(const Batch& batch, MetricSums* sums) {
  if (adapting_) return absl::UnimplementedError("a model must override Evaluate");
  return Evaluate(batch, /*input=*/{}, sums).status();
}

absl::StatusOr<Buffer> Model::Evaluate(const Batch& batch, Buffer, MetricSums* sums) {
  adapting_ = true;
  const absl::Status status = Evaluate(batch, sums);
  adapting_ = false;
  RETURN_IF_ERROR(status);
  return Buffer();
}

absl::StatusOr<std::vector<std::vector<int64_t>>> Model::Translate(const Batch&) {
  return absl::UnimplementedError("this model does not translate");
}

absl::StatusOr<std::unique_ptr<LeastSquares>> Model::Layer(int64_t, const NextBatch&) {
  return absl::UnimplementedError("this model cannot be trained layer by layer");
}

absl::Status Model::StackedPass(absl::Span<StackedWorker>, const StackedVectors&) {
  return absl::UnimplementedError(traits().why_not_stacked);
}

absl::Status Model::SetUnits(const DealtUnits&, bool scaled) {
  if (!scaled) return absl::OkStatus();
  return absl::UnimplementedError(
      "sketch SCALED needs a model that knows its curvatures, such as \"quadratic\"; use NONE");
}

absl::Status CheckProduct(const Model* model, const std::string& name,
                          const Model::Context& context) {
  if (context.stages == 1 || model->layout().inputs > 0 || model->layout().outputs > 0) {
    return absl::OkStatus();
  }
  return CheckIsWhole(name, context);
}

absl::Status CheckArena(absl::string_view model, absl::string_view what, const Layout& layout,
                        DType type, const Buffer& arena, Place place) {
  const bool there = arena.place == place;
  if (arena.count == layout.size && arena.type == type && there) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "model \"", model, "\" needs ", layout.size, " elements of ", DTypeName(type), " in ",
      place == Place::kDevice ? "the device's" : "host", " memory for ", what, "; given are ",
      arena.count, " of ", DTypeName(arena.type), there ? "" : " elsewhere"));
}

absl::Status CheckComputesPlainly(absl::string_view model, const Model::Context& context) {
  if (context.place != Place::kHost) {
    return absl::InvalidArgumentError(
        absl::StrCat("model \"", model, "\" computes on the host, not on a GPU"));
  }
  if (context.autocast.has_value()) {
    return absl::InvalidArgumentError(absl::StrCat("model \"", model, "\" has no mixed precision; ",
                                                   "train.autocast must be NONE"));
  }
  if (context.dtype != DType::kF32 && context.dtype != DType::kF64) {
    return absl::InvalidArgumentError(absl::StrCat(
        "model \"", model, "\" computes in F32 or F64, not in ", DTypeName(context.dtype)));
  }
  return absl::OkStatus();
}

Range LayersOfStage(int64_t layers, int stage, const Model::Context& context) {
  const int stages = context.stages;
  int64_t begin = 0, end = 0;
  double room = 0;
  for (int s = 0; s <= stage; ++s) {
    begin = end;
    if (context.rooms.empty()) {
      end = layers * (s + 1) / stages;
      continue;
    }
    room += context.rooms[s];
    const double all = std::accumulate(context.rooms.begin(), context.rooms.end(), 0.0);
    end = std::clamp<int64_t>(std::llround(static_cast<double>(layers) * room / all), begin + 1,
                              layers - (stages - 1 - s));
  }
  return {begin, end - begin};
}

absl::Status CheckIsWhole(absl::string_view model, const Model::Context& context) {
  if (context.stages > 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("model \"", model, "\" cannot be cut into stages; pipeline.stages must be 1"));
  }
  if (context.shares > 1) {
    return absl::InvalidArgumentError(absl::StrCat("model \"", model,
                                                   "\" has no hidden units that could be dealt to ",
                                                   context.shares, " workers"));
  }
  return absl::OkStatus();
}

}  // namespace starling
