// Every worker may read every example. In each epoch all examples are shuffled and dealt out to the
// workers (data/sampler.h). So the global batches are the same as for a single worker.
#include <memory>

#include "core/registry.h"
#include "data/partition.h"
#include "data/partitions/iid/iid.pb.h"

namespace starling {
namespace {

class Iid final : public Partition {
 public:
  static absl::StatusOr<std::unique_ptr<Partition>> Create(const IidConfig&,
                                                           const Partition::Context&) {
    return std::make_unique<Iid>();
  }

  absl::StatusOr<Assignment> Assign() const override { return Assignment{/*shared=*/true, {}}; }
};

STARLING_REGISTER_PLUGIN(Partition, Iid, IidConfig,
                         PluginFacts{"iid", "IID: all examples, reshuffled and split in each epoch",
                                     /*source=*/"", /*aliases=*/{}, /*limits=*/""});

}  // namespace
}  // namespace starling
