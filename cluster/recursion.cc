#include "cluster/recursion.h"

#include <algorithm>
#include <numeric>

#include "core/quantiles.h"
#include "glog/logging.h"

namespace starling {
namespace {

using Launch = ExchangePlan::Launch;
using Needed = ExchangePlan::Needed;

constexpr int kSampledWorkers = 64;

double Sum(const std::vector<double>& values) {
  return std::accumulate(values.begin(), values.end(), 0.0);
}

class Recursion {
 public:
  Recursion(const StepWork& work, const ExchangePlan& plan, const std::vector<RoundCosts>& rounds,
            const Passes& passes)
      : work_(work),
        plan_(plan),
        rounds_(rounds),
        passes_(passes),
        workers_(passes.persistent.size()),
        buckets_(work.mb.size()),
        start_(workers_, 0.0),
        now_(workers_, 0.0),
        free_(workers_, 0.0),
        ready_(workers_, 0.0) {
    ends_.assign((plan.needed_steps_later + 1) * buckets_ * workers_, 0.0);
  }

  void Step(int64_t step) {
    const bool exchanges = plan_.launch != Launch::kNever && Exchanges(step);
    const int64_t launched = step - plan_.needed_steps_later;  // what this step waits for
    const bool waits = plan_.needed != Needed::kNever && launched >= 0 && Exchanges(launched);
    if (exchanges && plan_.launch == Launch::kStepBegin) {
      for (size_t b = 0; b < buckets_; ++b) Exchange(step, b, &start_);
    }
    const size_t drawn = passes_.steps > 0 ? step % passes_.steps * workers_ : 0;
    const double* factor = passes_.steps > 0 ? &passes_.factor[drawn] : passes_.persistent.data();
    for (size_t i = 0; i < workers_; ++i) now_[i] = start_[i] + factor[i] * work_.forward_ms;
    if (passes_.steps > 0) {
      const double* stall = &passes_.stall_ms[drawn];
      for (size_t i = 0; i < workers_; ++i) now_[i] += stall[i];
    }
    for (size_t b = 0; b < buckets_; ++b) {
      const double backward = work_.backward_ms[b];
      const double update = plan_.gradients ? 0 : work_.update_ms[b];
      if (waits && plan_.needed == Needed::kBucketReady) {
        for (size_t i = 0; i < workers_; ++i) now_[i] += factor[i] * backward;
        WaitFor(launched, b);
        for (size_t i = 0; i < workers_; ++i) now_[i] += update;
      } else {
        for (size_t i = 0; i < workers_; ++i) now_[i] += factor[i] * backward + update;
      }
      if (exchanges && plan_.launch == Launch::kBucketReady) Exchange(step, b, &now_);
    }
    if (exchanges && plan_.launch == Launch::kStepEnd) {
      // An earlier exchange ends first, since the new one takes its buffers.
      if (waits && plan_.needed == Needed::kStepEnd && launched < step && plan_.everyone) {
        for (size_t b = 0; b < buckets_; ++b) WaitFor(launched, b);
      }
      for (size_t b = 0; b < buckets_; ++b) Exchange(step, b, &now_);
    }
    if (waits && plan_.needed == Needed::kStepEnd) {
      for (size_t b = 0; b < buckets_; ++b) {
        WaitFor(launched, b);
        for (size_t i = 0; plan_.updates_by_bucket && i < workers_; ++i) {
          now_[i] += work_.update_ms[b];
        }
      }
    }
    if (plan_.gradients && !plan_.updates_by_bucket) {
      const double update = work_.total_update_ms();
      for (size_t i = 0; i < workers_; ++i) now_[i] += update;
    }
    start_.swap(now_);  // now_ then holds the old start_
  }

  double latest() const { return *std::max_element(start_.begin(), start_.end()); }
  double last_step_ms(size_t worker) const { return start_[worker] - now_[worker]; }

 private:
  // Returns how many exchanges the steps before `step` have.
  int64_t ExchangesBefore(int64_t step) const {
    return static_cast<int64_t>(static_cast<double>(step) / plan_.exchange_every);
  }
  bool Exchanges(int64_t step) const { return ExchangesBefore(step + 1) > ExchangesBefore(step); }

  double* EndsOf(int64_t step, size_t bucket) {
    const int64_t slot = step % (plan_.needed_steps_later + 1);
    return &ends_[(slot * buckets_ + bucket) * workers_];
  }

  // Starts to exchange a bucket at `*time`. If the plan does not overlap, `*time` becomes the end
  // of the first round.
  void Exchange(int64_t step, size_t bucket, std::vector<double>* time) {
    double* end = EndsOf(step, bucket);
    Round(step, 0, bucket, *time, end);
    if (!plan_.overlap) std::copy(end, end + workers_, time->begin());
  }

