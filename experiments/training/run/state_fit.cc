#include "experiments/training/run/state_fit.h"

#include <set>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/communicator.h"
#include "comm/rehearsal/rehearsal.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "core/state.h"
#include "core/state_tensors.h"
#include "core/status.h"
#include "experiments/plan/migration/format.h"
#include "experiments/training/rehearsal/dry_engine.h"

namespace starling {
namespace {

constexpr char kOptimizer[] = "optimizer/", kAlgorithm[] = "algorithm/", kScale[] = "loss_scale";

// Returns the names of what the optimizer, the algorithm and the scaling of losses keep, such as
// "optimizer/momentum". The names of the model's tensors, which may follow, are left out.
std::set<std::string> KeptIn(const TensorMap& tensors) {
  std::set<std::string> kept;
  for (const auto& [name, tensor] : tensors) {
    if (absl::StartsWith(name, kScale)) kept.insert(kScale);
    if (!absl::StartsWith(name, kOptimizer) && !absl::StartsWith(name, kAlgorithm)) continue;
    if (IsOptionalState(name)) continue;
    kept.insert(name.substr(0, name.find('/', name.find('/') + 1)));
  }
  return kept;
}

// Returns what worker 0 of the plan would keep. All workers start as they do in a training, but
// with a small model, and make no step.
absl::StatusOr<std::set<std::string>> KeptBy(const Plan& plan) {
  std::set<std::string> kept;
  Rehearsal world(ReplicasOf(plan.config), plan.config.workers_per_node());
  RETURN_IF_ERROR(world.Run([&](Communicator* comm) -> absl::Status {
    ASSIGN_OR_RETURN(const auto dry, DryEngine::Start(plan, comm));
    if (comm->rank() != 0) return absl::OkStatus();
    TensorSaver saver(&dry->layout());
    RETURN_IF_ERROR(dry->engine()->VisitState(&saver));
    kept = KeptIn(saver.tensors());
    return absl::OkStatus();
  }));
  if (plan.config.train().autocast() == Train::F16) kept.insert(kScale);
  return kept;
}

}  // namespace

absl::Status CheckStateFits(const Plan& plan, const TensorMap& saved, int format) {
  for (const TensorInfo& tensor : plan.layout.tensors) {
    const auto found = saved.find(absl::StrCat("parameters/", tensor.name));
    if (found == saved.end()) {
      return absl::FailedPreconditionError(
          absl::StrCat("there is no parameter \"", tensor.name, "\""));
    }
    const ShapedBuffer& values = found->second;
    if (values.shape == tensor.shape && values.values.type == plan.dtype) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("the parameter \"", tensor.name, "\" is ", DTypeName(values.values.type), " [",
                     absl::StrJoin(values.shape, ", "), "], not ", DTypeName(plan.dtype), " [",
                     absl::StrJoin(tensor.shape, ", "), "]"));
  }
  if (ReplicasOf(plan.config) > kLargestRehearsedWorld) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::set<std::string> needed, KeptBy(plan));
  const std::set<std::string> kept = KeptIn(saved);
  const std::vector<std::string> optional = StateAddedAfter(format);
  for (const std::string& name : needed) {
    if (kept.count(name) == 0 && !absl::c_linear_search(optional, name)) {
      return absl::FailedPreconditionError(absl::StrCat("there is no ", name));
    }
  }
  for (const std::string& name : kept) {
    if (needed.count(name) == 0) {
      return absl::FailedPreconditionError(absl::StrCat("nothing needs its ", name));
    }
  }
  return absl::OkStatus();
}

}  // namespace starling
