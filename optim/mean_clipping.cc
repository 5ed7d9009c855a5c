#include "optim/mean_clipping.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"
#include "comm/streams.h"
#include "core/ops/norm_clip.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

absl::Status CheckClipping(const MeanClipping& clipping, const Worker& worker,
                           const AlgorithmFacts& facts) {
  if (!(clipping.max_norm > 0)) {
    return absl::InvalidArgumentError(absl::StrCat("the largest norm of the mean gradient is ",
                                                   clipping.max_norm, "; it must be at least 0"));
  }
  if (!facts.takes_mean_clipping) {
    return absl::InvalidArgumentError("the algorithm forms no mean gradient that could be clipped");
  }
  if (!worker.same_layout) {
    return absl::InvalidArgumentError(
        "clipping the mean gradient needs the same tensors on all workers");
  }
  const Layout& layout = *worker.layout;
  if (layout.inputs == 0 && layout.outputs == 0 && clipping.stages.empty()) return absl::OkStatus();
  if (clipping.world == nullptr || layout.stage >= static_cast<int>(clipping.stages.size()) ||
      clipping.stages[layout.stage] != clipping.world->rank()) {
    return absl::InvalidArgumentError(
        "clipping the mean gradient in a pipeline needs the ranks of the replica's stages");
  }
  return absl::OkStatus();
}

class PipelineClipper {
 public:
  PipelineClipper(const MeanClipping& clipping, const Worker& worker, Buffer g)
      : max_norm_(clipping.max_norm),
        world_(clipping.world),
        group_(clipping.stages),
        squares_(clipping.stages.size()),
        layout_(worker.layout),
        g_(g) {
    std::sort(group_.begin(), group_.end());
    options_.deadline = worker.mixing.deadline;
  }

  absl::Status operator()(int64_t step) {
    // Each stage has an entry of its own. So all replicas add in the order of the stages, wherever
    // these are placed, and their parameters stay equal bit for bit.
    std::fill(squares_.begin(), squares_.end(), 0);
    for (const TensorInfo& tensor : layout_->tensors) {
      if (!layout_->Counts(tensor)) continue;
      const Buffer values = g_.Slice(tensor.offset, tensor.count);
      squares_[layout_->stage] += ops::Dot(values, values);
    }
    ASSIGN_OR_RETURN(const auto sum,
                     world_->AllReduceSum(group_, {kGradientNormStream, step, 1, 0},
                                          AsBuffer(absl::MakeSpan(squares_)), options_));
    RETURN_IF_ERROR(sum->Wait());
    const double norm = std::sqrt(std::accumulate(squares_.begin(), squares_.end(), 0.0));
    if (norm > max_norm_) ops::Scale(max_norm_ / norm, g_);
    return absl::OkStatus();
  }

 private:
  double max_norm_;
  Communicator* world_;
  std::vector<int> group_;
  std::vector<double> squares_;  // by stage
  const Layout* layout_;
  Buffer g_;
  ExchangeOptions options_;
};

}  // namespace

absl::StatusOr<std::function<absl::Status(int64_t)>> MakeMeanClipper(const MeanClipping& clipping,
                                                                     const Worker& worker,
                                                                     const AlgorithmFacts& facts,
                                                                     Buffer g) {
  using Clipper = std::function<absl::Status(int64_t)>;
  if (clipping.max_norm == 0) return Clipper();
  // A simulation of time alone has no numbers, and may have another model's layout.
  if (g.place == Place::kVirtual) return Clipper([](int64_t) { return absl::OkStatus(); });
  RETURN_IF_ERROR(CheckClipping(clipping, worker, facts));
  if (clipping.stages.size() > 1) return Clipper(PipelineClipper(clipping, worker, g));
  ASSIGN_OR_RETURN(std::shared_ptr<const ops::NormClip> clip,
                   ops::NormClip::Create(*worker.layout, {0, g.count}, g.place));
  return Clipper([clip = std::move(clip), max_norm = clipping.max_norm, g](int64_t) {
    clip->Run(max_norm, g);
    return absl::OkStatus();
  });
}

}  // namespace starling
