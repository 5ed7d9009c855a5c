// `starling sites` writes a folder of keys and addresses for each site, `starling store` runs
// the member of etcd or the embedded store that such a folder describes, and `starling status`
// reads that store.
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "comm/live/observer.h"
#include "comm/live/relay_store.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/sites/embedded_process.h"
#include "experiments/sites/etcd/member_process.h"
#include "experiments/sites/once_stores.h"
#include "experiments/sites/site.h"
#include "experiments/sites/site_folders.h"
#include "experiments/sites/status_report.h"

namespace starling {
namespace {

struct SitesOptions {
  std::string out = "sites", store, relay;
  bool add = false;

  void AddTo(Flags* flags) {
    flags->Add("out", &out, "where to write the folders; default: sites");
    flags->Add(
        "store", &store,
        "where sites agree on their members: etcd, embedded, relay, or the path of a directory "
        "that all sites share; default: relay with --relay, else etcd if it is installed here, "
        "else embedded");
    flags->Add("relay", &relay,
               "USER@HOST of a machine that all sites reach by SSH; they then need no open port, "
               "and may have any names");
    flags->Add("add", &add, "write folders for further sites of a script, beside those in --out");
  }
};

std::string ChosenStore(const SitesOptions& options) {
  const std::string& flag = options.store;
  if (flag.empty() && !options.relay.empty()) return kRelayStore;
  if (flag.empty()) return CheckEtcdIsInstalled().ok() ? kEtcdStore : kEmbeddedStore;
  // A word without a slash may be a misspelt name, which CheckSite refuses.
  if (!absl::StrContains(flag, '/')) return flag;
  std::error_code ignored;
  return std::filesystem::absolute(UserPath(flag), ignored).lexically_normal();
}

std::string WhatTheStoreSurvives(const SiteFolder& site) {
  if (site.has_relay_store()) {
    return absl::StrCat("The store is on the relay, encrypted, in ~/",
                        RelayStoreFolder(site.network.secret),
                        ". It needs no process, and survives every site.");
  }
  if (site.store == kEtcdStore) {
    const int spare = (site.store_members - 1) / 2;
    return absl::StrCat("The store is etcd at the first ", site.store_members,
                        " sites, which must have it installed. It survives the loss of ",
                        spare == 0 ? "none" : absl::StrCat("any ", spare), " of their machines.");
  }
  return absl::StrCat(
      site.store == kEmbeddedStore
          ? absl::StrCat("The store is embedded at site 0 (", site.network.sites[0].host,
                         "). It survives that site's worker, but not its machine.")
          : absl::StrCat("The store is the directory ", site.store,
                         ", which all sites must share. It survives every site, but not its file "
                         "server."),
      "\nWhile it is down, the sites train on, but none can join and a lost one stalls the "
      "others.");
}

void PrintPortsToOpen(const SiteFolder& site) {
  if (site.has_relay()) {
    std::printf("%s: site %d, no open port; `ssh %s` must work there without a prompt\n",
                site.folder.c_str(), site.worker, site.relay.c_str());
    return;
  }
  const SiteAddress& own = site.network.sites[site.worker];
  const int ports = site.worker < site.store_members ? kAllSitePorts : kSitePorts;
  const int first_of_loop = own.port + kAllSitePorts;
  int end_of_loop = 65536;
  for (const SiteAddress& other : site.network.sites) {
    if (other.host != own.host || other.port <= own.port) continue;
    end_of_loop = std::min(end_of_loop, other.port);
  }
  const int room = end_of_loop - first_of_loop;
  std::printf("%s: site %d, TCP ports %d to %d, and for a script one per process from %d%s\n",
              site.folder.c_str(), site.worker, own.port, own.port + ports - 1, first_of_loop,
              room < 64 ? absl::StrCat(" (there is room for ", room, ")").c_str() : "");
}

absl::StatusOr<int> WriteSites(const SitesOptions& options, const Call& call) {
  if (options.add && (call.words.empty() || options.out.empty() || !options.store.empty() ||
                      !options.relay.empty())) {
    return absl::InvalidArgumentError(
        "name the new sites, and the place of the others' folders, whose store and relay they "
        "share: "
        "starling sites --out=sites --add d.example");
  }
  if (!options.add && (call.words.size() < 2 || options.out.empty())) {
    return absl::InvalidArgumentError(
        "name at least two sites as the others reach them, and a place for their folders: "
        "starling sites --out=sites a.example b.example c.example:9000");
  }
  const std::string out = UserPath(options.out);
  ASSIGN_OR_RETURN(const std::vector<SiteFolder> sites,
                   options.add
                       ? AddSiteFolders(out, call.words)
                       : WriteSiteFolders(out, call.words, ChosenStore(options), options.relay));
  for (const SiteFolder& site : sites) PrintPortsToOpen(site);
  std::printf("The folders hold secrets. Copy each to its site, and keep a backup.\n");
  if (options.add) {
    std::printf(
        "The other sites need no new file. Keep all folders in %s: the next --add counts them.\n",
        out.c_str());
    return 0;
  }
  std::printf("%s\n", WhatTheStoreSurvives(sites[0]).c_str());
  if (sites.size() == 2 && sites[0].store == kEtcdStore)
    std::printf("With two sites, min_workers cannot survive a lost machine.\n");
  return 0;
}

absl::StatusOr<SiteFolder> SiteOfFlag(const std::string& folder) {
  if (!folder.empty()) return ReadSite(UserPath(folder));
  return absl::InvalidArgumentError("--site=FOLDER is missing; `starling sites` writes it");
}

constexpr absl::Duration kTimeToAnswer = absl::Seconds(3);

struct StatusOptions {
  std::string site;
  bool json = false;

