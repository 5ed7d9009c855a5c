// Saves checkpoints while a run trains, and loads the one that a run goes on from.
//
// A checkpoint holds one file for each worker: its parameters, the state of its optimizer,
// algorithm and model, and how many bytes it has sent. Nothing else is needed, because batches,
// random streams, learning rates and topology rounds follow from the step and the config. A resumed
// run therefore ends in the same bits as one that was never stopped.
//
// Two counts of bytes may differ then. What an algorithm had already sent for the next step it
// sends again, and that counts twice. A worker that is away when a checkpoint is made has no file
// in it, and one that leaves right afterwards does not load its file. They need none in order to
// return, but the bytes that they had sent before are forgotten.
//
// A run that survives losses (min_workers) chooses itself how often it saves if
// checkpoint.every_steps is 0. The work that a loss costs and the time that saving takes are
// together smallest at an interval of
//
//   sqrt(2 * seconds to save * seconds between losses)
//
// (Young, "A first order approximation to the optimum checkpoint interval", 1974). One loss in
// ten minutes is assumed.
#ifndef EXPERIMENTS_TRAINING_CHECKPOINT_CHECKPOINT_H_
#define EXPERIMENTS_TRAINING_CHECKPOINT_CHECKPOINT_H_

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/backend_facts.h"
#include "comm/communicator.h"
#include "core/files/safetensors.h"
#include "core/layout.h"
#include "core/state.h"
#include "experiments/monitor/monitor.h"
#include "experiments/plan/plan.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/training/checkpoint/run_start.pb.h"
#include "experiments/training/collectives.h"
#include "experiments/training/evaluator.h"
#include "models/model.h"

namespace starling {

// Saves and loads the part of one worker. Every worker that is alive must make the same calls
// between the same two steps, while no exchange is under way.
class Checkpointer {
 public:
  using VisitState = std::function<absl::Status(StateVisitor*)>;

  // The caller keeps ownership of all pointers. `replicas` are those who have the same part of the
  // model (Evaluator). `visit` shows a visitor all state of this worker.
  // `layout` says how its parameters lie in memory.
  Checkpointer(const Plan* plan, Collectives* collectives, Collectives* replicas,
               Evaluator* evaluator, Monitor* monitor, const Layout* layout, const RunStart& start,
               VisitState visit)
      : plan_(plan),
        comm_(collectives->comm()),
        collectives_(collectives),
        replicas_(replicas),
        evaluator_(evaluator),
        monitor_(monitor),
        layout_(layout),
        start_(start),
        visit_(std::move(visit)),
        every_steps_(plan->config.checkpoint().every_steps()),
        chooses_interval_(every_steps_ == 0 && plan->config.has_min_workers() &&
                          BackendFactsOf(plan->config.backend()).fault_tolerant) {
    if (chooses_interval_) every_steps_ = kFirstInterval;
  }

  // Loads the checkpoint that the run goes on from, if there is one, and removes later checkpoints
  // from the run's own directory. A worker that was away when it was made (`was_there` is false)
  // has nothing to load. A DATA_LOSS error names a file that is damaged or does not fit. Returns an
  // error if the run could not save a checkpoint later, and warns if the disk is too full for those
  // that it will keep.
  absl::Status Restore(bool was_there);

  // Returns whether the run keeps checkpoints.
  static bool IsUsed(const Plan& plan, const RunStart& start) {
    return plan.config.checkpoint().keep() > 0 && !start.run_directory().empty();
  }
  bool IsUsed() const { return IsUsed(*plan_, start_); }

  // Returns how many steps lie between checkpoints, or 0 if none are due before the run ends.
  int64_t every_steps() const { return every_steps_; }

  // Writes a checkpoint after `step` steps, unless there is one already or the run keeps none. Once
  // it is complete, the oldest ones are removed. The checkpoint also holds the average of all
  // workers' models, which other programs can use. `model` is this worker's.
  absl::Status Save(int64_t step, Model* model);

 private:
  static constexpr int64_t kFirstInterval = 10;  // steps, until their time is known

  absl::Status Load(const CheckpointDirectory& directory, int64_t step);
  absl::Status CheckRoom();
  absl::Status ChooseInterval(int64_t step, double began);
  // Returns the checksum, or 0 if another worker writes this part of the average.
  absl::StatusOr<uint64_t> WriteAverage(const std::string& path, const Metadata& metadata,
                                        Model* model);
  absl::Status Commit(const CheckpointDirectory& directory, CheckpointManifest manifest);

  const Plan* plan_;
  Communicator* comm_;
  Collectives* collectives_;
  Collectives* replicas_;
  Evaluator* evaluator_;
  Monitor* monitor_;
  const Layout* layout_;
  const RunStart start_;
  VisitState visit_;
  int64_t saved_step_ = -1;  // step of the newest checkpoint; -1 if there is none
  int64_t every_steps_;      // how many steps lie between checkpoints; 0 if none are due
  const bool chooses_interval_;
  int64_t first_step_ = 0;  // of those that the next interval is chosen by, and when they began
  double first_seconds_ = 0;
};

// Returns what a checkpoint after `step` steps of `plan` says about itself, without the checksums
// of its files. FindResumePoint compares this with what a checkpoint really says.
CheckpointManifest ManifestOf(const Plan& plan, int64_t step);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_CHECKPOINT_CHECKPOINT_H_
