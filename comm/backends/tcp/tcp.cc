// The backend "tcp". Every worker is a process, and the processes talk over ZeroMQ
// (comm/transport). `starling train` can go on without a process that is lost, because no launcher
// and no library holds the others to it.
#include <algorithm>
#include <cstdlib>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/backend.h"
#include "comm/backend_facts.h"
#include "comm/backends/tcp/introduction.h"
#include "comm/backends/tcp/tcp.pb.h"
#include "comm/processes/gathering.h"
#include "comm/processes/launch_environment.h"
#include "comm/processes/names.h"
#include "comm/processes/network.h"
#include "comm/processes/process_group.h"
#include "comm/processes/rendezvous.h"
#include "comm/transport/transport.h"
#include "core/clock.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

using built_in::TcpConfig;

// How long the processes of a run may take to find each other.
const absl::Duration kPatience = absl::Seconds(60);

// Finds the other processes if nobody else has done so.
absl::StatusOr<Gathering> GatherAll(const TcpConfig& config, int workers) {
  ASSIGN_OR_RETURN(const LaunchEnvironment launch, ReadLaunchEnvironment());
  if (launch.launcher != "torchrun" && (!launch.launcher.empty() || workers > 1)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "backend tcp cannot find the processes of its ", workers, " workers here; start `starling ",
        "train --np=", workers, " ...` or `torchrun --no-python --nproc_per_node=", workers,
        " starling ...`"));
  }
  Gathering all;
  all.patience = kPatience;
  all.network.silence =
      config.has_silence_seconds() ? absl::Seconds(config.silence_seconds()) : kDefaultSilence;
  ASSIGN_OR_RETURN(all.channel,
                   MeetAtMaster(launch, workers, std::getenv, kPatience, all.network.silence));
  return all;
}

class TcpCommunicator final : public Communicator {
 public:
  TcpCommunicator(const Backend::Context& world, TcpTransport* transport, ComputeSlots* slots,
                  ProcessGroup* group)
      : Communicator(group->worker(), world.workers, world.workers_per_node, &WallClock()),
        transport_(transport),
        slots_(slots),
        group_(group) {}

  void Abort(const absl::Status& reason) override { group_->Abort(reason); }

 private:
  absl::StatusOr<std::unique_ptr<Work>> StartExchange(absl::Span<const Send> sends,
                                                      absl::Span<const Receive> receives,
                                                      const ExchangeOptions& options) override {
    for (const Send& send : sends) {
      if (transport_->Reaches(send.to)) continue;
      return absl::InvalidArgumentError(
          absl::StrCat(ToString(send.key), " goes to worker ", send.to, ", which has no process"));
    }
    auto exchange = std::make_shared<Exchanging>(rank(), sends, receives, options);
    transport_->Post(exchange);
    return std::make_unique<TcpWork>(transport_, slots_, exchange);
  }

  TcpTransport* transport_;
  ComputeSlots* slots_;
  ProcessGroup* group_;
};

class Tcp final : public Backend {
 public:
  static absl::StatusOr<std::unique_ptr<Backend>> Create(const TcpConfig& config,
                                                         const Context& context) {
    Gathering all;
    Gathering* gathering = context.gathering;
    if (gathering == nullptr) {
      ASSIGN_OR_RETURN(all, GatherAll(config, context.workers));
      gathering = &all;
    }
    auto tcp = std::make_unique<Tcp>(context, gathering);
    RETURN_IF_ERROR(tcp->group_.Start(
        [transport = &tcp->transport_](const absl::Status& reason) { transport->Abort(reason); },
        gathering->patience));
    const absl::Status status = tcp->Introduce();
    // The other processes must not wait for this one.
    if (!status.ok()) return tcp->group_.Finish(status);
    return tcp;
  }

