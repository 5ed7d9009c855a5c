#include "experiments/fault_tolerance/deployment.h"

#include <cstdio>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/live/directory_store.h"
#include "comm/live/rules.h"
#include "comm/processes/meeting_place.h"
#include "comm/processes/names.h"
#include "core/status.h"
#include "experiments/fault_tolerance/worker_supervisor.h"
#include "experiments/launch/launch.h"
#include "experiments/record/era_log.h"
#include "experiments/sites/etcd/founding.h"
#include "experiments/sites/once_stores.h"
#include "experiments/training/history/elastic_trainer.h"
#include "experiments/training/run/resume.h"
#include "experiments/training/run/run_files.h"

namespace starling {
namespace {

// The deployment in which all workers share the run directory, which also holds the store.
class SharedDeployment final : public Deployment {
 public:
  bool has_own_disk() const override { return false; }
  bool has_own_user() const override { return false; }
  std::string RunName(const Plan&, const std::string&) const override { return ""; }
  absl::StatusOr<Network> FixedNetwork(const Plan&) const override {
    return Network{kDefaultSilence};
  }

  bool SurvivesFailures(const Plan& plan, const RunPlace&) const override {
    return plan.config.has_min_workers();
  }

  void SayThatStartWaits(const std::string& directory) const override {
    if (!IsLead()) return;
    std::fprintf(stderr, "waiting for other workers; all must see the same directory %s\n",
                 directory.c_str());
  }

  absl::StatusOr<int> Supervise(const std::string& directory,
                                const std::vector<std::string>& command) const override {
    return SuperviseWorker(Launch()->rank, directory, command);
  }

  absl::StatusOr<Access> Open(const Plan& plan, const std::string& directory) const override {
    const std::string folder = WorkersDirectory(directory);
    Access access;
    ASSIGN_OR_RETURN(access.link.network.secret, ReadOrMakeSecret(folder, Launch()->rank));
    ASSIGN_OR_RETURN(access.store, OpenDirectoryStore(folder + "/store"));
    access.link.encrypts = false;
    // On a single machine nobody else needs to reach them.
    const bool is_local = Launch()->local_size == plan.config.workers();
    access.link.address.host = is_local ? "127.0.0.1" : absl::StrJoin(OwnAddresses(), ",");
    if (is_local) access.network.listen_host = "127.0.0.1";
    return access;
  }

  absl::Status NoteAdmission(const Plan&, const std::string&) const override { return {}; }

  std::optional<CheckpointManifest> OwnPart(CheckpointManifest all) const override { return all; }

  absl::StatusOr<std::unique_ptr<RunDirectory>> TakeRecord(
      const std::string& directory) const override {
    RunDirectory::TakeLock(directory);
    return RunDirectory::Open(directory);
  }

  absl::StatusOr<bool> HasEnded(const Plan& plan, const RunPlace& place, const RunEnd&,
                                int64_t) const override {
    return IsFinished(place.directory, plan);
  }

  absl::Status NoteMissedEnd(const Plan&, const std::string&, const RunEnd&,
                             const absl::Status&) const override {
    return absl::OkStatus();  // The workers that finished have recorded it.
  }
};

std::string RunNameOf(const std::string& run_directory) {
  const std::filesystem::path path = std::filesystem::absolute(run_directory).lexically_normal();
  return (path.has_filename() ? path : path.parent_path()).filename().string();
}

// Returns the worker's lock and the folders above it, innermost first, as far as they are missing.
std::vector<std::filesystem::path> MissingForLock(const std::string& run_directory, int worker) {
  std::vector<std::filesystem::path> missing;
  std::error_code error;
  for (std::filesystem::path path = WorkerLockFile(run_directory, worker);
       path.has_relative_path() && !std::filesystem::exists(path, error);
       path = path.parent_path()) {
    missing.push_back(path);
  }
  return missing;
}

// A fixed group ends with its first broken connection, and judges silence by the kernel's counters.
absl::Status RefusalOfRelay(const Plan& plan) {
  const std::string obstacle = ObstacleToLiveMembers(plan);
  return absl::InvalidArgumentError(absl::StrCat(
      "a run through a relay must be able to change its members while it trains, and this one "
      "cannot: ",
      obstacle.empty()
          ? "it keeps no checkpoints, has faults.leave, or resumes from a chosen checkpoint"
          : obstacle));
}

// The deployment in which each worker is a site with its own disk and user.
class SiteDeployment final : public Deployment {
 public:
  explicit SiteDeployment(SiteFolder site) : site_(std::move(site)) {}

  bool has_own_disk() const override { return true; }
  bool has_own_user() const override { return true; }

  absl::StatusOr<Network> FixedNetwork(const Plan& plan) const override {
    if (site_.has_relay()) return RefusalOfRelay(plan);
    return site_.network;
  }

  std::string RunName(const Plan& plan, const std::string& directory) const override {
    return plan.config.has_min_workers() ? RunNameOf(directory) : "";
  }

  bool SurvivesFailures(const Plan& plan, const RunPlace& place) const override {
    if (plan.config.has_min_workers()) return true;
    // Scripted absences and a branch off another checkpoint need fixed members.
    return ObstacleToLiveMembers(plan).empty() && plan.config.checkpoint().keep() > 0 &&
           plan.config.faults().leave().empty() && place.Continues() && place.resume->step < 0;
  }