  void AddTo(Flags* flags) {
    flags->Add("site", &site, "any site's folder, from `starling sites`");
    flags->Add("json", &json, "print one JSON object");
  }
};

absl::StatusOr<int> PrintStatus(const StatusOptions& options, const Call&) {
  ASSIGN_OR_RETURN(const SiteFolder site, SiteOfFlag(options.site));
  ASSIGN_OR_RETURN(auto store, OpenStoreInUse(site));
  ASSIGN_OR_RETURN(const RunView view, RunObserver(std::move(store)).Query(kTimeToAnswer));
  std::fputs((options.json ? StatusJson(view, site) : StatusText(view, site)).c_str(), stdout);
  return view.store_error.empty() || !view.statuses.empty() ? 0 : 1;
}

absl::StatusOr<int> GiveUp(const SiteFolder& site) {
  ASSIGN_OR_RETURN(auto store, OpenStoreInUse(site));
  RunObserver observer(std::move(store));
  ASSIGN_OR_RETURN(const RunView view, observer.Query(kTimeToAnswer));
  RETURN_IF_ERROR(observer.GiveUp(view));
  std::printf(
      "The run continues from the furthest state at hand, as soon as it has min_workers sites.\n");
  return 0;
}

struct StoreOptions {
  std::string site;
  bool give_up = false;
  MemberOptions member;

  void AddTo(Flags* flags) {
    flags->Add("site", &site, "this site's folder, from `starling sites`");
    flags->Add("replace", &member.replace,
               "set this etcd member's data aside and rejoin, if they are damaged");
    flags->Add("while_needed", &member.while_needed,
               "end once no site trains, as `train` starts it");
    flags->Add("give_up", &give_up,
               "let a run that waits for absent sites resume without them, and exit");
  }
};

absl::StatusOr<int> RunStoreMember(const StoreOptions& options, const Call&) {
  ASSIGN_OR_RETURN(const SiteFolder site, SiteOfFlag(options.site));
  if (options.give_up) return GiveUp(site);
  if (site.has_relay_store()) {  // No error, because a job script may start the store of any
                                 // folder.
    std::printf("%s\n", WhatTheStoreSurvives(site).c_str());
  } else if (site.store == kEtcdStore || options.member.replace) {
    RETURN_IF_ERROR(RunMember(site, options.member));
  } else if (site.store == kEmbeddedStore) {
    RETURN_IF_ERROR(RunEmbeddedStore(site, options.member.while_needed));
  } else {
    return absl::InvalidArgumentError(absl::StrCat("the store of these sites is the directory ",
                                                   site.store, ", which needs no process"));
  }
  return 0;
}

const bool registered =
    RegisterVerb(
        {"sites", "sites [--out=DIR] [--store=KIND | --relay=USER@HOST | --add] HOST[:PORT]...",
         "write keys and addresses for training across sites", "", Verb::kAnyNumber},
        WriteSites) &&
    RegisterVerb({"status", "status SITE_DIR [--json]",
                  "show the members, waits and changes of a run across sites",
                  "the folder is --site=FOLDER"},
                 PrintStatus) &&
    RegisterVerb({"store", "store SITE_DIR [--replace] [--while_needed] [--give_up]",
                  "run a site's store as a service", "the folder is --site=FOLDER"},
                 RunStoreMember);

}  // namespace
}  // namespace starling
