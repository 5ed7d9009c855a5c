// Decides from measured times in how many bits an all-reduce sends its gradients, and whether local
// steps replace it. All processes give it the same numbers, and so decide alike.
//
// While the all-reduce is not quantized, its waits give the link's rate, and a probe confirms that.
// Quantized messages hardly wait, so from then on only probes tell how the link changes.
#ifndef CLUSTER_AUTO_CONTROLLER_H_
#define CLUSTER_AUTO_CONTROLLER_H_

#include <cstdint>
#include <limits>
#include <optional>
#include <vector>

#include "cluster/interval_choice.h"
#include "cluster/job_measurement.h"
#include "cluster/method_choice.h"
#include "cluster/wait_window.h"

namespace starling {

// What is known of a job without timing it.
struct AutoJob {
  std::vector<int> node;  // by process
  ModelSize model;
  std::optional<LocalSteps> recipe;  // A hook without the wrapper has no local steps.
  std::vector<double> bucket_bytes;  // in the order in which they are sent
  bool may_merge_buckets = true;
  bool may_quantize = true;
  int64_t run_steps = 0;
  bool allows_local_steps = false;
  bool is_in_join = false;  // Local steps cannot begin there.

  // The all-reduce that runs. It is exact if it is neither quantized nor in bfloat16.
  int bits = 0;
  bool is_bfloat16 = false;
};

// The times of small all-reduces, which the processes make apart from their steps.
struct LinkProbe {
  double latency_ms = 0;
  double ms_per_mb = 0;        // of the values
  double node_time_share = 0;  // as in JobMeasurement
  double spent_ms = 0;
  bool rules_out_local_steps = false;  // The script could not follow a change to them.
};

// Why a job stays with all-reduce although local steps would be faster.
enum class Restraint { kNone, kRuledOut, kNotAllowed, kInJoin };

// The result of one window.
struct AutoDecision {
  MethodPrediction running;
  MethodPrediction best;    // that the job may take
  bool changes = false;     // to `best`, from the next step on
  bool is_pending = false;  // A change would pay, but not yet for long enough.

  Restraint restraint = Restraint::kNone;
  MethodPrediction local_steps;  // These two are for telling a restraint's cost.
  MethodPrediction best_all_reduce;
};

// Call AddTimes after each measured step. When that returns a window's waits, call NeedsProbe,
// AddProbe if it says so, and then Decide.
class AutoController {
 public:
  explicit AutoController(int processes) : window_(processes) {}

  std::optional<Waits> AddTimes(const std::vector<StepTiming>& by_process, int64_t steps);
  bool NeedsProbe(const Waits& waits, const AutoJob& job);
  void AddProbe(const LinkProbe& probe);
  AutoDecision Decide(const Waits& waits, const AutoJob& job);

  // Whether it has seen all of the first steps.
  bool has_chosen() const { return !window_.is_first(); }

  // Whether local steps are to begin once join() has ended.
  bool has_postponed_local_steps() const { return has_postponed_local_steps_; }

 private:
  static constexpr double kUnknown = std::numeric_limits<double>::infinity();

  // The predictions for the running method and the chosen one, which may be the same.
  struct Verdict {
    MethodPrediction running;
    MethodPrediction chosen;
    MethodPrediction all_reduce;  // the choice if there were no local steps
    bool is_wider = false;        // That one sends more than the running one.

    bool Stays() const { return chosen.method == running.method; }
    Verdict WithoutLocalSteps() const { return {running, all_reduce, all_reduce, is_wider}; }
  };

  JobMeasurement Measure(const Waits& waits, const AutoJob& job);
  double MsPerMb(const JobMeasurement& times, const Waits& waits, const AutoJob& job);
  Verdict Judge(const Waits& waits, const AutoJob& job);
  bool IsLinkSlow(const Waits& waits, const AutoJob& job) const;
  Restraint RestraintOf(const Waits& waits, const AutoJob& job) const;
  std::optional<Verdict> DueChange(Verdict verdict, const Waits& waits, const AutoJob& job) const;
  std::optional<Verdict> LastingChange(Verdict due, const Waits& waits);
  void ForgetSlowWindows();

  WaitWindow window_;
  std::optional<LinkProbe> probe_;
  double ms_since_probe_ = 0;
  double usual_wait_ms_ = kUnknown;  // at that probe, or just after a change since
  bool is_provisional_ = false;      // The running bits were chosen in the very first, slow steps.
  bool has_postponed_local_steps_ = false;

  // The consecutive windows in which another method would have paid.
  int slow_windows_ = 0;
  double slow_ms_ = 0;

  // These can be measured only before gradients are quantized.
  std::vector<double> bucket_bytes_;
  double overlap_share_ = 0;
  double exact_work_ms_ = 0;
  double rate_over_probe_ = 1;

  // It outlasts a return to more bits, which the estimate alone would undo again and again.
  double quantized_excess_ms_ = 0;
};

}  // namespace starling

#endif  // CLUSTER_AUTO_CONTROLLER_H_
