// Finds the batch norms that a pattern for FedBN has missed.
#ifndef EXPERIMENTS_PLAN_SHARED_NORMS_H_
#define EXPERIMENTS_PLAN_SHARED_NORMS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "absl/types/span.h"
#include "core/state.h"
#include "optim/param_groups.h"

namespace starling {

// Visits a model's state, in which a running mean marks a batch norm, whatever its name.
class SharedNorms final : public StateVisitor {
 public:
  explicit SharedNorms(absl::Span<const std::string> local) : local_(local) {}

  absl::Status Visit(absl::string_view name, Buffer) override {
    const bool is_local = MatchesAny(local_, std::string(name));
    if (!absl::ConsumeSuffix(&name, ".running_mean")) return absl::OkStatus();
    has_local_ = has_local_ || is_local;
    if (!is_local) shared_.emplace_back(name);
    return absl::OkStatus();
  }
  absl::Status VisitBytes(absl::string_view, std::string*) override { return absl::OkStatus(); }

  // Adds a note if only some batch norms are local.
  void AddNote(std::vector<std::string>* notes) const {
    if (!has_local_ || shared_.empty()) return;
    notes->push_back(
        absl::StrCat("some batch norms are still shared; for FedBN, add them to local_parameters: ",
                     absl::StrJoin(shared_, ", ")));
  }

 private:
  const absl::Span<const std::string> local_;
  std::vector<std::string> shared_;
  bool has_local_ = false;
};

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_SHARED_NORMS_H_
