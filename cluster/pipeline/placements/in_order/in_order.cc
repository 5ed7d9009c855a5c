// Workers take stages in the order of their ranks: of S stages, worker r has stage r mod S of
// replica r / S. If neighbouring ranks are close to each other, activations have short ways, and
// gradients long ones.
//
// Source: the runtime of Yuan et al., "Decentralized training of foundation models in heterogeneous
// environments" (NeurIPS 2022), places workers like this.
#include <memory>

#include "cluster/pipeline/placement.h"
#include "core/registry.h"
#include "google/protobuf/empty.pb.h"

namespace starling {
namespace {

class InOrderPlacement final : public Placement {
 public:
  static absl::StatusOr<std::unique_ptr<Placement>> Create(const google::protobuf::Empty&,
                                                           const Context& context) {
    return std::make_unique<InOrderPlacement>(context);
  }

  explicit InOrderPlacement(const Context& context) : context_(context) {}

  absl::StatusOr<Replicas> Place() const override {
    return InOrder(context_.workers, context_.stages);
  }

 private:
  const Context context_;
};

STARLING_REGISTER_PLUGIN(Placement, InOrderPlacement, google::protobuf::Empty,
                         PluginFacts{"in_order", "consecutive ranks hold the stages of one replica",
                                     "Yuan et al., NeurIPS 2022 (DT-FM)"});

}  // namespace
}  // namespace starling
