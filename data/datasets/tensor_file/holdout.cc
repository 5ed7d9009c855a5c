#include "data/datasets/tensor_file/holdout.h"

#include "absl/strings/str_cat.h"
#include "data/class_coverage.h"
#include "data/dataset.h"
#include "data/datasets/tensor_file/columns.h"
#include "data/datasets/tensor_file/stratified.h"

namespace starling {
namespace {

constexpr char kSortedByClass[] =
    "the examples seem to be sorted by class, so validation and test examples come from all "
    "classes alike and not from the end (dataset.config.holdout)";

absl::StatusOr<RowsBySplit> Stratify(const TensorFileConfig& config, const HoldoutPool& pool,
                                     std::vector<std::string>* notes) {
  if (config.holdout() == TensorFileConfig::END) return RowsBySplit();
  const bool asked = config.holdout() == TensorFileConfig::STRATIFIED;
  if (pool.labels.empty()) {
    if (asked) return TensorFileError("holdout is STRATIFIED, but no field has labels");
    return RowsBySplit();
  }
  const auto train = absl::MakeConstSpan(pool.labels).first(pool.sizes[0]);
  const auto held_out = absl::MakeConstSpan(pool.labels).subspan(pool.sizes[0]);
  const bool sorted = !ClassesMissedByDesign(held_out, train).empty() ||
                      !ClassesMissedByDesign(train, held_out).empty();
  if (held_out.empty() || !(asked || sorted)) return RowsBySplit();
  if (!asked) notes->emplace_back(kSortedByClass);
  return StratifiedSplits(pool.labels, pool.sizes[1], pool.sizes[2]);
}

absl::StatusOr<RowsBySplit> SplitByGroups(const TensorFileConfig& config, const HoldoutPool& pool,
                                          std::vector<std::string>* notes) {
  const TensorFileConfig::Holdout holdout = config.holdout();
  if (config.group_holdout() == TensorFileConfig::WHOLE) {
    if (holdout == TensorFileConfig::STRATIFIED) {
      return TensorFileError(
          "group_holdout WHOLE divides no group, so holdout cannot be STRATIFIED");
    }
    const TensorFileConfig::Field& field = config.field(0);
    auto splits = SplitBetweenGroups(
        pool.groups, field.validation().empty() ? config.validation_share() : 0,
        field.test().empty() ? config.test_share() : 0, holdout == TensorFileConfig::END);
    if (splits.ok()) return splits;
    return TensorFileError(
        absl::StrCat(splits.status().message(),
                     "; lower validation_share or test_share, or set group_holdout to "
                     "WITHIN"));
  }
  const int64_t validation = pool.sizes[1], test = pool.sizes[2];
  if (validation + test == 0) return RowsBySplit();
  RowsBySplit splits = SplitAtEndsOfGroups(pool.groups, validation, test);
  const bool sorted =
      holdout == TensorFileConfig::AUTO && EndsOfGroupsAreBiased(splits, pool.groups, pool.labels);
  if (sorted) notes->emplace_back(kSortedByClass);
  if (sorted || holdout == TensorFileConfig::STRATIFIED) {
    splits = SplitEvenlyInGroups(pool.groups, pool.labels, validation, test);
  }
  if (const auto held = static_cast<int64_t>(splits[1].size() + splits[2].size());
      held < validation + test) {
    notes->push_back(absl::StrCat("every group keeps a training example, so ", held,
                                  " examples are held out and not ", validation + test,
                                  "; dataset.config.group_holdout: WHOLE holds out whole groups"));
  }
  return splits;
}

}  // namespace

absl::StatusOr<std::array<int64_t, 3>> HoldoutSizes(const TensorFileConfig& config, int64_t total) {
  const auto count = [&](Split split, double share) -> int64_t {
    if (!PlaceOfSplit(config.field(0), split).empty()) return 0;
    return static_cast<int64_t>(share * static_cast<double>(total));
  };
  const int64_t validation = count(Split::kValidation, config.validation_share());
  const int64_t test = count(Split::kTest, config.test_share());
  if (validation + test >= total) {
    return TensorFileError(absl::StrCat("validation_share ", config.validation_share(),
                                        " and test_share ", config.test_share(),
                                        " leave nothing of ", total, " examples to train on"));
  }
  return std::array<int64_t, 3>{total - validation - test, validation, test};
}

absl::StatusOr<RowsBySplit> HoldoutRows(const TensorFileConfig& config, const HoldoutPool& pool,
                                        std::vector<std::string>* notes) {
  if (pool.groups.empty() && config.group_holdout() == TensorFileConfig::WHOLE) {
    return TensorFileError("group_holdout is WHOLE, but group_by is not set");
  }
  if (pool.groups.empty() || config.group_holdout() == TensorFileConfig::IGNORE) {
    return Stratify(config, pool, notes);
  }
  return SplitByGroups(config, pool, notes);
}

}  // namespace starling
