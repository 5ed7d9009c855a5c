// The result of a run: how it ended, its last evaluation, and where its time went.
#ifndef EXPERIMENTS_RECORD_RUN_RESULT_H_
#define EXPERIMENTS_RECORD_RUN_RESULT_H_

#include <cmath>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "comm/recorder.h"
#include "experiments/record/run_directory.h"

namespace starling {

// One evaluation of the average of all workers' models, and of each worker's own model.
struct Evaluation {
  double loss = 0;
  std::optional<double> accuracy;    // absent if the data have no classes
  std::optional<double> perplexity;  // exp(loss); absent if the data are no text
  std::optional<double> bleu;        // 0 to 100; absent if nothing is translated
  // The mean reciprocal rank of the targets, and the share of them that is among the first ten.
  // Absent unless edges of a graph are predicted.
  std::optional<double> mrr, hits_at_10;
  // The workers that take part, the loss of each and, if there are classes, its accuracy. If the
  // model is cut into stages, these are the replicas and no workers.
  std::vector<int> workers;
  std::vector<double> worker_loss, worker_accuracy;
  bool of_replicas = false;

  // Present if the workers' own models were not all evaluated on the whole split: each of `workers`
  // was on the same `examples`.
  struct Sample {
    int64_t examples = 0, of_examples = 0;
    int of_workers = 0;
  };
  std::optional<Sample> sample;

  // One for each `metric { ... }` of the config, in its order.
  struct UserScore {
    std::string name;
    double value = 0;
    std::vector<double> of_workers = {};  // as worker_loss
  };
  std::vector<UserScore> user_scores;

  // Whether their `value` is the mean of what the average model scores on each worker's examples,
  // weighted by the numbers of targets, because predictions on private data are not pooled.
  bool user_scores_are_means = false;

  std::optional<double> gradient_norm = {};  // with train.gradient_norm_examples

  // Returns what a target other than a loss is compared with: the accuracy or, if edges are
  // predicted, the mean reciprocal rank. NaN if there is neither.
  double score() const { return accuracy.value_or(mrr.value_or(std::nan(""))); }
};

// One evaluation of the average model on validation data, and what the run had taken by then.
struct Validation {
  int64_t step = 0;  // how many steps had been made
  double loss = 0;
  double score = 0;        // Evaluation::score
  double seconds = 0;      // since the training began, in virtual time if time was simulated
  int64_t bytes_sent = 0;  // the sum over all workers
};

// The worker that computes longest per step. Computing is everything but waiting for others.
struct SlowestWorker {
  int worker = 0;
  double compute_ms = 0;         // how long it computes per step
  double median_compute_ms = 0;  // the median of that time over all workers
  double others_wait_ms = 0;     // how much longer than it the others wait, on average per step
};

// The bytes that training has sent from one worker to another.
struct LinkBytes {
  int from = 0, to = 0;
  int64_t bytes = 0;
};

// The bytes that workers send beside the messages of their method.
struct OverheadBytes {
  int64_t measurement = 0;  // consensus distances and evaluations
  int64_t checkpoints = 0;
  int64_t control = 0;  // reports, agreements, state for returning workers, protocol headers

  int64_t total() const { return measurement + checkpoints + control; }
  void Add(const OverheadBytes& other) {
    measurement += other.measurement;
    checkpoints += other.checkpoints;
    control += other.control;
  }
};

// Where the time of steps went. All means are taken over steps and workers.
struct TimeSplit {
  double step_ms_mean = 0, step_ms_p50 = 0, step_ms_p99 = 0;  // mean, median, 99th percentile
  std::vector<float> step_ms;                                 // how long each step took
  PhaseSeconds phase_ms{};                                    // the mean of each phase
  std::vector<PhaseSeconds> worker_phase_ms;                  // the same for each worker
  double exposed_comm_ms = 0;  // how long a worker waits for others: phase_ms of kWait

  // Which share of the communication was hidden behind computing: 1 - (time spent waiting) / (time
  // in which exchanges were under way), between 0 and 1. NaN if there was no communication.
  double overlap_fraction = 0;
  SlowestWorker slowest;
  std::vector<LinkBytes> links;  // sorted by sender and receiver
};

// The result of a whole run.
struct RunResult {
  RunStatus status = RunStatus::kRunning;
  std::string message;  // why the run did not end well; else empty
  int64_t steps = 0;
  // Whether it was interrupted only to let a worker in that had been lost, and goes on at once.
  bool goes_on = false;
  // The workers whose process was lost meanwhile. Absent if the run does not survive losses.
  std::optional<std::vector<int>> lost_workers;
  double wall_seconds = 0;
  std::optional<double> sim_seconds;  // the virtual time at the end, if time was simulated
  double train_loss = 0;              // the mean over all workers and the steps of the last epoch
  double consensus_distance = 0;
  int64_t bytes_sent = 0;               // the sum over all workers
  std::vector<Validation> validations;  // all of the run, in order
  bool evaluated = false;               // whether `test` holds anything
  Evaluation test;
  uint64_t state_digest = 0;  // of the state of all workers at the end
  TimeSplit time;
  OverheadBytes overhead;  // the sums over all workers

  std::map<std::string, double> logged;  // by the method: the last record of each name
};

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_RUN_RESULT_H_