  Tcp(const Context& context, Gathering* gathering)
      : context_(context),
        network_(gathering->network),
        lead_host_(gathering->channel->lead_host()),
        transport_(
            gathering->workers.empty() ? gathering->channel->process()
                                       : gathering->workers[gathering->channel->process()],
            context.workers, [this](int worker) { OnLost(worker); }, network_,
            [this] { group_.TellProgress(); }),
        group_(std::move(gathering->channel), gathering->workers) {
    group_.WatchProgress([this] { transport_.mailbox()->NoteProgress(); });
  }

  ~Tcp() override { transport_.Stop(); }  // Its thread uses the group, the group's thread uses it.

  ProcessGroup* processes() override { return &group_; }

  absl::Status Run(const std::function<absl::Status(Communicator*)>& worker) override {
    ComputeSlots slots(1);
    TcpCommunicator comm(context_, &transport_, &slots, &group_);
    slots.Acquire();
    return group_.Finish(WithContext(worker(&comm), absl::StrCat("worker ", group_.worker())));
  }

 private:
  // Learns where the others listen, and says where this worker does.
  absl::Status Introduce() {
    const int process = group_.process();
    // The lead tells the word with which workers may come in, the others where they are.
    std::string own = RouteTo(lead_host_);
    if (process == 0) {
      ASSIGN_OR_RETURN(own, RandomWord());
    }
    ASSIGN_OR_RETURN(std::vector<std::string> routes, group_.AllGather(own, kPatience));
    const std::string word = routes[0];
    routes.erase(routes.begin());
    if (!network_.sites.empty()) return IntroduceSites(word);
    ASSIGN_OR_RETURN(own, transport_.Listen(HostsOf(routes)[process], word));
    ASSIGN_OR_RETURN(const std::vector<std::string> listening, group_.AllGather(own, kPatience));
    std::vector<std::string> addresses(context_.workers);
    for (int i = 0; i < group_.processes(); ++i) addresses[group_.workers()[i]] = listening[i];
    transport_.SetAddresses(std::move(addresses));
    return absl::OkStatus();
  }

  absl::Status IntroduceSites(const std::string& word) {
    const int own_port = network_.sites[group_.worker()].port + kDataPort;
    RETURN_IF_ERROR(transport_.Listen(network_.listen_host, word, own_port).status());
    std::vector<std::string> addresses(context_.workers);
    for (const int worker : group_.workers()) {
      const SiteAddress& site = network_.sites[worker];
      // A site need not be able to resolve its own public name.
      const auto host =
          NumericAddress(worker == group_.worker() ? network_.listen_host : site.host);
      if (!host.ok()) return absl::UnavailableError(host.status().message());
      addresses[worker] = absl::StrCat("tcp://", *host, ":", site.port + kDataPort);
    }
    transport_.SetAddresses(std::move(addresses));
    return group_.AllGather("", kPatience).status();  // Nobody connects before all listen.
  }

  // Both processes live, or the group would have known.
  void OnLost(int worker) {
    std::string or_closed;
    if (!network_.sites.empty()) {
      const SiteAddress& site = network_.sites[worker];
      or_closed =
          absl::StrCat(", or port ", site.port + kDataPort, " of ", site.host, " is closed");
    }
    group_.Abort(absl::UnavailableError(
        absl::StrCat("worker ", group_.worker(), " cannot reach worker ", worker,
                     " any more: the network between their machines is down", or_closed)));
  }

  Context context_;
  const Network network_;
  std::string lead_host_;
  TcpTransport transport_;
  ProcessGroup group_;
};

STARLING_REGISTER_PLUGIN(Backend, Tcp, TcpConfig,
                         PluginFacts{
                             "tcp",
                             "one process per worker over TCP; can survive worker failures"});

BackendFacts FactsOf(const TcpConfig& config) {
  BackendFacts facts;
  facts.needs_launcher = true;
  facts.fault_tolerant = true;
  facts.silence_seconds = config.silence_seconds();
  return facts;
}

[[maybe_unused]] const bool declared = DeclareBackend("tcp", FactsOf);

}  // namespace
}  // namespace starling
