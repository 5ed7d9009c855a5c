// Summarizes how long the steps of an all-reduce wait, in windows of several steps.
#ifndef CLUSTER_WAIT_WINDOW_H_
#define CLUSTER_WAIT_WINDOW_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace starling {

// One process's times of one step.
struct StepTiming {
  int64_t number = 0;     // from 1 on, and 0 if there is no step to report
  double period_ms = 0;   // since the step before
  double wait_ms = 0;     // for the other processes and the link
  double overlap_ms = 0;  // between the first bucket and the last
  double reductions = 0;  // how often the whole model's gradients were averaged

  // A worker that trains alone would not need these parts of the period either.
  double work_ms = 0;      // to convert and to send the buckets
  double overhead_ms = 0;  // an optimizer's own exchanges, and on a CPU the rest of our code
  double reducer_ms = 0;   // DDP's copies into and out of the buckets, on a CPU
};

enum class WindowKind {
  kEarly,  // the first steps so far
  kFirst,  // all of the first steps
  kLater,
};

// The typical step of a window.
struct Waits {
  WindowKind kind = WindowKind::kEarly;
  double compute_ms = 0;  // of the slowest process, including the next two
  double work_ms = 0;
  double reducer_ms = 0;
  std::vector<double> alone_ms;  // by process
  double wait_ms = 0;
  double overlap_ms = 0;
  double reductions = 0;
  double window_ms = 0;

  // Returns the wait over the whole step.
  double share() const { return wait_ms / (compute_ms + wait_ms); }
};

// Takes each step's shortest wait, because the longer ones include a wait for a slower process.
class WaitWindow {
 public:
  explicit WaitWindow(int processes) : alone_ms_(processes) {}

  // Adds a sample that stands for `steps` steps, and returns the summary of a window that it ends.
  // Processes may report a step in different calls, since a GPU finishes it late.
  std::optional<Waits> Add(const std::vector<StepTiming>& by_process, int64_t steps);

  // Drops the samples of the open window. The first steps begin again unless they are complete.
  void Restart();

  bool is_first() const { return is_first_; }
  double run_ms() const { return run_ms_; }

 private:
  void AddStep(const std::map<int, StepTiming>& by_process, int64_t steps);
  std::optional<Waits> EndFirstWindow();
  std::optional<Waits> EndLaterWindow();
  double Typical(double StepTiming::*part) const;
  Waits Summarize(WindowKind kind, double wait_ms) const;
  void BeginWindow();

  std::map<int64_t, std::map<int, StepTiming>> incomplete_;  // by step and process
  std::vector<StepTiming> window_;
  std::vector<std::vector<double>> alone_ms_;  // by process and step
  double window_ms_ = 0;
  double run_ms_ = 0;
  bool is_first_ = true;
};

}  // namespace starling

#endif  // CLUSTER_WAIT_WINDOW_H_
