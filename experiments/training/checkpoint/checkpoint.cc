#include "experiments/training/checkpoint/checkpoint.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "comm/backend_facts.h"
#include "core/buffer.h"
#include "core/config/text.h"
#include "core/device/host_state.h"
#include "core/files/file_io.h"
#include "core/files/safetensors_parts.h"
#include "core/state_tensors.h"
#include "core/status.h"
#include "data/parts/record.h"
#include "experiments/plan/migration/format.h"
#include "experiments/record/checkpoints/average_of_files.h"
#include "experiments/record/checkpoints/go_back.h"
#include "experiments/training/checkpoint/frozen_weights.h"
#include "experiments/training/checkpoint/worker_file.h"
#include "experiments/training/measure/on_host.h"
#include "optim/param_groups.h"

namespace starling {
namespace {

// Counts the bytes of all state.
class SizeVisitor final : public StateVisitor {
 public:
  absl::Status Visit(absl::string_view, Buffer state) override {
    if (state.place != Place::kVirtual) bytes_ += state.bytes();
    return absl::OkStatus();
  }
  absl::Status VisitBytes(absl::string_view, std::string* state) override {
    bytes_ += static_cast<int64_t>(state->size());
    return absl::OkStatus();
  }
  int64_t bytes() const { return bytes_; }

