// Deals the workers out to the stages at random. It is what other placements are compared with.
//
// The workers are shuffled with the stream (seed, kPlacement, 0, 0), and stage k of D replicas gets
// those from k D up to (k + 1) D. If the network is known, the order of the stages and the pairs of
// neighbours are then the cheapest ones (placement_cost.h), as in the published baseline.
//
// Source: the baseline "random" of Yuan et al., "Decentralized training of foundation models in
// heterogeneous environments" (NeurIPS 2022).
#include "core/random/random.h"

#include <memory>
#include <numeric>
#include <vector>

#include "absl/types/span.h"
#include "cluster/pipeline/placement.h"
#include "cluster/pipeline/placement_cost.h"
#include "core/registry.h"
#include "core/status.h"
#include "google/protobuf/empty.pb.h"

namespace starling {
namespace {

class RandomPlacement final : public Placement {
 public:
  static absl::StatusOr<std::unique_ptr<Placement>> Create(const google::protobuf::Empty&,
                                                           const Context& context) {
    return std::make_unique<RandomPlacement>(context);
  }

  explicit RandomPlacement(const Context& context) : context_(context) {}

  absl::StatusOr<Replicas> Place() const override {
    std::vector<int> workers(context_.workers);
    std::iota(workers.begin(), workers.end(), 0);
    Random(StreamKey(context_.seed, Purpose::kPlacement, 0, 0)).Shuffle(absl::MakeSpan(workers));
    const StageGroups groups = CutIntoStages(workers, context_.stages);
    if (context_.cluster == nullptr) return Transposed(groups);
    ASSIGN_OR_RETURN(const PlacementCosts costs, PlacementCosts::For(context_, "", "random"));
    return costs.Cheapest(groups);
  }

 private:
  const Context context_;
};

STARLING_REGISTER_PLUGIN(Placement, RandomPlacement, google::protobuf::Empty,
                         PluginFacts{"random", "stages are assigned at random",
                                     "Yuan et al., NeurIPS 2022 (baseline of DT-FM)"});

}  // namespace
}  // namespace starling
