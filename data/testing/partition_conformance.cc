#include "data/testing/partition_conformance.h"

#include <algorithm>
#include <utility>

#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/testing/test_graph.h"
#include "gmock/gmock.h"

namespace starling {
namespace {

using testing::HasSubstr;

constexpr int64_t kExamples = 1100, kClasses = 10;

const std::vector<int32_t>& Labels() {
  static const auto* const labels = new std::vector<int32_t>(UnevenLabels(kExamples, kClasses));
  return *labels;
}

absl::StatusOr<Assignment> AssignLabelled(const PluginRef& ref, int workers, uint64_t seed) {
  return Assign(ref, workers, seed, kExamples, Labels(), kClasses);
}

// Expects that the assignment is shared, or that every example has exactly one owner and every
// worker owns some.
void ExpectCovers(const Assignment& assignment, int workers, int64_t examples) {
  if (assignment.shared) {
    EXPECT_TRUE(assignment.owned.empty());
    return;
  }
  ASSERT_EQ(static_cast<int>(assignment.owned.size()), workers);
  std::vector<int> owners(examples, 0);
  for (const std::vector<int64_t>& owned : assignment.owned) {
    EXPECT_FALSE(owned.empty());
    EXPECT_TRUE(std::is_sorted(owned.begin(), owned.end()));
    for (int64_t example : owned) {
      ASSERT_TRUE(example >= 0 && example < examples) << example;
      ++owners[example];
    }
  }
  EXPECT_EQ(std::count(owners.begin(), owners.end(), 1), examples);
}

}  // namespace

std::string PartitionCaseName(const testing::TestParamInfo<PluginRef>& info) {
  return info.param.name();
}

absl::StatusOr<Assignment> Assign(const PluginRef& ref, int workers, uint64_t seed,
                                  int64_t examples, absl::Span<const int32_t> labels,
                                  int64_t classes) {
  Partition::Context context;
  context.workers = workers;
  context.seed = seed;
  context.examples = examples;
  context.labels = labels;
  context.classes = classes;
  const std::vector<int64_t> groups(labels.begin(), labels.end());
  context.groups = groups;
  const TestGraph graph(examples, RandomEdges(static_cast<int32_t>(examples)));
  context.graph = &graph;
  return Assign(ref, context);
}

absl::StatusOr<Assignment> Assign(const PluginRef& ref, const Partition::Context& context) {
  ASSIGN_OR_RETURN(const auto partition, Registry<Partition>::Global().Create(ref, context));
  return partition->Assign();
}

std::vector<int32_t> UnevenLabels(int64_t examples, int64_t classes) {
  std::vector<int32_t> labels;
  while (static_cast<int64_t>(labels.size()) < examples) {
    for (int32_t c = 0; c < classes; ++c) labels.insert(labels.end(), c + 1, c);
  }
  labels.resize(examples);
  Random(StreamKey(1, Purpose::kTest, 0, 0)).Shuffle(absl::MakeSpan(labels));
  return labels;
}

TEST_P(PartitionConformance, EveryExampleHasOneOwnerAndEveryWorkerAnExample) {
  for (int workers = 1; workers <= 9; ++workers) {
    const auto assignment = AssignLabelled(GetParam(), workers, 1);
    ASSERT_TRUE(assignment.ok()) << assignment.status();
    ExpectCovers(*assignment, workers, kExamples);
  }
}

TEST_P(PartitionConformance, SeedAloneDecides) {
  for (int workers = 1; workers <= 9; ++workers) {
    const auto first = AssignLabelled(GetParam(), workers, 1);
    const auto again = AssignLabelled(GetParam(), workers, 1);
    const auto other = AssignLabelled(GetParam(), workers, 2);
    ASSERT_TRUE(first.ok() && again.ok() && other.ok());
    EXPECT_EQ(Fingerprint(*first), Fingerprint(*again));
    EXPECT_EQ(first->owned, again->owned);
    if (workers == 1 || first->shared) continue;  // nothing to draw
    EXPECT_NE(Fingerprint(*first), Fingerprint(*other));
    EXPECT_NE(first->owned, other->owned);
  }
}

TEST_P(PartitionConformance, WithoutLabelsWorksOrSaysWhy) {
  const auto assignment = Assign(GetParam(), 3, 1, kExamples, {}, 0);
  if (assignment.ok()) {
    ExpectCovers(*assignment, 3, kExamples);
  } else {
    EXPECT_EQ(assignment.status().code(), absl::StatusCode::kInvalidArgument);
    EXPECT_THAT(std::string(assignment.status().message()), HasSubstr("labels"));
  }
}

TEST_P(PartitionConformance, WithoutAGraphWorksOrSaysWhy) {
  Partition::Context context;
  context.workers = 3;
  context.examples = kExamples;
  context.labels = Labels();
  context.classes = kClasses;
  const std::vector<int64_t> groups(Labels().begin(), Labels().end());
  context.groups = groups;
  const auto assignment = Assign(GetParam(), context);
  if (assignment.ok()) {
    ExpectCovers(*assignment, 3, kExamples);
    EXPECT_TRUE(assignment->part.empty());
  } else {
    EXPECT_EQ(assignment.status().code(), absl::StatusCode::kInvalidArgument);
    EXPECT_THAT(std::string(assignment.status().message()), HasSubstr("graph"));
  }
}

// If a partition divides the graph, an example that is an edge belongs to the worker that has both
// of its ends, or to nobody.
TEST_P(PartitionConformance, EdgesBetweenPartsBelongToNobody) {
  constexpr int32_t kNodes = 200;
  const std::vector<TestGraph::Edge> edges = RandomEdges(kNodes);
  const TestGraph graph(kNodes, edges, /*examples_are_nodes=*/false);
  Partition::Context context;
  context.workers = 3;
  context.seed = 1;
  context.examples = static_cast<int64_t>(edges.size());
  context.graph = &graph;
  const auto assignment = Assign(GetParam(), context);
  if (!assignment.ok()) GTEST_SKIP() << "refuses edges: " << assignment.status().message();
  if (assignment->part.empty()) GTEST_SKIP() << "does not divide the graph";
  const std::vector<int32_t>& part = assignment->part;
  ASSERT_EQ(part.size(), size_t{kNodes});
  EXPECT_TRUE(std::all_of(part.begin(), part.end(), [](int32_t r) { return r >= 0 && r < 3; }));
  if (assignment->shared) return;
  std::vector<std::vector<int64_t>> expected(3);
  for (size_t example = 0; example < edges.size(); ++example) {
    const auto [u, v] = edges[example];
    if (part[u] == part[v]) expected[part[u]].push_back(static_cast<int64_t>(example));
  }
  EXPECT_EQ(assignment->owned, expected);
}

TEST_P(PartitionConformance, RefusesMoreWorkersThanExamplesUnlessShared) {
  const auto assignment = Assign(GetParam(), 4, 1, 3, {0, 1, 0}, 2);
  if (assignment.ok()) {
    EXPECT_TRUE(assignment->shared);
    return;
  }
  EXPECT_EQ(assignment.status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(assignment.status().message()), HasSubstr("3 examples"));
}

}  // namespace starling
