#include "experiments/training/checkpoint/checkpoint.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/buffer.h"
#include "core/config/text.h"
#include "core/device/host_state.h"
#include "core/ops/ops.h"
#include "core/state_tensors.h"
#include "core/status.h"
#include "experiments/record/era_log.h"

namespace starling {
namespace {

bool IsFloat(DType type) { return type == DType::kF32 || type == DType::kF64; }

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

}  // namespace

CheckpointManifest ManifestOf(const Plan& plan, int64_t step) {
  CheckpointManifest manifest;
  manifest.step = step;
  manifest.workers = plan.config.workers();
  manifest.config = PrintText(plan.config);
  manifest.fingerprints = plan.fingerprints;
  return manifest;
}

absl::Status Checkpointer::Restore(bool was_there) {
  if (!start_.source().empty() && was_there) {
    const CheckpointDirectory directory(start_.source());
    RETURN_IF_ERROR(WithContext(Load(directory, start_.step()),
                                absl::StrCat("checkpoint ", directory.Path(start_.step()))));
  }
  if (!start_.source().empty() && start_.source() == start_.run_directory()) {
    saved_step_ = start_.step();
  }
  // If the run goes back to an earlier checkpoint, its later ones are no longer valid.
  if (collectives_->leads() && !start_.run_directory().empty()) {
    RETURN_IF_ERROR(CheckpointDirectory(start_.run_directory()).RemoveAfter(saved_step_));
  }
  first_step_ = start_.step();
  first_seconds_ = comm_->clock().NowSeconds();
  // All workers wait here, so that nobody writes a checkpoint before the old ones are removed.
  return CheckRoom();
}

absl::Status Checkpointer::CheckRoom() {
  SizeVisitor own;
  RETURN_IF_ERROR(visit_(&own));
  ASSIGN_OR_RETURN(const auto sizes, collectives_->Gather(static_cast<double>(own.bytes())));
  const double bytes = std::accumulate(sizes.begin(), sizes.end(), 0.0);
  if (!collectives_->leads() || !IsUsed() || bytes == 0) return absl::OkStatus();
  const Checkpoint& config = plan_->config.checkpoint();
  // A new checkpoint is complete before the oldest one is removed.
  const double needed = config.every_steps() > 0 ? bytes * (config.keep() + 1) : bytes;
  return CheckpointDirectory(start_.run_directory()).CheckRoom(needed);
}

absl::Status Checkpointer::Load(const CheckpointDirectory& directory, int64_t step) {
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
  TensorLoader loader(layout_, &file->tensors());
  HostState host(&loader);
  RETURN_IF_ERROR(visit_(&host));
  RETURN_IF_ERROR(host.PutBack());
  PrefixVisitor totals("totals/", &loader);
  RETURN_IF_ERROR(comm_->recorder().VisitTotals(&totals));
  return loader.CheckAllUsed();
}

absl::Status Checkpointer::ChooseInterval(int64_t step, double began) {
  constexpr double kSecondsBetweenLosses = 600;
  const double now = comm_->clock().NowSeconds();
  const double seconds = std::sqrt(2 * (now - began) * kSecondsBetweenLosses);
  const double step_seconds =
      (began - first_seconds_) / static_cast<double>(std::max<int64_t>(step - first_step_, 1));
  first_step_ = step;
  first_seconds_ = now;
  // The first member decides, since all must save after the same step.
  ASSIGN_OR_RETURN(const auto steps, collectives_->Gather(seconds / step_seconds));
  every_steps_ = static_cast<int64_t>(std::clamp(steps[0], 1.0, 1e9));
  return absl::OkStatus();
}

absl::Status Checkpointer::Save(int64_t step, Model* model) {
  if (step == saved_step_ || !IsUsed()) return absl::OkStatus();
  const double began = comm_->clock().NowSeconds();
  const CheckpointDirectory directory(start_.run_directory());
  RETURN_IF_ERROR(directory.Begin(step));
  TensorSaver saver(layout_);
  HostState host(&saver);
  RETURN_IF_ERROR(visit_(&host));
  PrefixVisitor totals("totals/", &saver);
  RETURN_IF_ERROR(comm_->recorder().VisitTotals(&totals));
  Metadata metadata = MetadataOf(step);
  for (const auto& [other, name] : model->other_names()) {
    metadata[absl::StrCat(kOtherName, other)] = name;
  }
  const int stages = static_cast<int>(plan_->replicas[0].size());  // which write the average
  const StagePlace place = plan_->PlaceOf(comm_->rank());
  const bool cut = StagesOf(plan_->config) > 1;
  Metadata own = metadata;
  if (cut) own[kPlace] = place.text();
  const std::string file = WorkerFile(comm_->rank());
  ASSIGN_OR_RETURN(const uint64_t checksum,
                   WriteSafetensors(directory.Path(step, file), saver.tensors(), own));
  const std::string average = AverageFile(place.stage, stages);
  ASSIGN_OR_RETURN(const uint64_t average_checksum,
                   WriteAverage(directory.Path(step, average), metadata, model));
  // Each worker sends its checksum after it has written its file. When all checksums are here, all
  // files are written.
  ASSIGN_OR_RETURN(const auto checksums, collectives_->GatherBits(checksum));
  std::vector<uint64_t> averages = {average_checksum};
  if (cut) {
    ASSIGN_OR_RETURN(averages, collectives_->GatherBits(average_checksum));
  }
  saved_step_ = step;
  if (chooses_interval_) RETURN_IF_ERROR(ChooseInterval(step, began));
  if (!collectives_->leads()) return absl::OkStatus();
  CheckpointManifest manifest = ManifestOf(*plan_, step);
  manifest.changes = {start_.changes().begin(), start_.changes().end()};
  for (size_t k = 0; k < checksums.size(); ++k) {
    manifest.checksums[WorkerFile(collectives_->members()[k])] = checksums[k];
  }
  for (size_t k = 0; k < averages.size(); ++k) {
    if (averages[k] == 0) continue;
    const int stage = cut ? plan_->PlaceOf(static_cast<int>(k)).stage : 0;
    manifest.checksums[AverageFile(stage, stages)] = averages[k];
  }
  return Commit(directory, std::move(manifest));
}

absl::StatusOr<uint64_t> Checkpointer::WriteAverage(const std::string& path,
                                                    const Metadata& metadata, Model* model) {
  RETURN_IF_ERROR(evaluator_->UpdateAverage());
  TensorSaver saver(/*layout=*/nullptr);
  HostState host(&saver);
  RETURN_IF_ERROR(model->VisitState(&host));
  TensorMap tensors = saver.tensors();
  int64_t count = 0;
  for (const auto& [name, tensor] : tensors) {
    if (IsFloat(tensor.values.type)) count += tensor.values.count;
  }
  // All statistics are summed over the workers in a single exchange. Counters need no sum, because
  // they are equal on all workers.
  const Arena sum(count, DType::kF64);
  std::vector<Arena> averages;
  const auto each = [&](const auto& body) {
    int64_t offset = 0;
    for (auto& [name, tensor] : tensors) {
      if (!IsFloat(tensor.values.type)) continue;
      body(sum.buffer().Slice(offset, tensor.values.count), &tensor.values);
      offset += tensor.values.count;
    }
  };
  each([](Buffer part, const Buffer* values) { ops::Convert(*values, part); });
  if (count > 0) RETURN_IF_ERROR(replicas_->Sum(sum.buffer()));
  if (!replicas_->leads()) return 0;
  ops::Scale(1.0 / static_cast<double>(replicas_->members().size()), sum.buffer());
  each([&](Buffer part, Buffer* values) {
    *values = averages.emplace_back(part.count, values->type).buffer();
    ops::Convert(part, *values);
  });
  ASSIGN_OR_RETURN(const Buffer average, host.OnHost(evaluator_->average()));
  for (const TensorInfo& tensor : model->layout().tensors) {
    tensors[tensor.name] = {tensor.shape, average.Slice(tensor.offset, tensor.count)};
  }
  return WriteSafetensors(path, tensors, metadata);
}

absl::Status Checkpointer::Commit(const CheckpointDirectory& directory,
                                  CheckpointManifest manifest) {
  ASSIGN_OR_RETURN(manifest.metrics, monitor_->Settle(manifest.step));
  TensorSaver record(/*layout=*/nullptr);
  RETURN_IF_ERROR(monitor_->VisitState(&record));
  ASSIGN_OR_RETURN(manifest.checksums[kRecordFile],
                   WriteSafetensors(directory.Path(manifest.step, kRecordFile), record.tensors(),
                                    MetadataOf(manifest.step)));
  // A lead that was frozen may wake up and finish a checkpoint after the others have gone on
  // without it.
  if (start_.eras() > 0) {
    ASSIGN_OR_RETURN(const std::vector<EraRecord> eras, ReadEras(directory.run_directory()));
    if (static_cast<int64_t>(eras.size()) != start_.eras()) {
      return absl::UnavailableError("the other workers have gone on without this one");
    }
  }
  RETURN_IF_ERROR(directory.Commit(manifest));
  return directory.Prune(plan_->config.checkpoint().keep());
}

}  // namespace starling
