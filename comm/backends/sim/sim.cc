// The backend "sim". Every worker is an actor of a simulation in virtual time.
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cluster/cluster.h"
#include "cluster/simulation_facts.h"
#include "comm/backend.h"
#include "comm/backends/sim/computing.h"
#include "comm/backends/sim/engine.h"
#include "comm/backends/sim/facts.h"
#include "comm/backends/sim/network.h"
#include "comm/backends/sim/sim.pb.h"
#include "comm/backends/sim/sums.h"
#include "comm/backends/sim/transfers.h"
#include "comm/backends/sim/world.h"
#include "comm/colocation.h"
#include "comm/first_cause.h"
#include "core/registry.h"
#include "core/status.h"
#include "glog/logging.h"

namespace starling {
namespace {

class SimWork final : public Work {
 public:
  SimWork(World* world, std::shared_ptr<Begun> begun) : world_(world), begun_(std::move(begun)) {}
  ~SimWork() override { world_->Cancel(begun_); }

  bool Done() override { return world_->Done(*begun_); }
  absl::Status Wait() override { return world_->Wait(begun_.get()); }
  absl::Span<const Arrival> arrivals() const override { return begun_->arrivals; }
  std::string Missing() const override { return world_->Missing(*begun_); }

 private:
  World* world_;
  std::shared_ptr<Begun> begun_;
};

class SimCommunicator final : public Communicator {
 public:
  SimCommunicator(int rank, const Backend::Context& context, World* world, Simulation* simulation,
                  Colocation* colocation, Clock* clock)
      : Communicator(rank, context.workers, context.workers_per_node, clock,
                     simulation->time_only() ? Place::kVirtual : Place::kHost),
        world_(world),
        simulation_(simulation),
        colocation_(colocation) {}

  void Abort(const absl::Status& reason) override { world_->Abort(reason); }

  Simulation* simulation() override { return simulation_; }
  Colocation* colocation() override { return colocation_; }

  absl::StatusOr<std::unique_ptr<Work>> AllReduceSum(absl::Span<const int> group, MessageKey key,
                                                     Buffer values,
                                                     const ExchangeOptions& options) override {
    ExchangeOptions silent = options;  // AllReduceSum does not call `completed`.
    silent.completed = nullptr;
    return Recorded(SendsOf(group, key, values), {}, silent, [&](const ExchangeOptions& recorded) {
      auto sum = Begin({}, {}, recorded);
      sum->group.assign(group.begin(), group.end());
      sum->key = key;
      sum->values = values;
      world_->PostSum(sum);
      return std::make_unique<SimWork>(world_, std::move(sum));
    });
  }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    auto exchange = Begin(sends, receives, options);
    world_->Post(exchange);
    return std::make_unique<SimWork>(world_, std::move(exchange));
  }

  std::shared_ptr<Begun> Begin(absl::Span<const Send> sends, absl::Span<const Receive> receives,
                               const ExchangeOptions& options) {
    return std::make_shared<Begun>(rank(), sends, receives, options, clock().NowSeconds(),
                                   recorder().step());
  }

  // Returns the messages of a sum. The same sum comes in every step, so the last ones are kept.
  absl::Span<const Send> SendsOf(absl::Span<const int> group, MessageKey key,
                                 const Buffer& values) {
    Repeated& repeated = repeated_[key.bucket];
    if (repeated.group != group || repeated.count != values.count || repeated.type != values.type) {
      repeated = {{group.begin(), group.end()}, values.count, values.type, {}};
      repeated.sends = SendsOfSum(rank(), group, workers_per_node(), key, values);
    }
    // The recorder reads only the first key.
    if (!repeated.sends.empty()) repeated.sends[0].key = key;
    return repeated.sends;
  }

  struct Repeated {
    std::vector<int> group;
    int64_t count = 0;
    DType type = DType::kF32;
    std::vector<Send> sends;
  };

  World* world_;
  Simulation* simulation_;
  Colocation* colocation_;
  std::unordered_map<int32_t, Repeated> repeated_;  // by bucket
};

class Sim final : public Backend {
 public:
  static absl::StatusOr<std::unique_ptr<Backend>> Create(const SimConfig& config,
                                                         const Context& context) {
    const auto facts = FactsOfSim(config);
    absl::Status status = facts.status();
    if (facts.ok()) {
      status = CheckPlaces(facts->cluster, context.workers, context.workers_per_node);
    }
    if (!status.ok()) return WithContext(status, "backend \"sim\"");
    return std::make_unique<Sim>(*facts, context);
  }

  Sim(const SimulationFacts& facts, const Context& context)
      : cluster_(facts.cluster), context_(context), computing_(facts, context) {}

  absl::Status Run(const std::function<absl::Status(Communicator*)>& worker) override {
    SimEngine engine(computing_.time_only() ? SimEngine::Stacks::kRaw
                                            : SimEngine::Stacks::kThreads);
    VirtualClock clock;
    SimNetwork network(cluster_, context_.workers, context_.workers_per_node);
    const Transfers transfers(&cluster_, &context_.faults, context_.workers_per_node);
    World world(context_.workers, context_.workers_per_node, &transfers, &network, &clock,
                computing_.bytes_per_byte());
    Colocation colocation(context_.cores);
    absl::Status result;
    int ended = 0;
    const auto body = [&](int rank) {
      SimCommunicator comm(rank, context_, &world, &computing_, &colocation, &clock);
      absl::Status status = worker(&comm);
      ++ended;
      if (status.ok()) return;
      status = WithContext(status, absl::StrCat("worker ", rank));
      result = FirstCause(result, status);
      world.Abort(status);
    };
    for (int rank = 0; rank < context_.workers; ++rank) {
      engine.Spawn(absl::StrCat("worker", rank), network.home(rank), [&body, rank] { body(rank); });
    }
    engine.Run();
    // SimGrid kills actors that wait for each other.
    if (ended < context_.workers && result.ok()) {
      return absl::InternalError(absl::StrCat("backend \"sim\": ", context_.workers - ended, " of ",
                                              context_.workers,
                                              " workers wait for what will never come"));
    }
    return result;
  }

 private:
  ClusterSpec cluster_;
  Context context_;
  Computing computing_;
};

STARLING_REGISTER_PLUGIN(
    Backend, Sim, SimConfig,
    PluginFacts{"sim", "a simulated cluster in virtual time, with real training or timing only"});

}  // namespace
}  // namespace starling
