#include "comm/quantized_all_reduce.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "comm/block_layout.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"

namespace starling {
namespace {

Range SpanOfElements(absl::Span<const BlockRun> runs) {
  if (runs.empty()) return {};
  const int64_t begin = runs.front().elements.offset;
  return {begin, runs.back().elements.offset + runs.back().elements.count - begin};
}

}  // namespace

const BlockwiseCompressor* QuantizerOf(const Compressor* compressor, double memory) {
  return memory == 0 ? dynamic_cast<const BlockwiseCompressor*>(compressor) : nullptr;
}

NodeRanks GroupByNode(absl::Span<const int> ranks, absl::Span<const int> node_of_rank) {
  std::map<int, std::vector<int>> by_node;
  for (const int rank : ranks) by_node[node_of_rank[rank]].push_back(rank);
  NodeRanks nodes;
  if (by_node.size() == 1) {
    for (const int rank : ranks) nodes.push_back({rank});
  } else {
    for (auto& [node, members] : by_node) nodes.push_back(std::move(members));
  }
  return nodes;
}

struct QuantizedAllReduce::Bucket {
  int index = 0;
  std::vector<FlatMatrix> tensors;
  QuantizedPlan plan;

  // The blocks in the plan's ranges of bytes.
  std::vector<BlockRun> of_share;
  std::vector<std::vector<BlockRun>> of_owned;
  std::vector<BlockRun> of_result;
  std::vector<Range> share_elements;  // for each of plan.shares; neighbours may overlap

  Arena slots;

  Buffer values;
  Phase phase = kNodeMean;
  std::unique_ptr<Work> work;  // of that phase, unless this worker has no part in it

  Buffer Elements(const Range& range) const { return values.Slice(range.offset, range.count); }
  Buffer Slots(int64_t first, int64_t count) const { return slots.buffer().Slice(first, count); }

  bool IsPlannedFor(absl::Span<const FlatMatrix> others, const Buffer& buffer) const {
    const auto equal = [](const FlatMatrix& a, const FlatMatrix& b) {
      return a.offset == b.offset && a.rows == b.rows && a.columns == b.columns;
    };
    return buffer.type == values.type && absl::c_equal(tensors, others, equal);
  }

