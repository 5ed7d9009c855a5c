// Neighbouring workers have the same stage: of D replicas, worker r has stage r / D. If
// neighbouring ranks are close to each other, gradients have short ways, and activations long ones.
// This is the opposite of `in_order`.
//
// If the network is known, the order of the stages and the pairs of neighbours are the cheapest
// ones (placement_cost.h).
#include <memory>
#include <numeric>
#include <vector>

#include "cluster/pipeline/placement.h"
#include "cluster/pipeline/placement_cost.h"
#include "core/registry.h"
#include "core/status.h"
#include "google/protobuf/empty.pb.h"

namespace starling {
namespace {

class ByStage final : public Placement {
 public:
  static absl::StatusOr<std::unique_ptr<Placement>> Create(const google::protobuf::Empty&,
                                                           const Context& context) {
    return std::make_unique<ByStage>(context);
  }

  explicit ByStage(const Context& context) : context_(context) {}

  absl::StatusOr<Replicas> Place() const override {
    std::vector<int> workers(context_.workers);
    std::iota(workers.begin(), workers.end(), 0);
    const StageGroups groups = CutIntoStages(workers, context_.stages);
    if (context_.cluster == nullptr) return Transposed(groups);
    ASSIGN_OR_RETURN(const PlacementCosts costs, PlacementCosts::For(context_, "", "by_stage"));
    return costs.Cheapest(groups);
  }

 private:
  const Context context_;
};

STARLING_REGISTER_PLUGIN(Placement, ByStage, google::protobuf::Empty,
                         PluginFacts{"by_stage", "consecutive ranks hold the same stage"});

}  // namespace
}  // namespace starling
