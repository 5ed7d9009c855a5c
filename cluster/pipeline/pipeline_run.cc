#include "cluster/pipeline/pipeline_run.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <tuple>
#include <utility>

#include "cluster/compute_times.h"
#include "cluster/network/channels.h"
#include "cluster/network/fair_network.h"
#include "cluster/network/jobs.h"
#include "cluster/network/slow_start.h"
#include "glog/logging.h"

namespace starling {
namespace {

// Writes for each worker what it does in a step, and carries that out.
class RunPlayer {
 public:
  RunPlayer(const PipelineRun& run, const Replicas& replicas, const ClusterSpec& cluster)
      : run_(run),
        plan_(run.exchange),
        replicas_(replicas),
        cluster_(cluster),
        count_(static_cast<int>(replicas.size() * run.stages.size())),
        noise_(cluster, count_, run.seed),
        network_(cluster, count_),
        channels_(kMixing, Channels(count_, &network_, SlowStart(cluster))),
        actors_(count_) {
    channels_.emplace_back(count_, &network_);
    for (int r = 0; r < static_cast<int>(replicas.size()); ++r) {
      for (int s = 0; s < static_cast<int>(run.stages.size()); ++s) {
        Actor& actor = actors_[replicas[r][s]];
        actor.rank = replicas[r][s];
        actor.replica = r;
        actor.stage = s;
      }
    }
    played_.resize(run.steps + 1);
  }

  std::vector<double> Play() {
    for (Actor& actor : actors_) Advance(&actor);
    network_.Run();
    for (const Actor& actor : actors_) {
      CHECK(actor.actions.empty()) << "worker " << actor.rank << " waits in step " << actor.step;
    }
    return played_;
  }

 private:
  using Launch = ExchangePlan::Launch;
  using Needed = ExchangePlan::Needed;

  // The first three have a channel each, and the others use that of kMixing.
  enum Kind : uint8_t { kActivations, kGradients, kMixing, kTied, kNorm };
  using Key = std::tuple<Kind, int64_t, int>;  // with a number that counts up, and a part

  struct Actor;
  struct Pending {
    int transfers = 0;
    Actor* waiter = nullptr;
  };
  using Handle = std::shared_ptr<Pending>;

  // One of three things: to compute, to begin transfers, or to wait for them.
  struct Action {
    double ms = 0;
    std::function<void()> begin;
    Handle awaited;
  };
  // The messages from a neighbouring stage.
  struct Inbox {
    int64_t taken = 0;
    std::deque<Handle> asked;
  };
  struct Flight {
    int64_t mixing = 0;
    int64_t due = 0;              // the step that waits for it
    std::vector<Handle> buckets;  // null before the launch and after the wait
  };
  struct Actor {
    int rank = 0, replica = 0, stage = 0;
    int64_t step = 0;  // the next to be written
    std::deque<Action> actions;
    std::vector<HalfPass> passes;  // up to the next flush
    size_t next_pass = 0;
    Inbox inbox[2];        // by Kind
    int64_t sent[2] = {};  // likewise
    std::deque<Flight> flights;
  };
  // A transfer begins when all its workers are ready.
  struct Rendezvous {
    std::vector<Handle> ready;
    int64_t set = 0;
  };

  void Advance(Actor* actor) {
    for (;;) {
      if (actor->actions.empty()) {
        played_[actor->step] = 1e3 * network_.now();
        if (actor->step == run_.steps) return;
        WriteStep(actor);
        ++actor->step;
        continue;
      }
      if (const Handle& awaited = actor->actions.front().awaited;
          awaited != nullptr && awaited->transfers > 0) {
        awaited->waiter = actor;
        return;
      }
      const Action action = std::move(actor->actions.front());
      actor->actions.pop_front();
      if (action.begin) action.begin();
      if (action.ms > 0) return network_.Later(action.ms / 1e3, [this, actor] { Advance(actor); });
    }
  }

