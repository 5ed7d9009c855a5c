#include "data/group_splits.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <map>
#include <set>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "core/random/random.h"
#include "data/class_coverage.h"

namespace starling {
namespace {

using RowsOfGroups = std::vector<std::vector<int64_t>>;

// Groups come in the order of their first examples, so their names make no difference.
RowsOfGroups MembersOfGroups(absl::Span<const int64_t> groups) {
  std::map<int64_t, size_t> places;
  RowsOfGroups members;
  for (size_t row = 0; row < groups.size(); ++row) {
    const auto [place, is_new] = places.emplace(groups[row], members.size());
    if (is_new) members.emplace_back();
    members[place->second].push_back(static_cast<int64_t>(row));
  }
  return members;
}

Random RandomOfSplits() {
  return Random(StreamKey(/*seed=*/0, Purpose::kPartition, /*worker=*/0, /*step=*/0));
}

// Returns whether `place` is one of `count` evenly spaced ones among `size`.
bool IsEvenlyTaken(int64_t place, int64_t count, int64_t size) {
  return ((place + 1) * count + size / 2) / size > (place * count + size / 2) / size;
}

RowsBySplit InRisingOrder(RowsBySplit splits) {
  for (std::vector<int64_t>& rows : splits) std::sort(rows.begin(), rows.end());
  return splits;
}

// One stride runs through all groups, so that the fractions of small groups add up.
RowsBySplit DealFromGroups(const RowsOfGroups& members, int64_t examples, int64_t validation,
                           int64_t test, bool from_end) {
  RowsBySplit splits;
  int64_t place = 0, held = 0;
  for (const std::vector<int64_t>& rows : members) {
    std::vector<size_t> targets(rows.size());  // the split of each row
    size_t kept = rows.size();
    for (size_t& target : targets) {
      if (!IsEvenlyTaken(place++, validation + test, examples) || kept == 1) continue;
      target = IsEvenlyTaken(held++, test, validation + test) ? 2 : 1;
      --kept;
    }
    if (from_end) std::sort(targets.begin(), targets.end());
    for (size_t i = 0; i < rows.size(); ++i) splits[targets[i]].push_back(rows[i]);
  }
  return InRisingOrder(std::move(splits));
}

using TrainedAndHeld = std::array<std::vector<int32_t>, 2>;

bool MissEachOthersClasses(const TrainedAndHeld& labels) {
  return !ClassesMissedByDesign(labels[0], labels[1]).empty() ||
         !ClassesMissedByDesign(labels[1], labels[0]).empty();
}

}  // namespace

RowsBySplit SplitAtEndsOfGroups(absl::Span<const int64_t> groups, int64_t validation,
                                int64_t test) {
  return DealFromGroups(MembersOfGroups(groups), static_cast<int64_t>(groups.size()), validation,
                        test, /*from_end=*/true);
}

RowsBySplit SplitEvenlyInGroups(absl::Span<const int64_t> groups, absl::Span<const int32_t> labels,
                                int64_t validation, int64_t test) {
  RowsOfGroups members = MembersOfGroups(groups);
  Random random = RandomOfSplits();
  for (std::vector<int64_t>& rows : members) {
    if (labels.empty()) break;
    std::map<int32_t, std::vector<int64_t>> by_label;
    for (const int64_t row : rows) by_label[labels[row]].push_back(row);
    // In a fixed order, the stride would meet the same class in all groups of equal size.
    RowsOfGroups classes;
    for (auto& entry : by_label) classes.push_back(std::move(entry.second));
    random.Shuffle(absl::MakeSpan(classes));
    rows.clear();
    for (const std::vector<int64_t>& some : classes)
      rows.insert(rows.end(), some.begin(), some.end());
  }
  return DealFromGroups(members, static_cast<int64_t>(groups.size()), validation, test,
                        /*from_end=*/false);
}

bool EndsOfGroupsAreBiased(const RowsBySplit& splits, absl::Span<const int64_t> groups,
                           absl::Span<const int32_t> labels) {
  if (labels.empty()) return false;
  TrainedAndHeld all;
  size_t in_biased = 0;  // examples in groups whose own end is biased
  size_t repeats = 0;    // examples that follow one of their class, in groups with several classes
  bool in_blocks = true;
  for (const std::vector<int64_t>& rows : MembersOfGroups(groups)) {
    TrainedAndHeld own;
    std::set<int32_t> classes;
    size_t blocks = 0;
    for (size_t i = 0; i < rows.size(); ++i) {
      const int32_t label = labels[rows[i]];
      const size_t side = std::binary_search(splits[0].begin(), splits[0].end(), rows[i]) ? 0 : 1;
      own[side].push_back(label);
      all[side].push_back(label);
      classes.insert(label);
      if (i == 0 || label != labels[rows[i - 1]]) ++blocks;
    }
    if (MissEachOthersClasses(own)) in_biased += rows.size();
    in_blocks = in_blocks && blocks == classes.size();
    if (classes.size() > 1) repeats += rows.size() - blocks;
  }
  // One group in a hundred looks biased by chance. Small groups never do, but together they show
  // their order if each has its classes in blocks.
  constexpr size_t kTellingRepeats = 16;
  return MissEachOthersClasses(all) || 10 * in_biased >= labels.size() ||
         (in_blocks && repeats >= kTellingRepeats);
}

absl::StatusOr<RowsBySplit> SplitBetweenGroups(absl::Span<const int64_t> groups,
                                               double validation_share, double test_share,
                                               bool from_end) {
  RowsOfGroups members = MembersOfGroups(groups);
  if (!from_end) RandomOfSplits().Shuffle(absl::MakeSpan(members));
  const auto all = static_cast<int64_t>(members.size());
  const auto count = [all](double share) {
    return std::max<int64_t>(share > 0 ? 1 : 0, std::llround(share * static_cast<double>(all)));
  };
  const int64_t validation = count(validation_share), test = count(test_share);
  const int64_t train = all - validation - test;
  if (train < 1) {
    return absl::InvalidArgumentError(absl::StrCat("holding out ", validation + test, " of the ",
                                                   all, " groups leaves none to train on"));
  }
  RowsBySplit splits;
  for (int64_t i = 0; i < all; ++i) {
    std::vector<int64_t>& rows = splits[i < train ? 0 : i < train + validation ? 1 : 2];
    rows.insert(rows.end(), members[i].begin(), members[i].end());
  }
  return InRisingOrder(std::move(splits));
}

}  // namespace starling