  absl::Status Wait() {
    return work == nullptr ? absl::OkStatus() : std::exchange(work, {})->Wait();
  }
};

QuantizedAllReduce::QuantizedAllReduce(Communicator* comm, NodeRanks nodes, const Options& options)
    : comm_(comm),
      nodes_(std::move(nodes)),
      options_(options),
      has_shared_nodes_(absl::c_any_of(nodes_, [](const auto& node) { return node.size() > 1; })) {}

QuantizedAllReduce::~QuantizedAllReduce() = default;

absl::Status QuantizedAllReduce::Plan(int index, absl::Span<const FlatMatrix> tensors,
                                      Buffer values) {
  buckets_.resize(index);  // The later ones will differ too.
  if (index == 0) {
    for (Arena& arena : received_shares_) arena = Arena();
  }
  auto bucket = std::make_unique<Bucket>();
  const BlockLayout layout(options_.compressor, tensors, values.type);
  bucket->index = index;
  bucket->tensors.assign(tensors.begin(), tensors.end());
  bucket->plan = PlanQuantized(nodes_, comm_->rank(), layout);
  const QuantizedPlan& plan = bucket->plan;
  bucket->of_share = layout.RunsIn(plan.share);
  bucket->of_result = layout.RunsIn(plan.result.bytes);
  for (const QuantizedPlan::Sum& sum : plan.owned) {
    bucket->of_owned.push_back(layout.RunsIn(sum.bytes));
  }
  for (const QuantizedPlan::Transfer& share : plan.shares) {
    bucket->share_elements.push_back(SpanOfElements(layout.RunsIn(share.bytes)));
  }
  ASSIGN_OR_RETURN(bucket->slots, MakeArena(plan.slots, DType::kByte, values.place));
  const auto others = static_cast<int64_t>(plan.shares.size()) - 1;
  const int64_t received_bytes =
      others * SpanOfElements(bucket->of_share).count * SizeOf(values.type);
  if (Arena& received = received_shares_[index % 2]; received.count() < received_bytes) {
    ASSIGN_OR_RETURN(received, MakeArena(received_bytes, DType::kByte, values.place));
  }
  buckets_.push_back(std::move(bucket));
  return absl::OkStatus();
}

// Starts sends_ and receives_, and gives them their keys.
absl::Status QuantizedAllReduce::Post(Bucket* bucket, Phase phase) {
  bucket->phase = phase;
  if (sends_.empty() && receives_.empty()) return absl::OkStatus();
  // Several messages between the same two workers need different keys.
  const auto next_key = [&](int peer) {
    const auto part = static_cast<uint16_t>(phase + kPhases * messages_by_peer_[peer]++);
    return MessageKey{options_.stream, round_.step, bucket->index, part};
  };
  messages_by_peer_.assign(comm_->size(), 0);
  for (Send& send : sends_) send.key = next_key(send.to);
  messages_by_peer_.assign(comm_->size(), 0);
  for (Receive& receive : receives_) receive.key = next_key(receive.from);
  ExchangeOptions options;
  options.deadline = options_.deadline;
  options.paired = true;
  auto work = comm_->Exchange(sends_, receives_, options);
  sends_.clear();
  receives_.clear();
  ASSIGN_OR_RETURN(bucket->work, std::move(work));
  return absl::OkStatus();
}

absl::Status QuantizedAllReduce::PostSlots(Bucket* bucket, Phase phase,
                                           const QuantizedPlan::Exchange& exchange) {
  for (const auto& [peer, slots] : exchange.sends) {
    sends_.push_back({peer, {}, bucket->Slots(slots.offset, slots.count)});
  }
  for (const auto& [peer, slots] : exchange.receives) {
    receives_.push_back({peer, {}, bucket->Slots(slots.offset, slots.count)});
  }
  return Post(bucket, phase);
}

// Returns where the share of the node's worker number `member` lies once it has arrived.
Buffer QuantizedAllReduce::ShareFrom(const Bucket& bucket, size_t member) const {
  const Buffer own = bucket.Elements(SpanOfElements(bucket.of_share));
  const int peer = bucket.plan.shares[member].peer;
  if (peer == comm_->rank()) return own;
  const auto place = static_cast<int64_t>(peer < comm_->rank() ? member : member - 1);
  const Buffer received = received_shares_[bucket.index % 2].buffer();
  return {received.Slice(place * own.bytes(), own.bytes()).data, own.count, own.type, own.place};
}

absl::Status QuantizedAllReduce::BeginNodeMean(Bucket* bucket) {
  for (size_t member = 0; member < bucket->plan.shares.size(); ++member) {
    const int peer = bucket->plan.shares[member].peer;
    if (peer == comm_->rank()) continue;
    const Range& theirs = bucket->share_elements[member];
    if (theirs.count > 0) sends_.push_back({peer, {}, bucket->Elements(theirs)});
    if (bucket->plan.share.count > 0) receives_.push_back({peer, {}, ShareFrom(*bucket, member)});
  }
  return Post(bucket, kNodeMean);
}

// A sum could overflow F16, which the mean does not.
void QuantizedAllReduce::EndNodeMean(Bucket* bucket) {
  const size_t members = bucket->plan.shares.size();
  if (members == 1 || bucket->plan.share.count == 0) return;
  sources_.clear();
  for (size_t member = 0; member < members; ++member) {
    sources_.push_back({1.0 / static_cast<double>(members), ShareFrom(*bucket, member)});
  }
  ops::WeightedSum(sources_, bucket->Elements(SpanOfElements(bucket->of_share)));
}

const BlockCodec* QuantizedAllReduce::CodecFor(const Bucket& bucket) const {
  if (bucket.values.place == Place::kVirtual) return nullptr;
  return bucket.values.place == Place::kDevice ? options_.kernels : options_.compressor;
}

uint64_t QuantizedAllReduce::SignStream(Phase phase) const {
  const int number = 2 * round_.pass + (phase == kAllGather ? 1 : 0);
  return StreamKey(options_.seed, Purpose::kCompression, number, round_.step);
}

absl::Status QuantizedAllReduce::Decode(Bucket* bucket, const QuantizedPlan::Sum& sum,
                                        absl::Span<const BlockRun> runs) {
  const BlockCodec* const codec = CodecFor(*bucket);
  if (codec == nullptr || runs.empty()) return absl::OkStatus();
  const bool is_of_nodes = sum.messages.size() > 1;
  sources_.clear();
  for (size_t node = 0; node < sum.messages.size(); ++node) {
    const double weight =
        is_of_nodes ? round_.weight * static_cast<double>(nodes_[node].size()) : 1;
    sources_.push_back({weight, bucket->Slots(sum.messages[node], sum.bytes.count)});
  }
  const uint64_t signs = SignStream(is_of_nodes ? kReduceScatter : kAllGather);
  if (codec->DecodeBlocks(runs, sources_, signs, /*adds=*/false, bucket->values)) {
    return absl::OkStatus();
  }
  return absl::DataLossError("a message of the quantized all-reduce was damaged on its way");
}

absl::Status QuantizedAllReduce::BeginReduceScatter(Bucket* bucket) {
  const QuantizedPlan& plan = bucket->plan;
  if (const BlockCodec* const codec = CodecFor(*bucket); codec && plan.share.count > 0) {
    codec->EncodeBlocks(bucket->of_share, bucket->values, SignStream(kReduceScatter),
                        bucket->Slots(plan.slot_of_share, plan.share.count));
  }
  return PostSlots(bucket, kReduceScatter, plan.reduce_scatter);
}

absl::Status QuantizedAllReduce::BeginAllGather(Bucket* bucket) {
  const BlockCodec* const codec = CodecFor(*bucket);
  for (size_t i = 0; codec != nullptr && i < bucket->plan.owned.size(); ++i) {
    const QuantizedPlan::Sum& sum = bucket->plan.owned[i];
    RETURN_IF_ERROR(Decode(bucket, sum, bucket->of_owned[i]));
    codec->EncodeBlocks(bucket->of_owned[i], bucket->values, SignStream(kAllGather),
                        bucket->Slots(sum.bytes.offset, sum.bytes.count));
  }
  return PostSlots(bucket, kAllGather, bucket->plan.all_gather);
}

bool QuantizedAllReduce::HasFurtherEncoding(const Bucket& bucket) const {
  return bucket.phase == kNodeMean || (bucket.phase == kReduceScatter && nodes_.size() > 2);
}

// Ends the bucket's phase, and begins its next.
absl::Status QuantizedAllReduce::Advance(Bucket* bucket) {
  RETURN_IF_ERROR(bucket->Wait());
  if (bucket->phase == kNodeMean) {
    EndNodeMean(bucket);
    return BeginReduceScatter(bucket);
  }
  if (HasFurtherEncoding(*bucket)) return BeginAllGather(bucket);
  if (has_shared_nodes_ && bucket->phase != kInsideNode) {
    return PostSlots(bucket, kInsideNode, bucket->plan.inside_node);
  }
  bucket->phase = kDecoded;
  return Decode(bucket, bucket->plan.result, bucket->of_result);
}

// The newest bucket comes first, so that the link has work while the others are awaited.
absl::Status QuantizedAllReduce::MoveOn() {
  for (auto one = in_flight_.rbegin(); one != in_flight_.rend(); ++one) {
    if (options_.waits_beside ? (*one)->phase == kDecoded : !HasFurtherEncoding(**one)) break;
    RETURN_IF_ERROR(Advance(*one));
  }
  return absl::OkStatus();
}

absl::Status QuantizedAllReduce::Begin(const Round& round, int index,
                                       absl::Span<const FlatMatrix> tensors, Buffer values) {
  if (nodes_.size() == 1) return absl::OkStatus();
  const auto planned = static_cast<int>(buckets_.size());
  if (index > planned || (!in_flight_.empty() && index != in_flight_.back()->index + 1)) {
    return absl::FailedPreconditionError("an all-reduce has begun before the last one has ended");
  }
  if (values.place == Place::kDevice && options_.kernels == nullptr) {
    return absl::FailedPreconditionError("this program lacks the compressor's kernels for a GPU");
  }
  if (index == planned || !buckets_[index]->IsPlannedFor(tensors, values)) {
    RETURN_IF_ERROR(Plan(index, tensors, values));
  }
  round_ = round;
  Bucket* const bucket = buckets_[index].get();
  bucket->values = values;
  RETURN_IF_ERROR(has_shared_nodes_ ? BeginNodeMean(bucket) : BeginReduceScatter(bucket));
  RETURN_IF_ERROR(MoveOn());
  in_flight_.push_back(bucket);
  return options_.waits_beside && has_shared_nodes_ ? Advance(bucket) : absl::OkStatus();
}

absl::Status QuantizedAllReduce::Finish() {
  while (!in_flight_.empty() && HasFurtherEncoding(*in_flight_.back())) RETURN_IF_ERROR(MoveOn());
  for (Bucket* const bucket : in_flight_) {
    if (has_shared_nodes_ && bucket->phase < kInsideNode) RETURN_IF_ERROR(Advance(bucket));
  }
  for (Bucket* const bucket : in_flight_) {
    if (bucket->phase != kDecoded) RETURN_IF_ERROR(Advance(bucket));
  }
  in_flight_.clear();
  return absl::OkStatus();
}

absl::Status QuantizedAllReduce::RepeatSum(int index, Buffer out) {
  if (!in_flight_.empty() || index >= static_cast<int>(buckets_.size())) {
    return absl::FailedPreconditionError("that bucket has no finished sum");
  }
  Bucket* const bucket = buckets_[index].get();
  bucket->values = out;
  return Decode(bucket, bucket->plan.result, bucket->of_result);
}

}  // namespace starling
