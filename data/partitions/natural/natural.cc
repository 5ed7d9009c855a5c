// Keeps together what belongs together: all examples of one writer, user or hospital go to the same
// worker. The data set says which group each example belongs to.
//
//   * With as many groups as workers, worker r gets group r, in the order of the groups' numbers.
//   * With more groups, they are shuffled by the stream (seed, kPartition, 0, 0), and worker r of n
//     gets those at places r, r + n, r + 2n, ...
//
// Source: Caldas et al., "LEAF: A Benchmark for Federated Settings", 2018, whose data are divided
// by writers and users. FedML and Flower call this the natural partition, too.
#include <algorithm>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "data/partition.h"
#include "data/partitions/natural/natural.pb.h"

namespace starling {
namespace {

class Natural final : public Partition {
 public:
  static absl::StatusOr<std::unique_ptr<Partition>> Create(const NaturalConfig&,
                                                           const Partition::Context& context) {
    return std::make_unique<Natural>(context);
  }

  explicit Natural(const Partition::Context& context) : context_(context) {}

  absl::StatusOr<Assignment> Assign() const override {
    if (context_.groups.empty()) {
      return absl::InvalidArgumentError(
          "partition \"natural\" divides the examples by their groups, such as writers or users, "
          "and this data set names none; data sets \"tensor_file\" and \"python\" take them as "
          "group_by, and partition \"dirichlet\" divides by labels");
    }
    std::map<int64_t, std::vector<int64_t>> by_number;
    for (size_t example = 0; example < context_.groups.size(); ++example) {
      by_number[context_.groups[example]].push_back(static_cast<int64_t>(example));
    }
    const size_t workers = context_.workers;
    if (by_number.size() < workers) {
      return absl::InvalidArgumentError(absl::StrCat(
          "partition \"natural\": the ", context_.examples, " examples belong to ",
          by_number.size(), " groups, too few for ", workers,
          " workers, because no group is divided; set workers to ", by_number.size(), " or less"));
    }
    std::vector<std::vector<int64_t>> groups;
    for (auto& [number, examples] : by_number) groups.push_back(std::move(examples));
    if (groups.size() > workers) {
      Random random(StreamKey(context_.seed, Purpose::kPartition, 0, 0));
      random.Shuffle(absl::MakeSpan(groups));
    }

    Assignment assignment;
    assignment.owned.resize(workers);
    for (size_t i = 0; i < groups.size(); ++i) {
      auto& owned = assignment.owned[i % workers];
      owned.insert(owned.end(), groups[i].begin(), groups[i].end());
    }
    for (auto& owned : assignment.owned) std::sort(owned.begin(), owned.end());
    return assignment;
  }

 private:
  const Partition::Context context_;
};

STARLING_REGISTER_PLUGIN(Partition, Natural, NaturalConfig,
                         PluginFacts{"natural",
                                     "non-IID: split by group, such as writer or hospital",
                                     "Caldas et al., LEAF, 2018",
                                     {"natural_id"},
                                     "data sets with groups, at least as many as workers"});

}  // namespace
}  // namespace starling