  void SayThatStartWaits(const std::string&) const override {
    std::fprintf(stderr,
                 "waiting for other sites; `starling doctor --site=%s` checks the network\n",
                 site_.folder.c_str());
  }

  absl::StatusOr<int> Supervise(const std::string& directory,
                                const std::vector<std::string>& command) const override {
    RETURN_IF_ERROR(RecallClusterFromRun(site_, directory));
    const std::vector<std::filesystem::path> made = MissingForLock(directory, site_.worker);
    ASSIGN_OR_RETURN(const auto store, OpenSiteStore(site_, {ProgramFile()}, /*may_start=*/true));
    absl::StatusOr<int> code = SuperviseWorker(site_.worker, directory, command);
    std::error_code not_empty;  // A site that was refused leaves nothing behind.
    for (const std::filesystem::path& path : made) std::filesystem::remove(path, not_empty);
    return code;
  }

  absl::StatusOr<Access> Open(const Plan& plan, const std::string&) const override {
    Access access{nullptr, site_.network, {}};
    access.link.network.secret = site_.network.secret;
    access.link.address = site_.network.sites[site_.worker];
    if (site_.has_relay()) {
      if (!ObstacleToLiveMembers(plan).empty()) return RefusalOfRelay(plan);
      access.link.relay = site_.relay;
      access.network.sites.clear();  // Behind a relay these cannot be probed.
    }
    ASSIGN_OR_RETURN(access.store, plan.config.has_min_workers()
                                       ? OpenSiteStore(site_, {ProgramFile()}, /*may_start=*/false)
                                       : OpenStoreOfAllSites(site_));
    return access;
  }

  absl::Status NoteAdmission(const Plan& plan, const std::string& directory) const override {
    return plan.config.has_min_workers() ? NoteClusterInRun(site_, directory) : absl::OkStatus();
  }

  std::optional<CheckpointManifest> OwnPart(CheckpointManifest manifest) const override {
    const std::string own = WorkerFile(site_.worker);
    if (manifest.checksums.count(own) == 0) return std::nullopt;
    auto all = std::exchange(manifest.checksums, FrozenFiles(manifest));
    for (const std::string& name : {own, std::string(kRecordFile)}) {
      manifest.checksums[name] = all[name];
    }
    return manifest;
  }

  absl::StatusOr<std::unique_ptr<RunDirectory>> TakeRecord(
      const std::string& directory) const override {
    return RunDirectory::Open(directory);
  }

  // A run that is done may continue for more steps, and another one may have begun since.
  absl::StatusOr<bool> HasEnded(const Plan& plan, const RunPlace& place, const RunEnd& end,
                                int64_t latest_step) const override {
    const auto manifest = ParseManifest(end.manifest(), "");
    const std::string name = RunName(plan, place.directory);
    if (name.empty() || name != end.run_name() || !manifest.ok()) return false;
    if (latest_step < 0) {
      RETURN_IF_ERROR(
          WithContext(CheckBeforeMeeting(place.directory, *manifest, plan, place.resume->accept),
                      absl::StrCat("the sites already know a run \"", name,
                                   "\", and a new run needs another last part of --run_dir")));
    }
    return static_cast<RunStatus>(end.status()) == RunStatus::kDone &&
           HasMissedEnd(name, manifest->step, latest_step, !HasSameCourse(*manifest, plan));
  }

  absl::Status NoteMissedEnd(const Plan& plan, const std::string& directory, const RunEnd& end,
                             const absl::Status& failure) const override {
    if (!failure.ok()) {
      if (!RunDirectory::StatusAt(directory).empty()) WriteFailure(plan, failure, directory);
      return absl::OkStatus();
    }
    ASSIGN_OR_RETURN(const auto own, RunDirectory::Open(directory));
    RETURN_IF_ERROR(
        RunDirectory::End(directory, static_cast<RunStatus>(end.status()), end.summary()));
    std::printf(
        "%s: the run \"%s\" has ended, and the sites that were there have its model; a new run "
        "needs another name\n",
        directory.c_str(), RunNameOf(directory).c_str());
    return absl::OkStatus();
  }

 private:
  const SiteFolder site_;
};

}  // namespace

std::unique_ptr<Deployment> InSharedDirectory() { return std::make_unique<SharedDeployment>(); }

absl::StatusOr<std::unique_ptr<Deployment>> BecomeSite(const std::string& folder) {
  if (Launch().ok() && !Launch()->launcher.empty()) {
    SetLead(true);
    return absl::InvalidArgumentError(
        absl::StrCat("--site makes this machine one worker, but ", Launch()->launcher,
                     " has started several processes; leave one of both out"));
  }
  ASSIGN_OR_RETURN(SiteFolder site, ReadSite(folder));
  if (site.added) {
    return absl::InvalidArgumentError(absl::StrCat(
        folder,
        " was made by `starling sites --add`, and only a script with site= "
        "admits a site that the others do not know; for `train`, make new folders for all sites"));
  }
  SetLaunch({kSiteLauncher, site.worker, site.sites(), /*local_rank=*/0, /*local_size=*/1});
  SetLead(true);  // Until the sites have met, each speaks to its own user.
  return std::make_unique<SiteDeployment>(std::move(site));
}

}  // namespace starling
