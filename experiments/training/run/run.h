// Makes one run, which trains a plan on its backend and records it in a run directory.
//
// What a process does in that job is a Participant. It connects to the others, agrees with them on
// where the run starts, trains, commits checkpoints, and ends the run. This class does so for a
// process that has all workers. experiments/launch/group_participant.h derives the processes of a
// launcher from it, and experiments/fault_tolerance those that survive failures.
#ifndef EXPERIMENTS_TRAINING_RUN_RUN_H_
#define EXPERIMENTS_TRAINING_RUN_RUN_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/backend.h"
#include "experiments/monitor/monitor.h"
#include "experiments/plan/plan.h"
#include "experiments/record/run_directory.h"
#include "experiments/record/trace_file.h"
#include "experiments/training/run/resume.h"
#include "experiments/training/run/run_files.h"
#include "experiments/training/trainer.h"

namespace starling {

struct RunOptions {
  int cores = 1;                          // how many workers compute at the same time
  bool timeline = false;                  // whether to write trace.json
  std::vector<std::string> command_line;  // what the user typed, for the run's record
  Progress* progress = nullptr;           // not owned
  std::optional<PlannedEnd> end;          // see MonitorOptions::end

  // Called before the training with the run's monitor and its directory, so that the caller can
  // stop the run. Only the lead has a directory, and other processes get null for it. After the
  // training this is called again with two nulls.
  std::function<void(Monitor*, const RunDirectory*)> watch;
};

// The directory into which a run writes, and the checkpoint that it goes on from.
struct Output {
  std::unique_ptr<RunDirectory> directory;  // null in all processes but the lead
  std::optional<ResumePoint> resume;        // absent if the run starts from the beginning
};

// Makes the backend of the plan. If a run has several processes, all of them must call this
// together. `gathering` says who takes part in backend "tcp", and is not owned.
absl::StatusOr<std::unique_ptr<Backend>> MakeBackend(const Plan& plan, int cores,
                                                     Gathering* gathering = nullptr);

class Participant {
 public:
  using Open = std::function<absl::StatusOr<Output>()>;

  // `plan` is not owned. `open` makes the output once the processes have found each other.
  Participant(const Plan* plan, Open open, RunOptions options)
      : plan_(plan), open_(std::move(open)), options_(std::move(options)) {}
  virtual ~Participant() = default;

  // Trains the plan, from the beginning or from the checkpoint that the output names. If the
  // directory holds an earlier part of the run, metrics from after that checkpoint are cut off.
  // However the run ends, the directory tells it. STATUS has the outcome in one word, and
  // summary.json has the reason. An error means that the run has failed, or that it could not be
  // recorded. Call it once.
  absl::StatusOr<RunResult> Run();

 protected:
  // Run calls these in order, Train on the thread of each worker.
  virtual absl::Status Connect();  // makes backend_
  virtual absl::Status Agree();    // makes output_, start_ and monitor_
  virtual absl::StatusOr<TrainedState> Train(Communicator* comm);
  virtual absl::Status Commit(const SavedStep& saved);
  virtual absl::StatusOr<RunResult> End(absl::Status status, RunResult result);

  // The second half of Agree, which begins the record in the output's directory, if it has one.
  absl::Status Begin(MonitorOptions monitor);

  absl::StatusOr<TrainedState> TrainFrom(const RunStart& start, Communicator* comm);

  const Plan* const plan_;
  const Open open_;
  const RunOptions options_;
  RunOrigin origin_{options_.command_line, options_.cores};

  // Each of these may use the ones above it.
  std::unique_ptr<Backend> backend_;
  Output output_;
  RunStart start_;
  std::unique_ptr<TraceFile> timeline_;
  std::unique_ptr<DigestTrailWriter> digests_;
  std::unique_ptr<LapWriter> laps_;
  std::unique_ptr<Monitor> monitor_;

 private:
  absl::Status OpenLogs(MonitorOptions* monitor);
};

// Makes a run whose workers are all in this process.
inline absl::StatusOr<RunResult> RunTraining(const Plan& plan, const Participant::Open& open,
                                             const RunOptions& options) {
  return Participant(&plan, open, options).Run();
}

// Returns where workers start that go on from `resume`, and write into `directory`.
RunStart StartOf(const Plan& plan, const std::string& directory,
                 const std::optional<ResumePoint>& resume);

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_RUN_RUN_H_