 private:
  int64_t bytes_ = 0;
};

Metadata MetadataOf(int64_t step) {
  // "pt" says that the tensors have PyTorch's names.
  return {{"format", "pt"}, {"step", absl::StrCat(step)}};
}

// Its value has the seconds of communication, and then the bytes by destination.
std::string TotalsKey(int worker) { return absl::StrCat("totals of worker ", worker); }

}  // namespace

std::optional<WorkerTotals> TotalsInRecord(const Metadata& metadata, int worker, int workers) {
  const auto found = metadata.find(TotalsKey(worker));
  if (found == metadata.end()) return std::nullopt;
  const std::vector<std::string> words = absl::StrSplit(found->second, ' ');
  WorkerTotals totals{std::vector<int64_t>(workers), 0};
  bool whole = static_cast<int>(words.size()) == workers + 1 &&
               absl::SimpleAtod(words[0], &totals.communication_seconds);
  for (int to = 0; whole && to < workers; ++to) {
    whole = absl::SimpleAtoi(words[to + 1], &totals.bytes_by_destination[to]);
  }
  return whole ? std::optional(std::move(totals)) : std::nullopt;
}

CheckpointManifest ManifestOf(const Plan& plan, int64_t step) {
  CheckpointManifest manifest;
  manifest.step = step;
  manifest.workers = plan.config.workers();
  manifest.config = PrintText(plan.config);
  manifest.fingerprints = plan.fingerprints;
  manifest.data_parts = RecordOfParts(*plan.dataset);
  return manifest;
}

Checkpointer::Checkpointer(Parts parts, const RunStart& start)
    : parts_(std::move(parts)),
      plan_(parts_.plan),
      collectives_(parts_.average->all()),
      replicas_(parts_.average->replicas()),
      comm_(collectives_->comm()),
      start_(start),
      directory_(start.run_directory()),
      every_steps_(plan_->config.checkpoint().every_steps()),
      chooses_interval_(every_steps_ == 0 && plan_->config.has_min_workers() &&
                        BackendFactsOf(plan_->config.backend()).fault_tolerant) {
  if (chooses_interval_) every_steps_ = kFirstInterval;
  const auto frozen = start.frozen().find(FrozenFile(stage(), stages()));
  if (start.source() == start.run_directory() && frozen != start.frozen().end()) {
    frozen_checksum_ = frozen->second;
  }
}

absl::Status Checkpointer::LoadOwn(bool was_there) {
  if (!start_.source().empty() && was_there) {
    const CheckpointDirectory directory(start_.source());
    RETURN_IF_ERROR(WithContext(Load(start_.step()),
                                absl::StrCat("checkpoint ", directory.Path(start_.step()))));
  }
  if (!start_.source().empty() && start_.source() == start_.run_directory()) {
    saved_step_ = start_.step();
  }
  first_step_ = start_.step();
  first_seconds_ = comm_->clock().NowSeconds();
  return absl::OkStatus();
}

absl::Status Checkpointer::RestoreAlone() {
  RETURN_IF_ERROR(LoadOwn(/*was_there=*/true));
  return CheckRoom(/*alone=*/true);
}

void Checkpointer::Adopt(int64_t saved_step, int64_t every_steps, int64_t step) {
  saved_step_ = saved_step;
  every_steps_ = every_steps;
  if (first_step_ >= 0) return;
  first_step_ = step;
  first_seconds_ = comm_->clock().NowSeconds();
}

absl::Status Checkpointer::Restore(bool was_there) {
  RETURN_IF_ERROR(LoadOwn(was_there));
  // If the run goes back to an earlier checkpoint, its later ones are no longer valid.
  if (collectives_->leads() && !start_.run_directory().empty()) {
    RETURN_IF_ERROR(GoBackTo(start_.run_directory(), saved_step_));
  }
  // All workers wait here, so that nobody writes a checkpoint before the old ones are removed.
  return CheckRoom(/*alone=*/false);
}

absl::Status Checkpointer::CheckRoom(bool alone) {
  SizeVisitor own;
  RETURN_IF_ERROR(parts_.visit(&own));
  std::vector<double> sizes(plan_->config.workers(), static_cast<double>(own.bytes()));
  if (!alone) {
    ASSIGN_OR_RETURN(sizes, collectives_->Gather(sizes[0]));
  }
  // With several disks, each needs at least room for its keeper.
  const double bytes = start_.own_disks() ? static_cast<double>(own.bytes())
                                          : std::accumulate(sizes.begin(), sizes.end(), 0.0);
  if (!(collectives_->leads() || start_.keeps_disk()) || !IsUsed() || bytes == 0)
    return absl::OkStatus();
  const Checkpoint& config = plan_->config.checkpoint();
  // A new checkpoint is complete before the oldest one is removed.
  const double needed = config.every_steps() > 0 ? bytes * (config.keep() + 1) : bytes;
  ASSIGN_OR_RETURN(const int64_t frozen, BytesOfFrozenWeights(parts_.model));
  return directory_.CheckRoom(needed + static_cast<double>(frozen * stages()));
}

absl::Status Checkpointer::Load(int64_t step) {
  const CheckpointDirectory directory(start_.source());
  ASSIGN_OR_RETURN(const CheckpointManifest manifest, directory.ReadManifest(step));
  ASSIGN_OR_RETURN(const auto file, directory.OpenFile(manifest, WorkerFile(comm_->rank())));
  const auto before = file->metadata().find(kPlace);
  const std::string now = plan_->PlaceOf(comm_->rank()).text();
  if (before != file->metadata().end() && before->second != now) {
    return absl::FailedPreconditionError(
        absl::StrCat("worker ", comm_->rank(), " had ", before->second, " and has ", now,
                     " now, because pipeline.placement sees another cluster; give it the one from "
                     "before"));
  }
  WorkerFileLoader loader(parts_.layout, file.get());
  for (const std::string& name : StateAddedAfter(manifest.format)) loader.SkipIfAbsent(name);
  RETURN_IF_ERROR(parts_.visit(&loader));
  PrefixVisitor totals("totals/", &loader);
  RETURN_IF_ERROR(comm_->recorder().VisitTotals(&totals));
  parts_.meter->NoteRestored();
  loader.IgnoreAll(kEstimate);
  // A stored file may have the frozen weights, which are loaded elsewhere.
  EachArray ignore([&](absl::string_view name, Buffer) {
    loader.Ignore(absl::StrCat("model/", name));
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(parts_.model->VisitFrozen(&ignore));
  if (HasWeightsOfOtherStages(manifest.format) && StagesOf(plan_->config) > 1) {
    loader.IgnoreAll("model/");
  }
  return loader.CheckAllUsed();
}

absl::Status Checkpointer::ChooseInterval(int64_t step, double began) {
  constexpr double kSecondsBetweenLosses = 600;
  const double now = comm_->clock().NowSeconds();
  const double seconds = std::sqrt(2 * (now - began) * kSecondsBetweenLosses);
  const double own = seconds * static_cast<double>(step - first_step_) / (began - first_seconds_);
  first_step_ = step;
  first_seconds_ = now;
  // The first member that has made steps decides, since all must save after the same step.
  ASSIGN_OR_RETURN(const auto steps, collectives_->Gather(own));
  const auto first = std::find_if(steps.begin(), steps.end(), [](double one) { return one > 0; });
  if (first != steps.end()) every_steps_ = static_cast<int64_t>(std::clamp(*first, 1.0, 1e9));
  return absl::OkStatus();
}

absl::Status Checkpointer::Save(int64_t step, When when) {
  if (!IsUsed()) return absl::OkStatus();
  const OverheadMeter::Scope scope(parts_.meter, &OverheadBytes::checkpoints);
  if (step == saved_step_) {
    return when == When::kAtTheEnd ? AddMissingAverage(step) : absl::OkStatus();
  }
  RETURN_IF_ERROR(directory_.Begin(step));
  ASSIGN_OR_RETURN(Checksums files, SaveFrozen());
  const double began = comm_->clock().NowSeconds();  // Frozen weights are written only once.
  const Metadata metadata = MetadataOfModel(step, files);
  bool from_files = when == When::kOnTheWay && !plan_->config.checkpoint().all_reduce_average() &&
                    parts_.average->is_plain_mean();
  if (from_files) {
    ASSIGN_OR_RETURN(const bool equal, parts_.average->WorkersAreEqual());
    from_files = !equal;
  }
  ASSIGN_OR_RETURN(Checksums workers, SaveWorkers(step, metadata, from_files));
  ASSIGN_OR_RETURN(Checksums average, SaveAverage(step, metadata, from_files));
  saved_step_ = step;
  if (chooses_interval_) RETURN_IF_ERROR(ChooseInterval(step, began));
  Metadata of_record = MetadataOf(step);
  RETURN_IF_ERROR(GatherTotals(&of_record));
  RETURN_IF_ERROR(ReportOverhead());
  if (!collectives_->leads()) return absl::OkStatus();
  CheckpointManifest manifest = ManifestOf(*plan_, step);
  manifest.changes = {start_.changes().begin(), start_.changes().end()};
  for (Checksums* part : {&files, &workers, &average}) manifest.checksums.merge(*part);
  RETURN_IF_ERROR(WriteRecord(of_record, &manifest));
  if (parts_.annotate) parts_.annotate(&manifest);
  return Commit(manifest);
}

absl::Status Checkpointer::AddMissingAverage(int64_t step) {
  CheckpointManifest manifest;
  if (collectives_->leads()) {
    ASSIGN_OR_RETURN(manifest, directory_.ReadManifest(step));
  }
  double missing = collectives_->leads() && AverageFiles(manifest).empty() ? 1 : 0;
  RETURN_IF_ERROR(collectives_->Sum(AsBuffer(absl::MakeSpan(&missing, 1))));
  if (missing == 0) return absl::OkStatus();
  ASSIGN_OR_RETURN(const Checksums frozen, SaveFrozen());
  ASSIGN_OR_RETURN(Checksums average,
                   SaveAverage(step, MetadataOfModel(step, frozen), /*from_files=*/false));
  manifest.checksums.merge(average);
  return collectives_->leads() ? Commit(manifest) : absl::OkStatus();
}

Metadata Checkpointer::MetadataOfModel(int64_t step, const Checksums& frozen) const {
  Metadata metadata = MetadataOf(step);
  for (const auto& [other, name] : parts_.model->other_names()) {
    metadata[absl::StrCat(kOtherName, other)] = name;
  }
  for (const auto& [name, type] : parts_.model->traits().exported_types) {
    metadata[absl::StrCat(kExportedType, name)] = type;
  }
  for (const auto& [file, checksum] : frozen) {
    if (plan_->same_layout && file != FrozenFile(stage(), stages())) continue;
    metadata[absl::StrCat(kNeededFile, file)] = absl::StrFormat("%016x", checksum);
  }
  return metadata;
}

absl::StatusOr<Checkpointer::Checksums> Checkpointer::ShareChecksums(uint64_t own,
                                                                     std::string (*file)(int, int),
                                                                     int64_t bytes) {
  constexpr double kSlowDisk = 20e6;  // bytes per second
  ASSIGN_OR_RETURN(
      const std::vector<uint64_t> all,
      collectives_->GatherBits(own, absl::Seconds(static_cast<double>(bytes) / kSlowDisk)));
  Checksums checksums;
  for (size_t k = 0; k < all.size(); ++k) {
    if (all[k] == 0) continue;
    checksums[file(plan_->PlaceOf(collectives_->members()[k]).stage, stages())] = all[k];
  }
  return checksums;
}

absl::StatusOr<Checkpointer::Checksums> Checkpointer::SaveFrozen() {
  if (writes_common() && frozen_checksum_ == 0) {
    const std::string path = directory_.Path(/*step=*/0, FrozenFile(stage(), stages()));
    ASSIGN_OR_RETURN(frozen_checksum_, WriteFrozenWeights(path, parts_.model));
  }
  ASSIGN_OR_RETURN(const int64_t bytes, BytesOfFrozenWeights(parts_.model));
  return ShareChecksums(replicas_->leads() ? frozen_checksum_ : 0, FrozenFile, bytes * stages());
}

absl::StatusOr<Checkpointer::Checksums> Checkpointer::SaveWorkers(int64_t step, Metadata metadata,
                                                                  bool for_average) {
  TensorSaver saver(parts_.layout);
  HostState host(&saver);
  RETURN_IF_ERROR(parts_.visit(&host));
  PrefixVisitor totals("totals/", &saver);
  RETURN_IF_ERROR(comm_->recorder().VisitTotals(&totals));
  if (StagesOf(plan_->config) > 1) metadata[kPlace] = plan_->PlaceOf(comm_->rank()).text();
  if (for_average) {
    ASSIGN_OR_RETURN(const AverageModel::Share share, parts_.average->OwnShare());
    if (!share.is_x || parts_.layout != &parts_.model->layout()) {
      metadata[kEstimateWeight] = absl::StrFormat("%.17g", share.weight);
      for (const TensorInfo& tensor : parts_.model->layout().tensors) {
        RETURN_IF_ERROR(host.VisitTensor(absl::StrCat(kEstimate, "parameters/", tensor.name),
                                         tensor.shape,
                                         share.numerator.Slice(tensor.offset, tensor.count)));
      }
      PrefixVisitor of_model(absl::StrCat(kEstimate, "model/"), &host);
      RETURN_IF_ERROR(parts_.model->VisitState(&of_model));
    }
  }
  ASSIGN_OR_RETURN(const uint64_t own,
                   WriteSafetensors(directory_.Path(step, WorkerFile(comm_->rank())),
                                    saver.tensors(), metadata));
  // Each worker sends its checksum after it has written its file. When all checksums are here, all
  // files are written.
  ASSIGN_OR_RETURN(const std::vector<uint64_t> all, collectives_->GatherBits(own));
  Checksums checksums;
  for (size_t k = 0; collectives_->leads() && k < all.size(); ++k) {
    checksums[WorkerFile(collectives_->members()[k])] = all[k];
  }
  return checksums;
}

absl::StatusOr<Checkpointer::Checksums> Checkpointer::SaveAverage(int64_t step,
                                                                  const Metadata& metadata,
                                                                  bool from_files) {
  const std::string path = directory_.Path(step, AverageFile(stage(), stages()));
  ASSIGN_OR_RETURN(const uint64_t own, from_files ? WriteFromFiles(step, path, metadata)
                                                  : WriteAllReduced(path, metadata));
  const Layout& layout = parts_.model->layout();
  const auto copies = static_cast<int64_t>(from_files ? replicas_->members().size() + 1 : 1);
  ASSIGN_OR_RETURN(
      Checksums checksums,
      ShareChecksums(own, AverageFile,
                     copies * std::max(layout.size, layout.whole_size) * SizeOf(plan_->dtype)));
  if (static_cast<int>(checksums.size()) < stages()) checksums.clear();
  return checksums;
}

absl::StatusOr<uint64_t> Checkpointer::WriteAllReduced(const std::string& path,
                                                       const Metadata& metadata) {
  AverageModel& average = *parts_.average;
  RETURN_IF_ERROR(average.Update());
  uint64_t checksum = 0;
  RETURN_IF_ERROR(average.WithMeanStatistics(parts_.model, [&]() -> absl::Status {
    if (!writes_common()) return absl::OkStatus();
    TensorSaver saver(/*layout=*/nullptr);
    HostState host(&saver);
    RETURN_IF_ERROR(parts_.model->VisitState(&host));
    for (const TensorInfo& tensor : parts_.model->layout().tensors) {
      RETURN_IF_ERROR(host.VisitTensor(tensor.name, tensor.shape,
                                       average.values().Slice(tensor.offset, tensor.count)));
    }
    TensorMap shared;
    for (const auto& tensor : saver.tensors()) {
      if (!MatchesAny(average.local(), tensor.first)) shared.insert(tensor);
    }
    Metadata of_file = metadata;
    if (!average.local().empty()) of_file[kLocalParameters] = absl::StrJoin(average.local(), ", ");
    ASSIGN_OR_RETURN(checksum, WriteSafetensors(path, shared, of_file));
    return absl::OkStatus();
  }));
  return replicas_->leads() ? checksum : 0;
}

absl::StatusOr<uint64_t> Checkpointer::WriteFromFiles(int64_t step, const std::string& path,
                                                      const Metadata& metadata) {
  if (!replicas_->leads()) return 0;
  WorkerFiles files;
  TensorMap average;
  for (const int worker : collectives_->members()) {
    auto file = SafetensorsFile::Open(directory_.Path(step, WorkerFile(worker)));
    if (absl::IsNotFound(file.status())) return 0;  // It lies on another machine's disk.
    RETURN_IF_ERROR(file.status());
    if (worker == comm_->rank()) average = TermsIn(**file);
    files.push_back(*std::move(file));
  }
  // The parameters go where this worker's share was, which is in its file now.
  HostState host(nullptr);
  ASSIGN_OR_RETURN(const Buffer parameters, host.OnHost(parts_.average->values()));
  TensorMap placed;
  for (const TensorInfo& tensor : parts_.model->layout().tensors) {
    placed[tensor.name] = {tensor.shape, parameters.Slice(tensor.offset, tensor.count)};
  }
  std::vector<Arena> others;
  for (const auto& [name, term] : average) {
    if (placed.count(name) > 0) continue;
    placed[name] = {term.shape, others.emplace_back(term.values.count, term.values.type).buffer()};
  }
  RETURN_IF_ERROR(AverageOfFiles(files, placed));
  return WriteSafetensors(path, placed, metadata);
}

absl::Status Checkpointer::ReportOverhead() {
  const OverheadBytes own = parts_.meter->Take();
  double sums[] = {static_cast<double>(own.measurement), static_cast<double>(own.checkpoints),
                   static_cast<double>(own.control)};
  RETURN_IF_ERROR(collectives_->Sum(AsBuffer(absl::MakeSpan(sums))));
  if (collectives_->leads()) {
    parts_.monitor->AddOverhead({static_cast<int64_t>(sums[0]), static_cast<int64_t>(sums[1]),
                                 static_cast<int64_t>(sums[2])});
  }
  return absl::OkStatus();
}

absl::Status Checkpointer::GatherTotals(Metadata* metadata) {
  const bool may_leave = plan_->config.has_min_workers() || plan_->eras.size() > 1;
  if (!start_.own_disks() || !may_leave || start_.is_live()) return absl::OkStatus();
  const std::vector<int>& members = collectives_->members();
  const std::vector<int64_t> sent = comm_->recorder().bytes_by_destination();
  const size_t row = sent.size() + 1;
  std::vector<double> table(members.size() * row);
  double* const own = &table[collectives_->position() * row];
  own[0] = comm_->recorder().communication_seconds();
  std::copy(sent.begin(), sent.end(), own + 1);
  RETURN_IF_ERROR(collectives_->Sum(AsBuffer(absl::MakeSpan(table))));
  for (size_t k = 0; k < members.size(); ++k) {
    std::string& text = (*metadata)[TotalsKey(members[k])];
    text = absl::StrFormat("%.17g", table[k * row]);
    for (size_t i = 1; i < row; ++i)
      absl::StrAppend(&text, " ", static_cast<int64_t>(table[k * row + i]));
  }
  return absl::OkStatus();
}

absl::Status Checkpointer::WriteRecord(const Metadata& metadata, CheckpointManifest* manifest) {
  ASSIGN_OR_RETURN(manifest->metrics, parts_.monitor->Settle(manifest->step));
  TensorSaver record(/*layout=*/nullptr);
  RETURN_IF_ERROR(parts_.monitor->VisitState(&record));
  ASSIGN_OR_RETURN(
      manifest->checksums[kRecordFile],
      WriteSafetensors(directory_.Path(manifest->step, kRecordFile), record.tensors(), metadata));
  return absl::OkStatus();
}

absl::Status Checkpointer::Commit(const CheckpointManifest& manifest) {
  SavedStep saved{manifest, ManifestText(manifest), ""};
  ASSIGN_OR_RETURN(saved.record, ReadFile(directory_.Path(manifest.step, kRecordFile)));
  if (parts_.commit) return parts_.commit(saved);
  return InstallAndPrune(saved, directory_, plan_->config.checkpoint().keep());
}

}  // namespace starling
