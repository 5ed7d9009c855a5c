// What a worker does between two steps if its members change while it trains (comm/live/members.h):
// it applies changes to its engine, gives its state to workers that join, and joins itself.
//
// A joiner takes over the parameters, and the optimizer's and algorithm's state if all workers
// share that. With a CatchUp it takes over only the algorithm's, which it can do while the others
// train.
#ifndef OPTIM_ELASTIC_WORKER_H_
#define OPTIM_ELASTIC_WORKER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/live/members.h"
#include "core/state.h"
#include "optim/engine.h"
#include "optim/worker.h"
#include "topology/topology.h"

namespace starling {

class ElasticWorker {
 public:
  // The owner of the engine and the training loop.
  class Loop {
   public:
    virtual ~Loop() = default;

    // Returns the engine, whose x is up to date and may be written. `anew` replaces it first by one
    // that starts from x.
    virtual absl::StatusOr<Engine*> GetEngine(bool anew) = 0;

    // Precedes the first write of a download.
    virtual absl::Status BeginDownload() { return absl::OkStatus(); }

    // All processes of a site call it together.
    virtual absl::StatusOr<JoinState> Describe() = 0;

    // Save and load what the engine does not hold, such as counters and a scheduler. The frozen
    // parameters are a part of their own, because a joiner can have them early.
    enum class Part { kFrozen, kWithOptimizer, kWithoutOptimizer };
    virtual absl::Status Save(Part part, StateVisitor* writer) = 0;
    virtual absl::Status Load(Part part, StateVisitor* reader) = 0;
  };

  // Nothing is owned. `topology` is null if the algorithm takes none.
  ElasticWorker(Members* members, int workers, const Topology* topology)
      : members_(members), workers_(workers), topology_(topology) {}

  // Returns the step to make, which is a later one if this worker has had to join, and nothing if
  // it takes no further part. `boundary_after` is as for Members::Next.
  absl::StatusOr<std::optional<int64_t>> BeforeStep(
      int64_t step, const std::function<int64_t(int64_t)>& boundary_after, Loop* loop);

  // The same, but returns after each change: as kChange, or as kDownload if it has joined with it.
  absl::StatusOr<StepAction> RunNextAction(int64_t step, int64_t boundary, Loop* loop);

  // Says who takes part until the next change. The caller tells the engine.
  void Assume(absl::Span<const int> workers);

  // Returns whether applying `change` would leave all state as it is.
  bool IsNeutral(const Faults::Change& change) const;

  // For Worker::on_outer_step.
  absl::Status OnOuterStep(Algorithm* algorithm);

  // Its epoch is 0 until this worker is a member.
  const Membership& membership() const { return membership_; }

 private:
  absl::Status SetMembers(const Faults::Change& change, Engine* engine);
  absl::Status SendState(const StepAction::Transfer& transfer, Engine* engine, Loop* loop);
  absl::Status Load(char kind, StateVisitor* reader, Loop* loop);

  Members* const members_;
  const int workers_;
  const Topology* const topology_;
  Membership membership_;
  std::unique_ptr<Topology> repaired_, earlier_;  // The engine may still have the second.
};

}  // namespace starling

#endif  // OPTIM_ELASTIC_WORKER_H_
