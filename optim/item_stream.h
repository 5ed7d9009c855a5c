// Carries state to a worker that joins as a row of short items (comm/live/members.h). So a donor
// holds one snapshot, which shrinks as it is sent, and the joiner receives in place.
#ifndef OPTIM_ITEM_STREAM_H_
#define OPTIM_ITEM_STREAM_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "comm/live/members.h"
#include "core/state.h"

namespace starling {

// Both ends visit the same state in the same order. Error feedback stays behind.
class ItemStream : public StateVisitor {
 public:
  absl::Status Visit(absl::string_view name, Buffer state) final;
  absl::Status VisitBytes(absl::string_view name, std::string* state) final;

 private:
  // Moves the first of these bytes, and returns how many.
  virtual absl::StatusOr<int64_t> Move(Buffer bytes) = 0;
};

// Gives one record to `worker`. Its first item begins with `kind`.
class ItemWriter final : public ItemStream {
 public:
  ItemWriter(Members* members, int worker, char kind)
      : members_(members), worker_(worker), item_(1, kind) {}

  absl::Status Finish() { return members_->SendItem(worker_, std::move(item_)); }

 private:
  absl::StatusOr<int64_t> Move(Buffer bytes) override;

  Members* const members_;
  const int worker_;
  std::string item_;
};

class ItemReader final : public ItemStream {
 public:
  explicit ItemReader(Members* members) : members_(members) {}

  // Returns the next record's kind, or nothing when Members::Enter is due.
  absl::StatusOr<std::optional<char>> NextRecord();

  // Whether a visit has failed only because the download has ended or begun anew.
  bool is_cut_short() const { return is_cut_short_; }

 private:
  absl::StatusOr<int64_t> Move(Buffer bytes) override;

  Members* const members_;
  std::optional<std::string> item_;
  size_t used_ = 0;
  bool is_cut_short_ = false;
};

}  // namespace starling

#endif  // OPTIM_ITEM_STREAM_H_
