#include "optim/item_visitor.h"

#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/algorithm.h"

namespace starling {

absl::Status ItemVisitor::Visit(absl::string_view name, Buffer state) {
  if (state.count == 0 || IsErrorFeedback(name)) return absl::OkStatus();
  const size_t at = std::exchange(end_, end_ + state.bytes());
  if (!reads_) item_.resize(end_);
  if (end_ > item_.size()) return absl::DataLossError("a peer's state does not fit this worker");
  const Buffer own{state.data, state.bytes(), DType::kByte, state.place};
  const Buffer in_item{&item_[at], state.bytes(), DType::kByte};
  reads_ ? ops::Copy(in_item, own) : ops::Copy(own, in_item);
  return own.place == Place::kDevice ? LinkedDevice()->Wait(CurrentQueue()) : absl::OkStatus();
}

absl::Status ItemVisitor::VisitBytes(absl::string_view, std::string* state) {
  auto size = static_cast<int64_t>(state->size());
  RETURN_IF_ERROR(Visit("size", AsBuffer(absl::MakeSpan(&size, 1))));
  state->resize(size);
  return Visit("bytes", {state->data(), size, DType::kByte});
}

}  // namespace starling
