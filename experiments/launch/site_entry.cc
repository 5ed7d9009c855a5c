#include "experiments/launch/site_entry.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <map>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/status.h"
#include "experiments/launch/restart_point.h"
#include "experiments/sites/founding.h"

namespace starling {
namespace {

constexpr absl::Duration kPatience = absl::Minutes(10), kPause = absl::Milliseconds(200);

// Outlasts several elections, and ends before the others' default mixing.timeout_seconds.
constexpr absl::Duration kWritePatience = absl::Seconds(30);

absl::StatusOr<RunHead> AwaitHead(RunStore* store) {
  const absl::Time begin = absl::Now();
  for (bool told = false;; absl::SleepFor(kPause)) {
    absl::StatusOr<RunHead> head = store->Read();
    const absl::Duration waited = absl::Now() - begin;
    if (!absl::IsUnavailable(head.status()) || waited > kPatience) return head;
    if (told || waited < absl::Seconds(10)) continue;
    told = true;
    std::fprintf(stderr, "waiting: %s; most sites are down or cut off, or the run has ended\n",
                 std::string(head.status().message()).c_str());
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<SiteEntry>> SiteEntry::Open(const SiteFolder& site,
                                                           const std::string& run_directory) {
  std::unique_ptr<SiteEntry> self(new SiteEntry(&site, run_directory));
  ASSIGN_OR_RETURN(self->store_, SiteStore::Open(site, run_directory, kWritePatience));
  ASSIGN_OR_RETURN(self->watched_, SiteStore::Open(site, run_directory, absl::Seconds(5)));
  // The last process has left its note on the disk, because etcd may have been out of reach.
  const std::map<int, WorkerEnd> ends = ReadEnds(run_directory);
  const auto own = ends.find(site.worker);
  // Only after a failure in training. Sites that are started together may have no member yet.
  if (own != ends.end() && own->second.after_step > 0) RETURN_IF_ERROR(self->ProbeSites());
  ASSIGN_OR_RETURN(RunHead head, AwaitHead(self->watched_.get()));
  RETURN_IF_ERROR(NoteClusterHasRun(site));
  RETURN_IF_ERROR(self->store_->CheckHistory(head));
  self->latest_ = std::make_shared<const RunHead>(std::move(head));
  self->thread_ = std::thread([entry = self.get()] { entry->Watch(); });
  return self;
}

void SiteEntry::HandInNote() {
  const std::map<int, WorkerEnd> ends = ReadEnds(run_directory_);
  const auto own = ends.find(site_->worker);
  if (own != ends.end() && store_->NoteEnd(site_->worker, own->second).ok()) {
    ForgetEnd(run_directory_, site_->worker);
  }
}

absl::Status SiteEntry::CatchUp() {
  RunHead head = *Latest();
  // The lead may just have filled an empty store, with a history that is not this site's.
  if (head.version == 0 && !head.checkpoints.empty()) {
    ASSIGN_OR_RETURN(head, store_->Read());
  }
  RETURN_IF_ERROR(store_->CatchUp(head));
  return NoteClusterInRun(*site_, run_directory_);
}

absl::Status SiteEntry::ProbeSites() {
  ASSIGN_OR_RETURN(prober_, HttpsClient::Open(*site_));
  for (int other = 0; other < site_->store_members; ++other) {
    if (other == site_->worker) continue;
    SiteAddress member = site_->network.sites[other];
    member.port += kStoreClientPort;
    refused_[other] = std::async(std::launch::async, [this, member] {
      return prober_->IsRefused(member, absl::Seconds(10));
    });
  }
  return absl::OkStatus();
}

bool SiteEntry::IsGone(int worker) const {
  const auto probe = refused_.find(worker);
  return probe != refused_.end() &&
         probe->second.wait_for(std::chrono::seconds(0)) == std::future_status::ready &&
         probe->second.get();
}

void SiteEntry::Watch() {
  // The longer a read takes, the more it may cost a slow link.
  for (absl::Duration took; !stop_.WaitForNotificationWithTimeout(kPause + took);) {
    const absl::Time begin = absl::Now();
    absl::StatusOr<RunHead> head = watched_->Read();
    took = std::min(absl::Now() - begin, absl::Seconds(1));
    if (!head.ok()) continue;
    const std::lock_guard<std::mutex> lock(mutex_);
    latest_ = std::make_shared<const RunHead>(*std::move(head));
  }
}

std::shared_ptr<const RunHead> SiteEntry::Latest() {
  const std::lock_guard<std::mutex> lock(mutex_);
  return latest_;
}

void SiteEntry::StopWatching() {
  if (prober_ != nullptr) prober_->Cancel();
  if (!thread_.joinable()) return;
  stop_.Notify();
  watched_->etcd()->client()->Cancel();
  thread_.join();
}

absl::Status SiteEntry::AwaitTurn(int min_workers, const std::function<bool()>& is_over) {
  const int worker = site_->worker;
  const CheckpointDirectory directory(run_directory_);
  std::set<uint64_t> checked, missing, noted;
  if (const auto head = Latest(); head->missing.count(worker) > 0) noted = head->missing.at(worker);
  absl::Status damage;  // of the latest file
  bool told = false;
  for (const absl::Time end = absl::Now() + kPatience; absl::Now() < end;) {
    RunHead head = *Latest();
    head.missing[worker] = missing;
    const RestartPoint point = ChooseRestartPoint(head, site_->sites(), min_workers);
    if (point.saved != nullptr && point.saved->HasFileOf(worker)) {
      const CheckpointManifest& manifest = point.saved->manifest;
      const uint64_t checksum = manifest.checksums.at(WorkerFile(worker));
      if (checked.insert(checksum).second) {
        const absl::Status found = directory.OpenFile(manifest, WorkerFile(worker)).status();
        if (!found.ok() && !absl::IsDataLoss(found)) return found;
        if (!found.ok()) missing.insert(checksum);
        damage.Update(found);
        continue;
      }
    }
    if (missing != noted) RETURN_IF_ERROR(store_->etcd()->NoteMissing(worker, missing));
    noted = missing;
    const bool lacks = absl::c_linear_search(point.lacking, worker);
    if (lacks && !point.usable) {
      return absl::DataLossError(absl::StrCat(
          "the sites know a run \"", RunNameOf(run_directory_), "\" after step ",
          point.writers.step, ", but too many of them lack its files (workers ",
          absl::StrJoin(point.lacking, ", "), "; here ", damage.message(),
          "); restore the run directory, or give --run_dir another last name for a new run"));
    }
    if (!damage.ok() && !told) {
      std::fprintf(stderr, "%s; %s\n", std::string(damage.message()).c_str(),
                   lacks ? "this site rejoins after the others' next checkpoint"
                         : "that checkpoint is passed over");
      told = true;
    }
    if (!lacks) return absl::OkStatus();
    if (is_over()) return absl::CancelledError("the run has ended");
    absl::SleepFor(kPause);
  }
  return absl::UnavailableError(absl::StrCat("worker ", worker, " has waited ",
                                             absl::FormatDuration(kPatience),
                                             " for the others to make a checkpoint without it"));
}

}  // namespace starling
