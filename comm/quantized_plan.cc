#include "comm/quantized_plan.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"

namespace starling {
namespace {

using Transfers = std::vector<QuantizedPlan::Transfer>;

// Returns one of about equal parts of whole blocks.
Range EvenPart(const BlockLayout& layout, const Range& whole, size_t parts, size_t index) {
  const auto border = [&](size_t i) {
    const int64_t before = whole.count * static_cast<int64_t>(i) / static_cast<int64_t>(parts);
    return layout.BorderUpTo(whole.offset + before);
  };
  return {border(index), border(index + 1) - border(index)};
}

void AddTransfer(int peer, int64_t slot, int64_t count, Transfers* transfers) {
  if (count > 0) transfers->push_back({peer, {slot, count}});
}

struct Segment {
  Range bytes;
  std::vector<int> carriers;  // by node
};

std::vector<Segment> SegmentsOfShare(const NodeRanks& nodes, const BlockLayout& layout,
                                     const Range& share) {
  const int64_t bytes = layout.bytes();
  std::vector<Segment> segments;
  std::vector<size_t> carrier(nodes.size());
  for (int64_t begin = share.offset; begin < share.offset + share.count;) {
    Segment& segment = segments.emplace_back();
    int64_t end = bytes;
    for (size_t node = 0; node < nodes.size(); ++node) {
      const auto end_of_carrier = [&] {
        const Range carried = EvenPart(layout, {0, bytes}, nodes[node].size(), carrier[node]);
        return carried.offset + carried.count;
      };
      while (end_of_carrier() <= begin) ++carrier[node];
      segment.carriers.push_back(nodes[node][carrier[node]]);
      end = std::min(end, end_of_carrier());
    }
    segment.bytes = {begin, end - begin};
    begin = end;
  }
  return segments;
}

// The slots hold the first node's message, and then the second's.
void PlanSwap(const std::vector<Segment>& segments, size_t node, QuantizedPlan* plan) {
  const int64_t bytes = plan->result.bytes.count;
  plan->slots = 2 * bytes;
  plan->result.messages = {0, bytes};
  const int64_t own = plan->result.messages[node];
  const int64_t other = plan->result.messages[1 - node];
  plan->slot_of_share = own + plan->share.offset;
  for (const auto& [range, carriers] : segments) {
    AddTransfer(carriers[1 - node], own + range.offset, range.count, &plan->reduce_scatter.sends);
    AddTransfer(carriers[1 - node], other + range.offset, range.count,
                &plan->reduce_scatter.receives);
  }
}

// The slots hold the mean's message, this worker's share, and then what it receives for its pieces.
void PlanOwners(const BlockLayout& layout, const std::vector<Segment>& segments, size_t node,
                QuantizedPlan* plan) {
  plan->result.messages = {0};
  plan->slot_of_share = plan->result.bytes.count;
  plan->slots = plan->slot_of_share + plan->share.count;
  const int64_t to_slot = plan->slot_of_share - plan->share.offset;
  for (const auto& [range, carriers] : segments) {
    const size_t nodes = carriers.size();
    const Range own = EvenPart(layout, range, nodes, node);
    std::vector<int64_t> messages(nodes, to_slot + own.offset);
    // Each node begins with the next one, so that none receives from all at once.
    for (size_t distance = 1; distance < nodes; ++distance) {
      const size_t other = (node + distance) % nodes;
      const int peer = carriers[other];
      const Range theirs = EvenPart(layout, range, nodes, other);
      messages[other] = std::exchange(plan->slots, plan->slots + own.count);
      AddTransfer(peer, to_slot + theirs.offset, theirs.count, &plan->reduce_scatter.sends);
      AddTransfer(peer, messages[other], own.count, &plan->reduce_scatter.receives);
      AddTransfer(peer, own.offset, own.count, &plan->all_gather.sends);
      AddTransfer(peer, theirs.offset, theirs.count, &plan->all_gather.receives);
    }
    if (own.count > 0) plan->owned.push_back({own, std::move(messages)});
  }
}

}  // namespace

QuantizedPlan PlanQuantized(const NodeRanks& nodes, int rank, const BlockLayout& layout) {
  const int64_t bytes = layout.bytes();
  size_t node = 0;
  while (!absl::c_linear_search(nodes[node], rank)) ++node;
  QuantizedPlan plan;
  plan.result.bytes = {0, bytes};
  for (const int peer : nodes[node]) {
    plan.shares.push_back(
        {peer, EvenPart(layout, {0, bytes}, nodes[node].size(), plan.shares.size())});
    if (peer == rank) plan.share = plan.shares.back().bytes;
  }
  const std::vector<Segment> segments = SegmentsOfShare(nodes, layout, plan.share);
  if (nodes.size() == 2) {
    PlanSwap(segments, node, &plan);
  } else {
    PlanOwners(layout, segments, node, &plan);
  }
  for (const auto& [peer, theirs] : plan.shares) {
    if (peer == rank) continue;
    for (const int64_t message : plan.result.messages) {
      AddTransfer(peer, message + plan.share.offset, plan.share.count, &plan.inside_node.sends);
      AddTransfer(peer, message + theirs.offset, theirs.count, &plan.inside_node.receives);
    }
  }
  return plan;
}

}  // namespace starling
