// Packs state into a string for a peer, which has the same state in the same order.
#ifndef OPTIM_ITEM_VISITOR_H_
#define OPTIM_ITEM_VISITOR_H_

#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "core/state.h"

namespace starling {

// Appends all state that it is shown, but for error feedback, to an item whose first byte is
// `kind`, or replaces it by what an item holds.
class ItemVisitor final : public StateVisitor {
 public:
  explicit ItemVisitor(char kind) : item_(1, kind), reads_(false) {}
  explicit ItemVisitor(std::string item) : item_(std::move(item)), reads_(true) {}

  std::string Release() { return std::move(item_); }

  absl::Status Visit(absl::string_view name, Buffer state) override;
  absl::Status VisitBytes(absl::string_view name, std::string* state) override;

 private:
  std::string item_;
  const bool reads_;
  size_t end_ = 1;
};

}  // namespace starling

#endif  // OPTIM_ITEM_VISITOR_H_