  // Lets all workers wait now for the bucket's exchange that was launched in `step`.
  void WaitFor(int64_t step, size_t bucket) {
    const double* end = EndsOf(step, bucket);
    for (size_t i = 0; i < workers_; ++i) now_[i] = std::max(now_[i], end[i]);
    for (int r = 1; r < plan_.rounds; ++r) Round(step, r, bucket, now_, now_.data());
  }

  // Carries out the r-th round of a bucket's exchange, which workers begin at `time`, and writes
  // when each of them has the result. `end` may be the memory of `time`.
  void Round(int64_t step, int r, size_t bucket, const std::vector<double>& time, double* end) {
    const auto& turns = work_.turns;
    const double mb =
        turns.empty() ? work_.mb[bucket] : turns[ExchangesBefore(step) % turns.size()][bucket];
    if (!turns.empty() && mb == 0) {
      for (size_t i = 0; i < workers_; ++i) end[i] = time[i];
      return;
    }
    const int64_t number = ExchangesBefore(step + 1) * plan_.rounds + r;
    const RoundCosts& round = rounds_[number % static_cast<int64_t>(rounds_.size())];
    for (size_t i = 0; i < workers_; ++i) ready_[i] = std::max(time[i], free_[i]);
    for (size_t e = 0; e + 1 < round.begin.size(); ++e) {
      double latest = 0;
      for (int m = round.begin[e]; m < round.begin[e + 1]; ++m) {
        latest = std::max(latest, ready_[round.members[m]]);
      }
      const double busy = latest + round.cost[e].BusyMs(mb);
      const double arrival = busy + round.cost[e].distance_ms;
      if (round.groups) {
        for (int m = round.begin[e]; m < round.begin[e + 1]; ++m) {
          free_[round.members[m]] = busy;
          end[round.members[m]] = arrival;
        }
      } else {
        free_[e] = busy;
        end[e] = arrival;
      }
    }
  }

  const StepWork& work_;
  const ExchangePlan& plan_;
  const std::vector<RoundCosts>& rounds_;
  const Passes& passes_;
  const size_t workers_, buckets_;
  std::vector<double> start_, now_, free_;
  std::vector<double> ready_;  // kept to reuse its memory
  std::vector<double> ends_;   // [step modulo (needed_steps_later + 1)][bucket][worker]
};

}  // namespace

Passes DrawPasses(const ComputeTimes& times, int workers, int64_t steps) {
  Passes passes;
  for (int i = 0; i < workers; ++i) passes.persistent.push_back(times.persistent(i));
  if (!times.random()) return passes;
  passes.steps = steps;
  passes.factor.resize(steps * workers);
  passes.stall_ms.resize(steps * workers);
  for (int64_t t = 0; t < steps; ++t) {
    for (int i = 0; i < workers; ++i) {
      const ComputeTimes::Pass pass = times.At(i, t);
      passes.factor[t * workers + i] = pass.factor;
      passes.stall_ms[t * workers + i] = pass.stall_ms;
    }
  }
  return passes;
}

double StepWork::compute_ms() const { return forward_ms + Sum(backward_ms); }

double StepWork::total_update_ms() const { return Sum(update_ms); }

StepTimes RunRecursion(const StepWork& work, const ExchangePlan& plan,
                       const std::vector<RoundCosts>& rounds, const Passes& passes, int64_t warmup,
                       int64_t steps) {
  const int64_t workers = static_cast<int64_t>(passes.persistent.size());
  CHECK(!rounds.empty());
  CHECK_GT(steps, 0);
  Recursion recursion(work, plan, rounds, passes);
  for (int64_t t = 0; t < warmup; ++t) recursion.Step(t);
  const double begin = recursion.latest();
  const int64_t sampled = std::min<int64_t>(workers, kSampledWorkers);
  std::vector<double> durations;
  durations.reserve(steps * sampled);
  for (int64_t t = warmup; t < warmup + steps; ++t) {
    recursion.Step(t);
    for (int64_t s = 0; s < sampled; ++s) {
      durations.push_back(recursion.last_step_ms(s * workers / sampled));
    }
  }
  StepTimes times;
  times.mean_ms = (recursion.latest() - begin) / static_cast<double>(steps);
  times.p50_ms = Percentile(durations, 0.5, PercentileRank::kLower);
  times.p99_ms = Percentile(durations, 0.99, PercentileRank::kLower);
  const double compute = work.compute_ms();
  double own = 0;  // passes of all workers
  if (passes.steps == 0) {
    own = compute * Sum(passes.persistent) * static_cast<double>(steps);
  } else {
    for (int64_t t = warmup; t < warmup + steps; ++t) {
      for (int64_t k = t % passes.steps * workers, i = 0; i < workers; ++k, ++i) {
        own += compute * passes.factor[k] + passes.stall_ms[k];
      }
    }
  }
  times.compute_ms = own / static_cast<double>(steps * workers) + work.total_update_ms();
  return times;
}

}  // namespace starling
