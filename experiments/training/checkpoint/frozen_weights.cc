#include "experiments/training/checkpoint/frozen_weights.h"

#include <cstring>
#include <memory>
#include <mutex>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/device/host_state.h"
#include "core/files/safetensors.h"
#include "core/ops/ops.h"
#include "core/state_tensors.h"
#include "core/status.h"
#include "experiments/record/checkpoints/checkpoint_directory.h"
#include "experiments/training/measure/on_host.h"

namespace starling {
namespace {

bool IsReal(DType type) { return type == DType::kF64 || IsNarrower(type, DType::kF64); }

class FrozenLoader final : public StateVisitor {
 public:
  std::vector<std::unique_ptr<SafetensorsFile>> files;
  bool is_worker_file = false;  // which need not have all, and has them in the parameters' type

  absl::Status Visit(absl::string_view name, Buffer state) override {
    return VisitTensor(name, {state.count}, state);
  }

  absl::Status VisitTensor(absl::string_view name, absl::Span<const int64_t> shape,
                           Buffer state) override {
    for (const auto& file : files) {
      const auto found = file->tensors().find(absl::StrCat(is_worker_file ? "model/" : "", name));
      if (found == file->tensors().end()) continue;
      Buffer stored = found->second.values;
      if (found->second.shape != shape ||
          (stored.type != state.type && !(IsReal(stored.type) && IsReal(state.type)))) {
        return absl::DataLossError(
            absl::StrCat("the frozen weight \"", name, "\" is ", DTypeName(stored.type), " [",
                         absl::StrJoin(found->second.shape, ", "), "], not ", DTypeName(state.type),
                         " [", absl::StrJoin(shape, ", "), "]"));
      }
      Arena converted;
      if (stored.type != state.type) {
        converted = Arena(state.count, state.type);
        ops::Convert(stored, converted.buffer());
        stored = converted.buffer();
      }
      // Other workers may read this memory already, but only after it has got these values.
      if (state.count > 0 && std::memcmp(stored.data, state.data, state.bytes()) != 0) {
        ops::Copy(stored, state);
      }
      file->ReleasePages();
      return absl::OkStatus();
    }
    if (is_worker_file) return absl::OkStatus();
    return absl::DataLossError(absl::StrCat("there is no frozen weight \"", name, "\""));
  }

  absl::Status VisitBytes(absl::string_view, std::string*) override { return absl::OkStatus(); }
};

}  // namespace

absl::StatusOr<int64_t> BytesOfFrozenWeights(Model* model) {
  int64_t bytes = 0;
  EachArray count([&](absl::string_view, Buffer state) {
    if (state.place != Place::kVirtual) bytes += state.bytes();
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(model->VisitFrozen(&count));
  return bytes;
}

absl::StatusOr<uint64_t> WriteFrozenWeights(const std::string& path, Model* model) {
  TensorSaver saver(/*layout=*/nullptr);
  HostState host(&saver);
  RETURN_IF_ERROR(model->VisitFrozen(&host));
  if (saver.tensors().empty()) return 0;
  return WriteSafetensors(path, saver.tensors(), {{"format", "pt"}});
}

absl::Status LoadFrozenWeights(const RunStart& start, int worker, Model* model) {
  if (start.source().empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const int64_t bytes, BytesOfFrozenWeights(model));
  if (bytes == 0) return absl::OkStatus();
  const CheckpointDirectory directory(start.source());
  FrozenLoader loader;
  // Nobody waits for a worker that is away, so the checkpoint's manifest may be pruned by now.
  CheckpointManifest manifest;
  manifest.checksums.insert(start.frozen().begin(), start.frozen().end());
  for (const auto& [name, checksum] : manifest.checksums) {
    ASSIGN_OR_RETURN(loader.files.emplace_back(), directory.OpenFile(manifest, name));
  }
  if (loader.files.empty()) {
    loader.is_worker_file = true;
    ASSIGN_OR_RETURN(manifest, directory.ReadManifest(start.step()));
    for (int other = 0; other < manifest.workers; ++other) {
      if (manifest.checksums.count(WorkerFile(worker)) == 0) worker = other;  // It was away.
    }
    ASSIGN_OR_RETURN(loader.files.emplace_back(), directory.OpenFile(manifest, WorkerFile(worker)));
  }
  // The workers of a process share the memory of these weights.
  static std::mutex mutex;
  const std::lock_guard<std::mutex> lock(mutex);
  BrieflyOnHost host(&loader, BrieflyOnHost::Access::kWrite);
  return WithContext(model->VisitFrozen(&host),
                     absl::StrCat("checkpoint ", directory.Path(start.step())));
}

}  // namespace starling