  // `to` is the receiver of a message from workers[0], or -1 for a sum over `workers`.
  void Meet(const Key& key, const std::vector<int>& workers, int to, double mb, int64_t set,
            const Handle& handle) {
    const auto found = meetings_.try_emplace({key, workers[0], to}).first;
    Rendezvous& meeting = found->second;
    meeting.ready.push_back(handle);
    meeting.set = std::max(meeting.set, set);
    if (meeting.ready.size() < (to < 0 ? workers.size() : 2)) return;
    const int per_node = cluster_.workers_per_node();
    Transfer transfer{workers, meeting.set,
                      to < 0 ? SumJob(cluster_, per_node, workers, 1e6 * mb)
                             : MessageJob(cluster_, per_node, workers[0], to, 1e6 * mb)};
    transfer.job.done = [this, ready = std::move(meeting.ready)] {
      for (const Handle& pending : ready) {
        if (--pending->transfers == 0 && pending->waiter != nullptr) Advance(pending->waiter);
      }
    };
    meetings_.erase(found);
    channels_[std::min(std::get<Kind>(key), kMixing)].Add(std::move(transfer));
  }

  static void Compute(Actor* actor, double ms) {
    if (ms > 0) actor->actions.push_back({ms, nullptr, nullptr});
  }
  static void Await(Actor* actor, Handle handle) {
    actor->actions.push_back({0, nullptr, std::move(handle)});
  }

  Handle Messages(Actor* actor, const Key& key, std::vector<int> to, std::vector<int> from,
                  double mb) {
    auto handle = std::make_shared<Pending>(Pending{static_cast<int>(to.size() + from.size())});
    actor->actions.emplace_back().begin = [this, key, mb, handle, own = actor->rank,
                                           to = std::move(to), from = std::move(from)] {
      const int64_t set = ++sets_;
      for (const int peer : to) Meet(key, {own}, peer, mb, set, handle);
      for (const int peer : from) Meet(key, {peer}, own, mb, /*set=*/0, handle);
    };
    return handle;
  }

  Handle Sum(Actor* actor, const Key& key, std::vector<int> group, double mb) {
    auto handle = std::make_shared<Pending>(Pending{1});
    std::sort(group.begin(), group.end());
    actor->actions.emplace_back().begin = [this, key, mb, handle, group = std::move(group)] {
      Meet(key, group, /*to=*/-1, mb, ++sets_, handle);
    };
    return handle;
  }

  void HandOn(Actor* actor, Kind kind) {
    const int to = actor->stage + (kind == kActivations ? 1 : -1);
    if (to < 0 || to == run_.work.stages) return;
    Messages(actor, {kind, actor->sent[kind]++, 0}, {replicas_[actor->replica][to]}, {},
             PartMb(actor->stage, to));
  }

  // Like the trainer, a stage asks for four messages at a time, but for none beyond a flush.
  void Take(Actor* actor, Kind kind) {
    constexpr size_t kAtATime = 4;
    const int from = actor->stage + (kind == kActivations ? -1 : 1);
    if (from < 0 || from == run_.work.stages) return;
    Inbox& inbox = actor->inbox[kind];
    const int64_t window = int64_t{run_.work.steps} * run_.work.parts;
    const int64_t end = std::min((inbox.taken / window + 1) * window, run_.steps * run_.work.parts);
    const auto ask = [&] {
      for (auto number = inbox.taken + static_cast<int64_t>(inbox.asked.size());
           inbox.asked.size() < kAtATime && number < end; ++number) {
        inbox.asked.push_back(Messages(actor, {kind, number, 0}, {},
                                       {replicas_[actor->replica][from]},
                                       PartMb(actor->stage, from)));
      }
    };
    ask();
    Await(actor, inbox.asked.front());
    inbox.asked.pop_front();
    ++inbox.taken;
    ask();
  }

  double PartMb(int stage, int neighbour) const {
    return run_.stages[std::min(stage, neighbour)].activation_mb / run_.work.parts;
  }

