#include "experiments/training/checkpoint/worker_file.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/training/measure/on_host.h"

namespace starling {

absl::Status WorkerFileLoader::Visit(absl::string_view name, Buffer state) {
  if (skipped_.count(std::string(name)) > 0) return absl::OkStatus();
  if (state.count != layout_->size) return VisitTensor(name, {state.count}, state);
  for (const TensorInfo& tensor : layout_->tensors) {
    RETURN_IF_ERROR(VisitTensor(absl::StrCat(name, "/", tensor.name), tensor.shape,
                                state.Slice(tensor.offset, tensor.count)));
  }
  return absl::OkStatus();
}

absl::Status WorkerFileLoader::VisitTensor(absl::string_view name, absl::Span<const int64_t> shape,
                                           Buffer state) {
  BrieflyOnHost host(&loader_, BrieflyOnHost::Access::kWrite);
  RETURN_IF_ERROR(host.VisitTensor(name, shape, state));
  file_->ReleasePages();
  return absl::OkStatus();
}

void WorkerFileLoader::SkipIfAbsent(const std::string& name) {
  const auto first = tensors_.lower_bound(name);
  if (first == tensors_.end() || !absl::StartsWith(first->first, name)) skipped_.insert(name);
}

void WorkerFileLoader::IgnoreAll(const std::string& prefix) {
  auto tensor = tensors_.lower_bound(prefix);
  while (tensor != tensors_.end() && absl::StartsWith(tensor->first, prefix)) {
    tensor = tensors_.erase(tensor);
  }
}

}  // namespace starling
