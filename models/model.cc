#include "models/model.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "core/status.h"

namespace starling {

absl::StatusOr<Forwarded> Model::ForwardBackward(const Batch& batch, uint64_t stream,
                                                 const BucketReady& ready) {
  ASSIGN_OR_RETURN(const Forwarded forwarded, Forward(batch, /*input=*/{}, stream, /*pass=*/0));
  RETURN_IF_ERROR(Backward(/*pass=*/0, /*gradient=*/{}, ready).status());
  return forwarded;
}

absl::Status Model::Evaluate(const Batch& batch, MetricSums* sums) {
  return Evaluate(batch, /*input=*/{}, sums).status();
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
