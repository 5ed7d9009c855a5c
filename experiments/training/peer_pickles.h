#ifndef EXPERIMENTS_TRAINING_PEER_PICKLES_H_
#define EXPERIMENTS_TRAINING_PEER_PICKLES_H_

#include <string>

#include "absl/strings/match.h"
#include "core/state.h"
#include "core/status.h"
#include "models/model.h"

namespace starling {

// Puts a zero byte before the pickles that a model takes from another process, by which
// models/python/attributes.py tells them from those of its own disk.
class PeerPickleMarker final : public StateVisitor {
 public:
  explicit PeerPickleMarker(StateVisitor* item) : item_(item) {}

  absl::Status Visit(absl::string_view name, Buffer state) override {
    return item_->Visit(name, state);
  }
  absl::Status VisitBytes(absl::string_view name, std::string* state) override {
    if (!absl::StrContains(name, Model::kUnexported)) return item_->VisitBytes(name, state);
    const std::string own = *state;
    RETURN_IF_ERROR(item_->VisitBytes(name, state));
    if (*state != own) state->insert(0, 1, '\0');
    return absl::OkStatus();
  }

 private:
  StateVisitor* const item_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_PEER_PICKLES_H_
