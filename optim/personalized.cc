#include "optim/personalized.h"

#include <cstdint>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/param_groups.h"

namespace starling {
namespace {

// Some tensors of a layout, one behind the other. Each bucket that has any stays a bucket.
class PackedTensors {
 public:
  static constexpr int kAll = -1;

  PackedTensors() = default;
  PackedTensors(const Layout& whole, absl::Span<const std::string> patterns, bool matching) {
    size_t t = 0;
    for (const Range& bucket : whole.buckets) {
      const int64_t begin = layout_.size, end = bucket.offset + bucket.count;
      for (; t < whole.tensors.size() && whole.tensors[t].offset < end; ++t) {
        TensorInfo tensor = whole.tensors[t];
        if (MatchesAny(patterns, tensor.name) != matching) continue;
        const int64_t next = t + 1 < whole.tensors.size() ? whole.tensors[t + 1].offset : end;
        Add({static_cast<int>(buckets_.size()), tensor.offset, layout_.size, next - tensor.offset});
        const int64_t padded = next - std::exchange(tensor.offset, layout_.size);
        layout_.size += padded;
        layout_.tensors.push_back(std::move(tensor));
      }
      buckets_.push_back(layout_.size > begin ? static_cast<int>(layout_.buckets.size()) : -1);
      if (layout_.size > begin) layout_.buckets.push_back({begin, layout_.size - begin});
    }
  }

  const Layout& layout() const { return layout_; }

  // Returns the number that a bucket of the whole layout has here, or -1.
  int BucketOf(int bucket) const { return buckets_[bucket]; }

  void Pack(Buffer whole, Buffer packed, int bucket = kAll) const {
    for (const Stretch& one : stretches_) {
      if (bucket != kAll && one.bucket != bucket) continue;
      ops::Copy(whole.Slice(one.in_whole, one.count), packed.Slice(one.in_packed, one.count));
    }
  }

  void Unpack(Buffer packed, Buffer whole) const {
    for (const Stretch& one : stretches_) {
      ops::Copy(packed.Slice(one.in_packed, one.count), whole.Slice(one.in_whole, one.count));
    }
  }

 private:
  // Adjacent tensors of one bucket of the whole layout.
  struct Stretch {
    int bucket;
    int64_t in_whole, in_packed, count;
  };

  void Add(const Stretch& next) {
    Stretch* const last = stretches_.empty() ? nullptr : &stretches_.back();
    if (last && last->bucket == next.bucket && last->in_whole + last->count == next.in_whole) {
      last->count += next.count;
    } else {
      stretches_.push_back(next);
    }
  }

  Layout layout_;
  std::vector<int> buckets_;
  std::vector<Stretch> stretches_;
};

// The model's x is the original. It is packed anew wherever a checkpoint, the trainer or the
// forward pass may have changed it.
class Personalized final : public Algorithm {
 public:
  Personalized(std::unique_ptr<Algorithm> algorithm, std::vector<std::string> patterns,
               Optimizer* local_optimizer)
      : patterns_(std::move(patterns)),
        local_optimizer_(local_optimizer),
        algorithm_(std::move(algorithm)) {}

  AlgorithmFacts facts() const override { return algorithm_->facts(); }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    comm_ = worker.comm;
    x_ = x;
    g_ = g;
    shared_ = PackedTensors(*worker.layout, patterns_, /*matching=*/false);
    local_ = PackedTensors(*worker.layout, patterns_, /*matching=*/true);
    if (shared_.layout().size == 0 || local_.layout().size == 0) {
      return absl::InvalidArgumentError("some parameters must be local, and some shared");
    }
    RETURN_IF_ERROR(Provide(shared_.layout().size, {&shared_x_, &shared_g_, &estimate_}));
    RETURN_IF_ERROR(Provide(local_.layout().size, {&local_x_, &local_g_}));
    RETURN_IF_ERROR(local_optimizer_->Start(local_.layout(), x.type, x.place));
    Worker of_shared = worker;
    of_shared.layout = &shared_.layout();
    of_shared.gradient_at = [this, of_whole = worker.gradient_at](Buffer point, Buffer gradient) {
      RETURN_IF_ERROR(Provide(x_.count, {&whole_point_, &whole_gradient_}));
      ops::Copy(x_, whole_point_);
      shared_.Unpack(point, whole_point_);
      RETURN_IF_ERROR(of_whole(whole_point_, whole_gradient_));
      shared_.Pack(whole_gradient_, gradient);
      return absl::OkStatus();
    };
    return WithSharedX([&] { return algorithm_->Start(of_shared, shared_x_, shared_g_); });
  }

  absl::Status OnStepBegin(const StepInfo& info) override {
    return WithSharedX([&] { return algorithm_->OnStepBegin(info); });
  }

  absl::Status OnBucketReady(const StepInfo& info, int bucket) override {
    if (shared_.BucketOf(bucket) < 0) return absl::OkStatus();
    shared_.Pack(x_, shared_x_, bucket);
    shared_.Pack(g_, shared_g_, bucket);
    return algorithm_->OnBucketReady(info, shared_.BucketOf(bucket));
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    RETURN_IF_ERROR(algorithm_->OnStepEnd(info));
    shared_.Unpack(shared_x_, x_);
    if (!info.sampled) return absl::OkStatus();
    local_.Pack(x_, local_x_);
    local_.Pack(g_, local_g_);
    local_optimizer_->BeginStep();
    RETURN_IF_ERROR(local_optimizer_->Update({0, local_x_, local_g_, {}, {}, info.lr}));
    local_.Unpack(local_x_, x_);
    return absl::OkStatus();
  }

  absl::Status Quiesce() override { return algorithm_->Quiesce(); }

  absl::Status Estimate(Buffer numerator, double* weight) override {
    shared_.Pack(x_, shared_x_);
    RETURN_IF_ERROR(algorithm_->Estimate(estimate_, weight));
    ops::WeightedSum({{*weight, x_}}, numerator);
    shared_.Unpack(estimate_, numerator);
    return absl::OkStatus();
  }

  absl::Status OnNewParameters() override {
    return WithSharedX([&] { return algorithm_->OnNewParameters(); });
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    return algorithm_->VisitState(visitor);
  }

 private:
  absl::Status Provide(int64_t count, absl::Span<Buffer* const> vectors) {
    for (Buffer* const vector : vectors) {
      if (vector->count == count) continue;
      ASSIGN_OR_RETURN(*vector, comm_->Allocate(count, x_.type, x_.place));
    }
    return absl::OkStatus();
  }

  absl::Status WithSharedX(absl::FunctionRef<absl::Status()> call) {
    shared_.Pack(x_, shared_x_);
    RETURN_IF_ERROR(call());
    shared_.Unpack(shared_x_, x_);
    return absl::OkStatus();
  }

  const std::vector<std::string> patterns_;
  Optimizer* const local_optimizer_;
  Communicator* comm_ = nullptr;
  PackedTensors shared_, local_;
  Buffer x_, g_;
  Buffer shared_x_, shared_g_, estimate_, local_x_, local_g_;
  Buffer whole_point_, whole_gradient_;  // for Worker::gradient_at
  const std::unique_ptr<Algorithm> algorithm_;
};

}  // namespace

std::unique_ptr<Algorithm> Personalize(std::unique_ptr<Algorithm> algorithm,
                                       std::vector<std::string> patterns,
                                       Optimizer* local_optimizer) {
  return std::make_unique<Personalized>(std::move(algorithm), std::move(patterns), local_optimizer);
}

}  // namespace starling
