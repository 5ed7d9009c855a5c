#include "experiments/launch/disks/run_disks.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"
#include "comm/processes/lost_lead.h"
#include "comm/processes/names.h"
#include "core/status.h"
#include "experiments/record/checkpoints/checkpoint_marks.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/record/era_log.h"
#include "glog/logging.h"

namespace starling {
namespace {

constexpr absl::Duration kSignOfLife = absl::Seconds(5);

// Covers the interval of the signs of life, and lets an exchange's own timeout come first.
constexpr absl::Duration kExtraPatience = absl::Seconds(15);

CheckpointManifest FilesIn(const DiskNote& note) {
  CheckpointManifest manifest;
  manifest.step = note.step();
  for (const auto& [name, checksum] : note.checksums()) manifest.checksums[name] = checksum;
  return manifest;
}

DiskNote NoteOfFiles(const CheckpointManifest& manifest) {
  DiskNote note;
  note.set_step(manifest.step);
  note.mutable_checksums()->insert(manifest.checksums.begin(), manifest.checksums.end());
  return note;
}

}  // namespace

RunDisks::RunDisks(const Experiment& config, ProcessGroup* group, DiskPlace place)
    : group_(group),
      place_(std::move(place)),
      files_(place_.directory),
      me_(group->process()),
      keep_(std::max(config.checkpoint().keep(), place_.least_kept)),
      patience_(absl::Seconds(config.mixing().timeout_seconds()) + kExtraPatience),
      keeper_of_(group->processes()),
      silence_(group->processes()) {
  group_->ListenAsRecord([this](int from, const std::string& bytes) { Hear(from, bytes); });
  watch_.emplace([this] { return Watch(); });
}

RunDisks::~RunDisks() {
  watch_.reset();
  group_->ListenAsRecord(nullptr);
  DiskNote note;
  note.set_is_farewell(true);
  for (const int peer : Peers()) group_->TellAsRecord(peer, note.SerializeAsString());
}

std::vector<int> RunDisks::Peers() const {
  std::vector<int> peers(leads() ? group_->processes() - 1 : 1);
  std::iota(peers.begin(), peers.end(), leads() ? 1 : 0);
  return peers;
}

// The machine of a frozen process still answers, and checking a large file takes any time.
absl::Duration RunDisks::Watch() {
  absl::Status silent;
  for (const int peer : Peers()) {
    group_->TellAsRecord(peer, "");
    const std::lock_guard<std::mutex> lock(mutex_);
    if (std::exchange(silence_[peer], silence_[peer] + kSignOfLife) < patience_) continue;
    silent = absl::DeadlineExceededError(absl::StrCat("worker ", group_->workers()[peer],
                                                      " has given no sign of life for ",
                                                      absl::FormatDuration(patience_)));
    gone_.Update(silent);
  }
  // Some of a site's waits for the lead have no deadline.
  if (!silent.ok() && place_.are_sites && !leads()) group_->Abort(silent);
  return kSignOfLife;
}

void RunDisks::Hear(int from, const std::string& bytes) {
  DiskNote note;
  note.ParseFromString(bytes);
  const absl::Status written = WithContext(Keep(note), absl::StrCat("worker ", group_->worker()));
  if (!written.ok()) group_->Abort(written);
  const std::lock_guard<std::mutex> lock(mutex_);
  silence_[from] = absl::ZeroDuration();
  unwritten_.Update(written);
  if (!note.is_farewell()) return;
  gone_.Update(from == 0 ? LostLeadError("the coordinator has gone before it recorded the end")
                         : absl::UnavailableError(
                               absl::StrCat("worker ", group_->workers()[from], " has gone")));
}

absl::Status RunDisks::Keep(const DiskNote& note) const {
  if (note.has_piece()) RETURN_IF_ERROR(files_.Write(note.piece()));
  if (note.has_update()) RETURN_IF_ERROR(files_.Apply(note.update()));
  if (!note.has_saved()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const SavedStep saved, StepOf(note.saved()));
  return InstallAndPrune(saved, CheckpointDirectory(place_.directory), keep_);
}

absl::StatusOr<RunDisks::Notes> RunDisks::Gather(DiskNote own, const absl::Status& status) {
  own.set_code(static_cast<int>(status.code()));
  own.set_error(std::string(status.message()));
  const auto gone = [this] {
    const std::lock_guard<std::mutex> lock(mutex_);
    return gone_;
  };
  ASSIGN_OR_RETURN(const std::vector<std::string> told,
                   group_->AllGather(own.SerializeAsString(), absl::InfiniteDuration(), gone));
  Notes notes(told.size());
  for (size_t i = 0; i < told.size(); ++i) notes[i].ParseFromString(told[i]);
  return notes;
}

absl::Status RunDisks::FirstError(const Notes& notes) const {
  for (size_t i = 0; i < notes.size(); ++i) {
    const absl::Status status(static_cast<absl::StatusCode>(notes[i].code()), notes[i].error());
    if (status.ok()) continue;
    return i == 0 ? status : WithContext(status, absl::StrCat("worker ", group_->workers()[i]));
  }
  return absl::OkStatus();
}

absl::StatusOr<RunDisks::Notes> RunDisks::Agree(DiskNote own, const absl::Status& status) {
  ASSIGN_OR_RETURN(Notes notes, Gather(std::move(own), status));
  RETURN_IF_ERROR(FirstError(notes));
  return notes;
}

std::vector<int> RunDisks::Keepers(const Notes& notes, bool failed) const {
  std::vector<int> keepers;
  for (int i = 0; i < group_->processes(); ++i) {
    if (keeper_of_[i] == i && (notes[i].code() != 0) == failed) keepers.push_back(i);
  }
  return keepers;
}

absl::StatusOr<std::unique_ptr<RunDisks>> RunDisks::Survey(const Experiment& config,
                                                           ProcessGroup* group, DiskPlace place) {
  std::unique_ptr<RunDisks> disks(new RunDisks(config, group, std::move(place)));
  // A site that is left alone still resumes from a checkpoint whose other files lie elsewhere.
  if (disks->place_.are_sites) {
    std::iota(disks->keeper_of_.begin(), disks->keeper_of_.end(), 0);
    return disks;
  }
  RETURN_IF_ERROR(disks->FindKeepers());
  if (disks->WorkersOnOtherDisks().empty()) return nullptr;
  return disks;
}

absl::Status RunDisks::FindKeepers() {
  DiskNote own;
  std::optional<DiskMark> mark;
  if (leads()) {
    ASSIGN_OR_RETURN(*own.mutable_word(), RandomWord());
    mark.emplace(place_.directory, own.word(), 0);
    if (mark->exists()) own.set_directory(place_.directory);
  }
  ASSIGN_OR_RETURN(Notes notes, Gather(own));
  const std::string word = notes[0].word(), directory = notes[0].directory();
  if (directory.empty()) return absl::OkStatus();  // Making the run directory fails, and says why.
  const bool sees_lead = leads() || DiskMark::Lowest(directory, word) == 0;
  if (!sees_lead) mark.emplace(place_.directory, word, me_);
  RETURN_IF_ERROR(Gather({}).status());
  const int lowest = sees_lead ? 0 : DiskMark::Lowest(place_.directory, word);
  if (lowest == 0 && !leads()) mark.reset();
  own.set_keeper(lowest < 0 ? me_ : lowest);
  ASSIGN_OR_RETURN(notes, Gather(own));
  for (size_t i = 0; i < notes.size(); ++i) keeper_of_[i] = notes[i].keeper();
  return absl::OkStatus();
}

std::vector<int> RunDisks::WorkersOnOtherDisks() const {
  std::vector<int> workers;
  for (int i = 0; i < group_->processes(); ++i) {
    if (keeper_of_[i] != 0) workers.push_back(group_->workers()[i]);
  }
  return workers;
}

absl::Status RunDisks::Check(const CheckpointManifest& manifest) {
  DiskNote order = NoteOfFiles(manifest);
  order.set_continues(place_.source == place_.directory);
  RETURN_IF_ERROR(Gather(order).status());
  return CheckTogether(order);
}

absl::Status RunDisks::CheckTogether(const DiskNote& order) {
  const CheckpointManifest manifest = FilesIn(order);
  const DiskFiles source(place_.source.empty() ? place_.directory : place_.source);
  absl::Status own;
  const auto check = [&](const std::string& name) {  // A worker that was away has no file.
    if (manifest.checksums.count(name) == 0) return;
    own.Update(source.Check(DiskFileOf(name, manifest.step), manifest.checksums.at(name)));
  };
  if (leads()) check(kRecordFile);
  for (int i = 0; i < group_->processes(); ++i) {
    if (keeper_of_[i] == 0 ? leads() : i == me_) check(WorkerFile(group_->workers()[i]));
  }
  RETURN_IF_ERROR(Agree({}, own).status());
  for (const auto& [name, checksum] : FrozenFiles(manifest)) {
    if (keeps()) own = source.Check(DiskFileOf(name), checksum);
    ASSIGN_OR_RETURN(const Notes notes, Gather({}, own));
    // One copy is enough, but nothing is copied into another run.
    if (order.continues() && !Keepers(notes, /*failed=*/false).empty()) continue;
    RETURN_IF_ERROR(FirstError(notes));
  }
  return absl::OkStatus();
}

absl::Status RunDisks::Propose(const std::optional<ResumePoint>& resume) {
  DiskNote own;
  if (leads()) {
    own.set_is_last(true);
    own.set_continues(place_.source == place_.directory);
    own.set_step(resume ? resume->manifest.step : -1);
    for (const CheckpointMark& mark : MarksIn(CheckpointDirectory(place_.directory))) {
      (*own.mutable_known())[mark.step] = mark.state;
    }
  }
  for (;;) {  // The others have come here while the lead looks for a checkpoint.
    ASSIGN_OR_RETURN(const Notes notes, Gather(own));
    if (notes[0].is_last()) {
      return Agree({}, notes[0].continues() ? Consider(notes[0]) : absl::OkStatus()).status();
    }
    CheckTogether(notes[0]).IgnoreError();  // The lead decides what follows.
  }
}

absl::Status RunDisks::Consider(const DiskNote& proposal) const {
  // Open refuses a used directory that is not the source.
  if (leads() || !keeps() || place_.source != place_.directory) return absl::OkStatus();
  std::vector<CheckpointMark> known;
  int64_t newest = -1;
  for (const auto& entry : proposal.known()) {
    known.push_back({entry.first, entry.second});
    newest = std::max<int64_t>(newest, entry.first);
  }
  const CheckpointDirectory checkpoints(place_.directory);
  for (const CheckpointMark& own : MarksIn(checkpoints)) {
    if (own.step < proposal.step() || HasMark(known, own)) continue;
    const std::string found = absl::StrCat(place_.directory, " has a checkpoint after step ",
                                           own.step, ", but worker ", group_->workers()[0]);
    if (proposal.step() < 0) {
      return absl::FailedPreconditionError(
          absl::StrCat(found, " has none and would start anew; give it its run directory back, ",
                       "or name a new one on all machines"));
    }
    return absl::FailedPreconditionError(absl::StrCat(
        found, ", which is at step ", newest, ", does not know it and would resume from step ",
        proposal.step(), "; nothing was changed. Give that worker its latest run directory back, ",
        "or move ", checkpoints.Path(own.step), " away to resume without it"));
  }
  return absl::OkStatus();
}

absl::Status RunDisks::OpenOwn(const DiskNote& order, const std::optional<SavedStep>& saved) {
  if (keeper_of_[me_] == 0) return absl::OkStatus();
  const bool may_continue = place_.source == place_.directory;
  if (saved && (place_.source.empty() || order.continues() != may_continue)) {
    return absl::FailedPreconditionError(
        "this machine has a disk of its own, so it needs the same --resume as the first one");
  }
  if (!keeps()) return absl::OkStatus();
  if (!saved) RETURN_IF_ERROR(Consider(order));  // A lead without --resume has proposed nothing.
  ASSIGN_OR_RETURN(kept_, may_continue ? RunDirectory::Open(place_.directory)
                                       : RunDirectory::Create(place_.directory));
  RETURN_IF_ERROR(kept_->SetStatus(RunStatus::kRunning));
  // This process may have died before it heard of the commit.
  if (order.continues()) RETURN_IF_ERROR(Install(*saved, CheckpointDirectory(place_.directory)));
  return GoBackTo(place_.directory, order.continues() ? saved->manifest.step : -1);
}

absl::Status RunDisks::Open(const std::optional<ResumePoint>& resume) {
  DiskNote own;
  own.set_step(-1);
  if (resume) {
    ASSIGN_OR_RETURN(const SavedStep saved,
                     ReadSavedStep(CheckpointDirectory(place_.source), resume->manifest.step));
    *own.mutable_saved() = FilesOf(saved);
    own.set_continues(place_.source == place_.directory);
  }
  ASSIGN_OR_RETURN(Notes notes, Gather(own));
  const DiskNote order = notes[0];
  std::optional<SavedStep> saved;
  if (order.has_saved()) {
    ASSIGN_OR_RETURN(saved, StepOf(order.saved()));
  }
  const absl::Status opened = OpenOwn(order, saved);
  own.Clear();
  if (kept_ != nullptr) *own.mutable_logs() = files_.DescribeLogs();
  ASSIGN_OR_RETURN(notes, Agree(own, opened));
  const std::vector<int> keepers = Keepers(notes, /*failed=*/false);
  for (size_t i = 1; leads() && i < keepers.size(); ++i) {
    copies_.push_back(notes[keepers[i]].logs());
  }
  if (!order.continues()) return absl::OkStatus();

  const auto donor = std::find_if(keepers.begin(), keepers.end(), [&](int keeper) {
    return saved->HasFileOf(group_->workers()[keeper]);
  });
  if (donor != keepers.end()) {  // The lead has described no logs.
    const auto& logs = notes[*donor].logs().logs();
    for (const auto& [name, blocks] : std::map<std::string, FileBlocks>(logs.begin(), logs.end())) {
      // The lead has just added its own era.
      if (name != kEraFile) RETURN_IF_ERROR(Copy(DiskFileOf(name), *donor, {0}));
    }
  }
  for (const auto& [name, checksum] : FrozenFiles(saved->manifest)) {
    RETURN_IF_ERROR(Spread(DiskFileOf(name), checksum));
  }
  return absl::OkStatus();
}

// Either `from` or `to` is the lead. A gather after each piece keeps few of them in flight.
absl::Status RunDisks::Copy(const DiskFile& file, int from, const std::vector<int>& to) {
  for (int64_t offset = 0; !to.empty(); offset += kPieceBytes) {
    const absl::StatusOr<FilePiece> piece = me_ == from ? files_.Read(file, offset) : FilePiece();
    DiskNote sent, own;
    if (me_ == from && piece.ok()) {
      *sent.mutable_piece() = *piece;
      for (const int keeper : to) group_->TellAsRecord(keeper, sent.SerializeAsString());
      own.set_is_last(piece->last());
    }
    ASSIGN_OR_RETURN(const Notes notes, Agree(own, piece.status()));
    if (notes[from].is_last()) break;
  }
  return absl::OkStatus();
}

// Copies the file to all disks, from whoever has it.
absl::Status RunDisks::Spread(const DiskFile& file, uint64_t checksum) {
  ASSIGN_OR_RETURN(const Notes notes,
                   Gather({}, keeps() ? files_.Check(file, checksum) : absl::OkStatus()));
  const std::vector<int> holders = Keepers(notes, /*failed=*/false);
  std::vector<int> lacking = Keepers(notes, /*failed=*/true);
  if (holders.empty()) return FirstError(notes);
  if (holders[0] != 0) {
    RETURN_IF_ERROR(Copy(file, holders[0], {0}));
    lacking.erase(lacking.begin());
  }
  return Copy(file, 0, lacking);
}

absl::Status RunDisks::UseOwnPaths(RunStart* start) {
  start->set_own_disks(true);
  if (keeper_of_[me_] == 0) return absl::OkStatus();
  start->set_run_directory(place_.directory);
  start->set_keeps_disk(keeps());
  if (start->source().empty()) return absl::OkStatus();
  start->set_source(place_.source);
  ASSIGN_OR_RETURN(CheckpointManifest manifest,
                   CheckpointDirectory(place_.source).ReadManifest(start->step()));
  resumed_ = ResumePoint{place_.source, std::move(manifest)};
  return absl::OkStatus();
}

absl::Status RunDisks::Commit(const SavedStep* committed) {
  if (committed != nullptr) {
    RETURN_IF_ERROR(InstallAndPrune(*committed, CheckpointDirectory(place_.directory), keep_));
  }
  if (copies_.empty()) return absl::OkStatus();
  const auto tell = [this](const DiskNote& note) {
    for (const int peer : Peers()) {
      if (keeper_of_[peer] == peer) group_->TellAsRecord(peer, note.SerializeAsString());
    }
  };
  ASSIGN_OR_RETURN(LogUpdate update, files_.UpdateOf(copies_));
  copies_ = {update.result()};
  DiskNote note;
  for (FilePiece& piece : *update.mutable_pieces()) {  // Together they may not fit one message.
    *note.mutable_piece() = std::move(piece);
    tell(note);
  }
  note.Clear();
  *note.mutable_update()->mutable_result() = update.result();
  if (committed != nullptr) *note.mutable_saved() = FilesOf(*committed);
  tell(note);
  return absl::OkStatus();
}

absl::Status RunDisks::End(RunStatus status, const std::string& summary) {
  const CheckpointDirectory checkpoints(place_.directory);
  const std::vector<int64_t> steps = leads() ? checkpoints.Steps() : std::vector<int64_t>();
  DiskNote own;
  if (!steps.empty()) own = NoteOfFiles(checkpoints.ReadManifest(steps[0]).value_or(FilesIn(own)));
  own.set_status(static_cast<int>(status));
  if (leads()) own.set_summary(summary);
  absl::Status copied = Commit(nullptr);
  const absl::StatusOr<Notes> notes = Gather(own);
  copied.Update(notes.status());
  // Each keeper has written the average itself, unless it has another stage or was away.
  const CheckpointManifest last = FilesIn(notes.ok() ? (*notes)[0] : DiskNote());
  std::vector<std::string> names = AverageFiles(last);
  for (const auto& [name, checksum] : FrozenFiles(last)) {
    if (!names.empty()) names.push_back(name);
  }
  for (const std::string& name : names) {
    copied.Update(Spread(DiskFileOf(name, last.step), last.checksums.at(name)));
  }
  LOG_IF(WARNING, leads() && !copied.ok())
      << "a copy of the run is incomplete: " << copied.message();
  if (kept_ == nullptr) return absl::OkStatus();
  RETURN_IF_ERROR(notes.status());
  const std::lock_guard<std::mutex> lock(mutex_);
  RETURN_IF_ERROR(unwritten_);
  return RunDirectory::End(place_.directory, static_cast<RunStatus>((*notes)[0].status()),
                           (*notes)[0].summary());
}

}  // namespace starling