  // Begins one round of a bucket's exchange among the workers of a stage. Returns null if it is
  // not the bucket's turn.
  Handle Round(Actor* actor, int64_t round, int bucket) {
    const Key key{kMixing, round, bucket};
    const StageWork& stage = run_.stages[actor->stage];
    double mb = stage.buckets[bucket].message_mb;
    if (!stage.turns.empty()) {
      mb = stage.turns[round / plan_.rounds % stage.turns.size()][bucket];
      if (mb == 0) return nullptr;
    }
    std::vector<int> to, from;
    const auto add = [&](int replica, std::vector<int>* peers) {
      if (replica != actor->replica) peers->push_back(replicas_[replica][actor->stage]);
    };
    bool is_group = true;
    if (run_.rounds.empty()) {
      for (int r = 0; r < static_cast<int>(replicas_.size()); ++r) add(r, &to);
      from = to;
    } else {
      const MixingRound& mixing = run_.rounds[round % run_.rounds.size()];
      is_group = !mixing.groups().empty();
      for (const Edge& edge : mixing.out(actor->replica)) add(edge.to, &to);
      for (const Edge& edge : mixing.in(actor->replica)) add(edge.from, &from);
    }
    if (!is_group || plan_.groups_as_edges || to.empty()) {
      return Messages(actor, key, std::move(to), std::move(from), mb);
    }
    to.push_back(actor->rank);
    return Sum(actor, key, std::move(to), mb);
  }

  // These two do nothing without a flight.
  void Start(Actor* actor, Flight* flight, int bucket) {
    if (flight == nullptr) return;
    flight->buckets[bucket] = Round(actor, flight->mixing * plan_.rounds, bucket);
    if (!plan_.overlap) Await(actor, flight->buckets[bucket]);
  }
  void Finish(Actor* actor, Flight* flight, int bucket) {
    if (flight == nullptr || flight->buckets[bucket] == nullptr) return;
    Await(actor, std::exchange(flight->buckets[bucket], nullptr));
    for (int round = 1; round < plan_.rounds; ++round) {
      Await(actor, Round(actor, flight->mixing * plan_.rounds + round, bucket));
    }
  }

  int64_t MixingsBefore(int64_t step) const {
    const double shift = run_.mixes_first ? plan_.exchange_every - 1 : 0;
    return static_cast<int64_t>((static_cast<double>(step) + shift) / plan_.exchange_every);
  }

  // What a bucket's update mixes was sent one step earlier.
  int Lead() const {
    return plan_.needed == Needed::kBucketReady && plan_.needed_steps_later > 0 ? 1 : 0;
  }

  // Returns a new flight for the mixing in `step`, or null if that does not mix.
  Flight* FlightFor(Actor* actor, int64_t step) const {
    if (plan_.launch == Launch::kNever || plan_.needed == Needed::kNever || step >= run_.steps ||
        MixingsBefore(step + 1) == MixingsBefore(step)) {
      return nullptr;
    }
    return &actor->flights.emplace_back(
        Flight{MixingsBefore(step), step - Lead() + plan_.needed_steps_later,
               std::vector<Handle>(run_.stages[actor->stage].buckets.size())});
  }

  // Writes the half passes up to the last backward pass of the step, in which `complete` is called
  // for each bucket.
  void WritePasses(Actor* actor, const std::function<void(int)>& complete) {
    const StageWork& stage = run_.stages[actor->stage];
    if (actor->next_pass == actor->passes.size()) {
      PipelineWork work = run_.work;
      work.steps = static_cast<int>(std::min<int64_t>(work.steps, run_.steps - actor->step));
      actor->passes = HalfPasses(work, actor->stage);
      actor->next_pass = 0;
    }
    ComputeTimes::Pass noise = noise_.At(actor->rank, actor->step);
    const double factor = noise.factor / run_.work.parts;
    double backward_ms = 0;
    for (const StageWork::Bucket& bucket : stage.buckets) backward_ms += bucket.backward_ms;
    for (;;) {
      const HalfPass& half = actor->passes[actor->next_pass++];
      const Kind kind = half.forward ? kActivations : kGradients;
      Take(actor, kind);
      if (!half.forward && half.part == run_.work.parts - 1) break;
      Compute(actor, half.forward ? std::exchange(noise.stall_ms, 0) + factor * stage.forward_ms
                                  : factor * backward_ms);
      HandOn(actor, kind);
    }
    for (size_t b = 0; b < stage.buckets.size(); ++b) {
      Compute(actor, factor * stage.buckets[b].backward_ms);
      complete(static_cast<int>(b));
    }
    HandOn(actor, kGradients);
  }

