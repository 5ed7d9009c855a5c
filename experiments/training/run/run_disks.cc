#include "experiments/training/run/run_disks.h"

#include <utility>

#include "absl/time/time.h"
#include "core/status.h"

namespace starling {
namespace {

// Covers the interval of the lead's signs of life, and lets an exchange's own timeout come first.
constexpr absl::Duration kExtraPatience = absl::Seconds(15);

}  // namespace

RunDisks::RunDisks(const Experiment& config, ProcessGroup* group,
                   const std::optional<DiskPlace>& place)
    : keep_(config.checkpoint().keep()) {
  if (!place || group == nullptr) return;
  // A site that is left alone still resumes from a checkpoint whose other files lie elsewhere.
  if (group->processes() == 1 && !place->are_sites) return;
  const absl::Duration patience = absl::Seconds(config.mixing().timeout_seconds());
  if (group->process() == 0) {
    lead_.emplace(group, *place, patience);
  } else {
    follower_.emplace(group, *place, patience + kExtraPatience);
  }
}

absl::Status RunDisks::Propose(const std::optional<ResumePoint>& resume) {
  return lead_ ? lead_->Propose(resume ? &resume->manifest : nullptr) : absl::OkStatus();
}

absl::Status RunDisks::Open(const std::optional<ResumePoint>& resume) {
  return lead_ ? lead_->Open(resume ? &resume->manifest : nullptr) : absl::OkStatus();
}

absl::Status RunDisks::SendLogs() { return lead_ ? lead_->SendLogs() : absl::OkStatus(); }

void RunDisks::End(RunStatus status, const std::string& summary) {
  if (lead_) lead_->End(status, summary);
}

void RunDisks::Announce(const SavedStep& saved) {
  if (lead_) lead_->Announce(saved, keep_);
}

absl::Status RunDisks::UseOwnPaths(RunStart* start) {
  const std::optional<DiskPlace> own = follower_ ? follower_->own_place() : std::nullopt;
  if (!own) return absl::OkStatus();
  start->set_run_directory(own->directory);
  start->set_keeps_disk(kept() != nullptr);
  if (start->source().empty()) return absl::OkStatus();
  start->set_source(own->source);
  ASSIGN_OR_RETURN(CheckpointManifest manifest,
                   CheckpointDirectory(own->source).ReadManifest(start->step()));
  resumed_ = ResumePoint{own->source, std::move(manifest)};
  return absl::OkStatus();
}

absl::Status RunDisks::AwaitEnd() { return follower_->AwaitEnd(); }

}  // namespace starling
