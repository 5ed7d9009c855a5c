#include "experiments/plan/timed_model.h"

#include <future>
#include <numeric>
#include <utility>

#include "absl/functional/function_ref.h"
#include "comm/colocation.h"
#include "comm/simulation.h"
#include "core/clock.h"
#include "core/status.h"
#include "models/model_wrapper.h"

namespace starling {
namespace {

class TimedModel final : public ModelWrapper {
 public:
  TimedModel(std::unique_ptr<Model> model, int passes, double share, Communicator* comm,
             TimedPasses how)
      : ModelWrapper(std::move(model)),
        passes_(passes),
        share_(share),
        comm_(comm),
        stacked_(how.stacked),
        is_movable_(stacked_ == nullptr && model_->traits().computes_on_any_thread),
        is_joint_(stacked_ != nullptr || (is_movable_ && how.back_to_back)) {}

  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer input, uint64_t stream,
                                    int pass) override {
    Clock& clock = comm_->clock();
    const int64_t step = comm_->recorder().step();
    times_ = comm_->simulation()->PassOf(comm_->rank(), step);
    if (share_ != 1 || times_.backward.size() != layout().buckets.size()) TakeShare(&times_);
    const bool first = std::exchange(step_, step) != step;
    const double due = clock.NowSeconds() + (first ? times_.stall : 0) + times_.forward / passes_;
    // Nobody needs a result of joint passes before their first bucket.
    const auto sleep = [&] {
      clock.SleepUntil(due);
      if (!is_joint_) return;
      comm_->recorder().Enter(Phase::kBackward);
      SleepUntilFirstBucket();
    };
    if (stacked_ != nullptr) {
      stacked_->Begin(batch, stream);
      sleep();
      return stacked_->Forward(batch, input, stream, pass);
    }
    absl::StatusOr<Forwarded> forwarded;
    const auto compute = [&] {
      forwarded = model_->Forward(batch, input, stream, pass);
      if (is_joint_ && forwarded.ok()) ComputeBackward(pass, {});
    };
    Overlap(compute, sleep);
    return forwarded;
  }

  absl::StatusOr<Buffer> Backward(int pass, Buffer gradient, const BucketReady& ready) override {
    Clock& clock = comm_->clock();
    const bool has_slept = is_joint_ || is_movable_;
    if (!has_slept) due_ = clock.NowSeconds();
    const auto hand_over = [&](int bucket) -> absl::Status {
      if (bucket > 0 || !has_slept) {
        due_ += times_.backward[bucket] / passes_;
        clock.SleepUntil(due_);
      }
      const double handed_over = clock.NowSeconds();
      RETURN_IF_ERROR(ready(bucket));
      due_ += clock.NowSeconds() - handed_over;  // comes on top
      return absl::OkStatus();
    };
    if (!is_movable_) return model_->Backward(pass, gradient, hand_over);
    if (!is_joint_) {
      Overlap([&] { ComputeBackward(pass, gradient); }, [this] { SleepUntilFirstBucket(); });
    }
    for (int bucket = 0; bucket < complete_; ++bucket) RETURN_IF_ERROR(hand_over(bucket));
    return backward_;
  }

  // Takes as long as the passes of a step. `next` reads and `model_` computes within that time.
  absl::StatusOr<std::unique_ptr<LeastSquares>> Layer(int64_t layer,
                                                      const NextBatch& next) override {
    Clock& clock = comm_->clock();
    const Simulation::Pass pass =
        comm_->simulation()->PassOf(comm_->rank(), comm_->recorder().step());
    const double seconds =
        std::accumulate(pass.backward.begin(), pass.backward.end(), pass.stall + pass.forward);
    const double due = clock.NowSeconds() + seconds;
    auto problem = model_->Layer(layer, next);
    clock.SleepUntil(due);
    return problem;
  }

 private:
  // Turns the times of the whole model into those of this part, whose buckets are others.
  void TakeShare(Simulation::Pass* pass) const {
    const double backward = std::accumulate(pass->backward.begin(), pass->backward.end(), 0.0);
    pass->forward *= share_;
    pass->backward.clear();
    for (const Range& bucket : layout().buckets) {
      pass->backward.push_back(backward * share_ * static_cast<double>(bucket.count) /
                               static_cast<double>(layout().size));
    }
  }

  void SleepUntilFirstBucket() {
    due_ = comm_->clock().NowSeconds() + times_.backward[0] / passes_;
    comm_->clock().SleepUntil(due_);
  }

  void ComputeBackward(int pass, Buffer gradient) {
    complete_ = 0;
    backward_ = model_->Backward(pass, gradient, [this](int) {
      ++complete_;
      return absl::OkStatus();
    });
  }

  // Calls both, and if it pays, `compute` on another thread.
  void Overlap(absl::FunctionRef<void()> compute, absl::FunctionRef<void()> sleep) {
    constexpr double kShortSeconds = 100e-6;  // a few times the cost of waking a thread
    const auto timed = [&] {
      const double begin = WallClock().NowSeconds();
      compute();
      is_short_ = WallClock().NowSeconds() - begin < kShortSeconds;
    };
    Colocation* const shared = is_movable_ && !is_short_ ? comm_->colocation() : nullptr;
    if (shared == nullptr || shared->pool()->threads() == 1) {
      is_movable_ ? timed() : compute();
      return sleep();
    }
    const std::shared_future<void> computed =
        shared->pool()->Start(std::packaged_task<void()>(timed));
    sleep();
    computed.get();
  }

  const int passes_;
  const double share_;
  Communicator* const comm_;
  StackedModel* const stacked_;
  const bool is_movable_;   // whether this class may hand passes to other threads
  const bool is_joint_;     // whether Forward makes the backward pass too
  bool is_short_ = false;   // the last pass
  int64_t step_ = -1;       // of the last pass
  Simulation::Pass times_;  // of that step
  double due_ = 0;          // when the part of the backward pass ends that is handed over next

  // What the last backward pass has returned, and how many buckets it has completed.
  absl::StatusOr<Buffer> backward_;
  int complete_ = 0;
};

}  // namespace

std::unique_ptr<Model> MakeTimedModel(std::unique_ptr<Model> model, int passes, double share,
                                      Communicator* comm, TimedPasses how) {
  return std::make_unique<TimedModel>(std::move(model), passes, share, comm, how);
}

}  // namespace starling