  void SumTiedTensors(Actor* actor) {
    std::vector<Handle> sums;
    for (const StageWork::Tied& tied : run_.stages[actor->stage].tied) {
      std::vector<int> group;
      group.reserve(tied.stages.size());
      for (const int stage : tied.stages) group.push_back(replicas_[actor->replica][stage]);
      sums.push_back(Sum(actor, {kTied, actor->step, tied.number}, std::move(group), tied.mb));
    }
    for (Handle& sum : sums) Await(actor, std::move(sum));
  }

  void SumNorms(Actor* actor) {
    constexpr double kMb = sizeof(double) / 1e6;
    Await(actor, Sum(actor, {kNorm, actor->step, 0}, replicas_[actor->replica], kMb));
  }

  void WriteStep(Actor* actor) {
    const std::vector<StageWork::Bucket>& buckets = run_.stages[actor->stage].buckets;
    const auto each_bucket = [&](const auto& write) {
      for (int b = 0; b < static_cast<int>(buckets.size()); ++b) write(b);
    };
    if (actor->step == 0 && Lead() > 0) {
      Flight* const first = FlightFor(actor, 0);
      each_bucket([&](int b) { Start(actor, first, b); });
    }
    Flight* const launched = FlightFor(actor, actor->step + Lead());
    const bool is_due = !actor->flights.empty() && actor->flights.front().due == actor->step;
    Flight* const due = is_due ? &actor->flights.front() : nullptr;
    if (plan_.launch == Launch::kStepBegin) each_bucket([&](int b) { Start(actor, launched, b); });

    const auto hand_over = [&](int b) {
      if (plan_.needed == Needed::kBucketReady) Finish(actor, due, b);
      if (!plan_.gradients) Compute(actor, buckets[b].update_ms);
      if (plan_.launch == Launch::kBucketReady) Start(actor, launched, b);
    };
    const bool clips = run_.clipping == PipelineRun::Clipping::kOwnGradient;
    WritePasses(actor, [&](int b) {
      if (!clips && !buckets[b].is_tied) hand_over(b);
    });
    SumTiedTensors(actor);
    if (clips) SumNorms(actor);
    each_bucket([&](int b) {
      if (clips || buckets[b].is_tied) hand_over(b);
    });

    if (plan_.launch == Launch::kStepEnd) {
      each_bucket([&](int b) { Finish(actor, due, b); });
      each_bucket([&](int b) { Start(actor, launched, b); });
    }
    if (run_.clipping == PipelineRun::Clipping::kMeanGradient) {
      each_bucket([&](int b) { Finish(actor, due, b); });
      SumNorms(actor);
    }
    each_bucket([&](int b) {
      Finish(actor, due, b);
      if (plan_.gradients) Compute(actor, buckets[b].update_ms);
    });
    if (is_due) actor->flights.pop_front();
  }

  const PipelineRun& run_;
  const ExchangePlan& plan_;
  const Replicas& replicas_;
  const ClusterSpec& cluster_;
  const int count_;  // of workers
  const ComputeTimes noise_;
  FairNetwork network_;
  std::vector<Channels> channels_;
  std::vector<Actor> actors_;                                 // by rank
  std::map<std::tuple<Key, int, int>, Rendezvous> meetings_;  // with sender and receiver
  int64_t sets_ = 0;
  std::vector<double> played_;  // ms, by the number of steps
};

}  // namespace

std::vector<double> PlayRun(const PipelineRun& run, const Replicas& replicas,
                            const ClusterSpec& cluster) {
  return RunPlayer(run, replicas, cluster).Play();
}

}  // namespace starling
