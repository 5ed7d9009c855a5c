// Saves checkpoints while a run trains, and loads the one that a run goes on from.
//
// A checkpoint holds one file for each worker: its parameters, the state of its optimizer,
// algorithm and model, and how many bytes it has sent. Nothing else is needed, because batches,
// random streams, learning rates and topology rounds follow from the step and the config. A resumed
// run therefore ends in the same bits as one that was never stopped.
//
// Frozen weights lie beside the checkpoints, once for all of them (frozen_weights.h).
//
// A checkpoint also holds the average of the workers' models. The last one of a run all-reduces it,
// and the final evaluation uses the same average. Those on the way send no model: a worker forms
// the average from the others' files, and leaves it out if it cannot see them. If the workers
// have several disks (RunDisks), each disk gets the frozen weights and that last
// average.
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
#include <map>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/communicator.h"
#include "core/files/safetensors.h"
#include "core/layout.h"
#include "core/state.h"
#include "experiments/monitor/monitor.h"
#include "experiments/monitor/overhead_meter.h"
#include "experiments/plan/plan.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/record/checkpoints/saved_step.h"
#include "experiments/training/checkpoint/run_start.pb.h"
#include "experiments/training/collectives.h"
#include "experiments/training/measure/average_model.h"
#include "models/model.h"

namespace starling {

// Completes a checkpoint in the lead, once all its files are written.
using CommitStep = std::function<absl::Status(const SavedStep& saved)>;

// Saves and loads the part of one worker. Every worker that is alive must make the same calls
// between the same two steps, while no exchange is under way.
class Checkpointer {
 public:
  // Nothing is owned.
  struct Parts {
    const Plan* plan = nullptr;
    AverageModel* average = nullptr;
    Monitor* monitor = nullptr;
    OverheadMeter* meter = nullptr;
    Model* model = nullptr;                            // the one that is evaluated
    const Layout* layout = nullptr;                    // of the parameters that this worker trains
    std::function<absl::Status(StateVisitor*)> visit;  // shows all state of this worker
    CommitStep commit;                                 // null: in the run's directory
    std::function<void(CheckpointManifest*)> annotate = nullptr;  // adds to each manifest
  };
  Checkpointer(Parts parts, const RunStart& start);

  // Loads the checkpoint that the run goes on from, if there is one, and removes later checkpoints
  // from the run's own directory. A worker that was away when it was made (`was_there` is false)
  // has nothing to load. A DATA_LOSS error names a file that is damaged or does not fit. Returns an
  // error if the run could not save a checkpoint later, and warns if the disk is too full for those
  // that it will keep.
  absl::Status Restore(bool was_there);

  // The same for a worker that meets nobody meanwhile. It removes nothing.
  absl::Status RestoreAlone();

  // Where members change while a checkpoint is made, they learn afterwards which one is the latest,
  // and how many steps lie between two. `step` is where they are.
  void Adopt(int64_t saved_step, int64_t every_steps, int64_t step);

  // Returns whether the run keeps checkpoints.
  static bool IsUsed(const Plan& plan, const RunStart& start) {
    return plan.config.checkpoint().keep() > 0 && !start.run_directory().empty();
  }
  bool IsUsed() const { return IsUsed(*plan_, start_); }

  // Returns how many steps lie between checkpoints, or 0 if none are due before the run ends.
  int64_t every_steps() const { return every_steps_; }

  // Writes a checkpoint after `step` steps, unless there is one already or the run keeps none. Once
  // it is complete, the oldest ones are removed. The caller must release the average afterwards.
  enum class When { kOnTheWay, kAtTheEnd };
  absl::Status Save(int64_t step, When when);

 private:
  static constexpr int64_t kFirstInterval = 10;       // steps, until their time is known
  using Checksums = std::map<std::string, uint64_t>;  // by file

  absl::Status Load(int64_t step);
  absl::Status LoadOwn(bool was_there);
  absl::Status CheckRoom(bool alone);
  absl::Status ChooseInterval(int64_t step, double began);

  // Each of these returns the files for the manifest, once all workers have written their part.
  absl::StatusOr<Checksums> SaveFrozen();
  absl::StatusOr<Checksums> SaveWorkers(int64_t step, Metadata metadata, bool for_average);
  absl::StatusOr<Checksums> SaveAverage(int64_t step, const Metadata& metadata, bool from_files);

  // Tells all workers the checksums of the files that the first worker of each stage has written,
  // where 0 stands for none. They wait long enough for a disk to move `bytes`.
  absl::StatusOr<Checksums> ShareChecksums(uint64_t own, std::string (*file)(int stage, int stages),
                                           int64_t bytes);

  // Both return the checksum, or 0 if this worker writes no average.
  absl::StatusOr<uint64_t> WriteAllReduced(const std::string& path, const Metadata& metadata);
  absl::StatusOr<uint64_t> WriteFromFiles(int64_t step, const std::string& path,
                                          const Metadata& metadata);

  absl::Status AddMissingAverage(int64_t step);
  Metadata MetadataOfModel(int64_t step, const Checksums& frozen) const;
  absl::Status ReportOverhead();
  absl::Status GatherTotals(Metadata* metadata);
  absl::Status WriteRecord(const Metadata& metadata, CheckpointManifest* manifest);
  absl::Status Commit(const CheckpointManifest& manifest);

  // Whether this worker writes the files that all replicas have in common.
  bool writes_common() const { return replicas_->leads() || start_.keeps_disk(); }

  int stage() const { return plan_->PlaceOf(comm_->rank()).stage; }
  int stages() const { return static_cast<int>(plan_->replicas[0].size()); }  // that write files

  const Parts parts_;
  const Plan* const plan_;
  Collectives* const collectives_;
  Collectives* const replicas_;
  Communicator* const comm_;
  const RunStart start_;
  const CheckpointDirectory directory_;
  int64_t saved_step_ = -1;       // step of the newest checkpoint; -1 if there is none
  uint64_t frozen_checksum_ = 0;  // of this stage's file, if this worker knows that it is there
  int64_t every_steps_;           // how many steps lie between checkpoints; 0 if none are due
  const bool chooses_interval_;
  int64_t first_step_ = -1;  // of those that the next interval is chosen by, and when they began
  double first_seconds_ = 0;
};

// Returns what `worker` had sent, if the metadata of a checkpoint's record say so. They do where a
// later lead may be unable to see the worker's file.
std::optional<WorkerTotals> TotalsInRecord(const Metadata& metadata, int worker, int workers);

// Returns what a checkpoint after `step` steps of `plan` says about itself, without the checksums
// of its files. FindResumePoint compares this with what a checkpoint really says.
CheckpointManifest ManifestOf(const Plan& plan, int64_t step);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_CHECKPOINT_CHECKPOINT_H_
