#include "optim/item_stream.h"

#include <algorithm>

#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/algorithm.h"

namespace starling {
namespace {

constexpr int64_t kItemBytes = 1 << 20;

absl::StatusOr<int64_t> CopyAndWait(Buffer from, Buffer to) {
  ops::Copy(from, to);
  if (from.place != to.place) RETURN_IF_ERROR(LinkedDevice()->Wait(CurrentQueue()));
  return from.count;
}

absl::Status StateMisfitError() {
  return absl::DataLossError("a peer's state does not fit this worker");
}

}  // namespace

absl::Status ItemStream::Visit(absl::string_view name, Buffer state) {
  if (IsErrorFeedback(name)) return absl::OkStatus();
  for (Buffer rest{state.data, state.bytes(), DType::kByte, state.place}; rest.count > 0;) {
    ASSIGN_OR_RETURN(const int64_t moved, Move(rest));
    rest = rest.Slice(moved, rest.count - moved);
  }
  return absl::OkStatus();
}

absl::Status ItemStream::VisitBytes(absl::string_view, std::string* state) {
  auto size = static_cast<int64_t>(state->size());
  RETURN_IF_ERROR(Visit("size", {&size, 1, DType::kI64}));
  if (size < 0) return StateMisfitError();
  state->resize(size);
  return Visit("bytes", {state->data(), size, DType::kByte});
}

absl::StatusOr<int64_t> ItemWriter::Move(Buffer bytes) {
  if (item_.size() == kItemBytes) {
    std::string full(1, kContinuedItem);
    full.swap(item_);  // GCC 12 warns wrongly about bounds when a string of known size is moved.
    RETURN_IF_ERROR(members_->SendItem(worker_, std::move(full)));
    item_.reserve(kItemBytes);
  }
  const auto used = static_cast<int64_t>(item_.size());
  const int64_t count = std::min(bytes.count, kItemBytes - used);
  item_.resize(used + count);
  return CopyAndWait(bytes.Slice(0, count), {&item_[used], count, DType::kByte});
}

absl::StatusOr<std::optional<char>> ItemReader::NextRecord() {
  if (!std::exchange(is_cut_short_, false)) {
    if (item_ && used_ < item_->size()) return StateMisfitError();
    ASSIGN_OR_RETURN(item_, members_->ReceiveItem());
  }
  if (!item_) return std::nullopt;
  if (item_->front() == kContinuedItem) return StateMisfitError();
  used_ = 1;
  return item_->front();
}

absl::StatusOr<int64_t> ItemReader::Move(Buffer bytes) {
  if (!is_cut_short_ && used_ == item_->size()) {
    if (used_ < kItemBytes) return StateMisfitError();  // Only a full item is continued.
    ASSIGN_OR_RETURN(item_, members_->ReceiveItem());
    used_ = 1;
    is_cut_short_ = !item_ || item_->front() != kContinuedItem;
  }
  if (is_cut_short_) return absl::AbortedError("the download was cut short");
  const int64_t count = std::min(bytes.count, static_cast<int64_t>(item_->size() - used_));
  char* const from = item_->data() + std::exchange(used_, used_ + count);
  return CopyAndWait({from, count, DType::kByte}, bytes.Slice(0, count));
}

}  // namespace starling
