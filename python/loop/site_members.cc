#include "python/loop/site_members.h"

#include <cstdint>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "comm/live/live_members.h"
#include "comm/live/tcp_links.h"
#include "core/memory/exhaustion.h"
#include "core/memory/thread_room.h"
#include "core/status.h"
#include "experiments/plan/make_plugin.h"
#include "experiments/sites/once_stores.h"
#include "experiments/sites/site.h"

namespace starling {
namespace {

// Every change of members stores each site's note, so it has only a short mark of each detail.
constexpr size_t kMarkBytes = 3;

// A site needs at least these threads, for its agent, its collectives, its link and its store.
constexpr int kThreadsOfSite = 6;

std::string MarkOfDetail(const std::string& detail) {
  uint32_t hash = 2166136261;  // FNV-1a
  for (const unsigned char byte : detail) hash = (hash ^ byte) * 16777619;
  return {static_cast<char>(hash >> 8), static_cast<char>(hash >> 16),
          static_cast<char>((hash >> 24) ^ hash)};
}

std::set<std::string> MarksIn(const std::string& note) {
  std::set<std::string> marks;
  for (size_t i = 0; i < note.size(); i += kMarkBytes) marks.insert(note.substr(i, kMarkBytes));
  return marks;
}

// Names the first of this process's details that only one of two sites has, or returns "".
std::string DetailOfOnlyOne(const std::vector<std::string>& details, int site,
                            const std::string& note, int lead, const std::string& leads) {
  if (note.empty() || leads.empty() || note == leads) return "";
  const std::set<std::string> of_site = MarksIn(note);
  const std::set<std::string> of_lead = MarksIn(leads);
  for (const std::string& detail : details) {
    const std::string mark = MarkOfDetail(detail);
    if (of_site.count(mark) == of_lead.count(mark)) continue;
    return absl::StrCat("only site ", of_site.count(mark) > 0 ? site : lead, " has ", detail);
  }
  return "";
}

}  // namespace

absl::StatusOr<std::unique_ptr<LiveMembers>> OpenSiteMembers(const LoopPlan& plan,
                                                             SiteRequest request) {
  ASSIGN_OR_RETURN(const SiteFolder site, ReadSite(request.folder));
  const int workers = plan.config.workers();
  if (site.sites() > workers) {
    return absl::InvalidArgumentError(
        absl::StrCat("workers is ", workers, ", and ", site.folder, " lists ", site.sites(),
                     " sites; give all sites a number that leaves room for those that are added"));
  }
  ASSIGN_OR_RETURN(const auto algorithm, MakePlugin<Algorithm>(plan.config.algorithm(), {}, {}));
  const MemberSettings& settings = *plan.members;
  MembershipOptions options;
  options.name = {site.worker, request.job, request.shard};
  options.shards = request.shards;
  options.lanes = request.lanes;
  options.rules = ChangeRules::OfSites(site.sites(), settings.min_workers,
                                       plan.config.mixing().timeout_seconds());
  options.rules.interval = plan.config.mixing().every_steps();
  options.rules.catches_up = algorithm->catch_up() != nullptr;
  if (settings.grace_seconds) options.grace = absl::Seconds(*settings.grace_seconds);
  options.gossips = plan.facts.needs_topology;
  options.agreement = std::move(request.agreement);
  options.agreement["min_workers"] = absl::StrCat(settings.min_workers);
  options.agreement["workers, which with a topology is by default the number of sites"] =
      absl::StrCat(workers);
  options.agreement["run_name"] = request.run_name;
  options.run_name = request.run_name;
  options.site_name = site.NameOf(site.worker);
  options.remedies_in_use = {plan.tunes_interval, plan.has_overlap_control,
                             plan.sync_seconds.has_value()};
  if (request.shard == 0) {  // The decision reads no other's note.
    for (const std::string& detail : request.details) options.note += MarkOfDetail(detail);
  }
  options.rules.incompatibility = [details =
                                       std::move(request.details)](const auto&... sites_and_notes) {
    return DetailOfOnlyOne(details, sites_and_notes...);
  };
  options.notify = std::move(request.notify);
  options.interruption = std::move(request.interruption);
  options.wants_to_leave = std::move(request.wants_to_leave);
  options.finishes_step = true;
  // torch.distributed also needs each message to be as long as its receive buffer.
  options.splits_gossip = true;

  TcpLinkOptions link;
  link.process = site.worker * request.shards + request.shard;
  link.processes = workers * request.shards;
  link.address = site.network.sites[site.worker];
  link.address.port += kAllSitePorts + request.shard;
  link.relay = site.relay;
  if (!request.host.empty() && !site.has_relay()) link.address.host = request.host;
  link.network = site.network;
  link.network.sites.clear();
  if (settings.grace_seconds) link.heartbeat = options.grace;
  RETURN_IF_ERROR(CheckRoomForThreads(kThreadsOfSite));
  ExitCleanlyWhenOutOfMemory();  // Later threads are started where no script could catch the error.
  ASSIGN_OR_RETURN(auto links, OpenTcpLinks(link));
  ASSIGN_OR_RETURN(auto store,
                   OpenSiteStore(site, request.program, /*may_start=*/request.shard == 0));
  return MakeLiveMembers(std::move(options), std::move(store), std::move(links));
}

}  // namespace starling
