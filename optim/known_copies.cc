#include "optim/known_copies.h"

#include <algorithm>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

// Of edges that another worker is at the other end of.
template <typename End>
size_t Others(absl::Span<const Edge> edges, int self, End end) {
  return std::count_if(edges.begin(), edges.end(),
                       [&](const Edge& edge) { return edge.*end != self; });
}

}  // namespace

KnownCopies::KnownCopies(const Worker& worker, DType type, uint16_t stream, int vectors)
    : worker_(worker),
      type_(type),
      stream_(stream),
      vectors_(vectors),
      messages_(worker, stream, type) {}

absl::StatusOr<std::unique_ptr<KnownCopies>> KnownCopies::Create(const Worker& worker, DType type,
                                                                 uint16_t stream, int vectors) {
  RETURN_IF_ERROR(CheckTensors(*worker.mixing.compressor, *worker.layout, type));
  auto copies = absl::WrapUnique(new KnownCopies(worker, type, stream, vectors));
  RETURN_IF_ERROR(copies->Allocate());
  return copies;
}

absl::Status KnownCopies::Allocate() {
  const Place place = worker_.place.value_or(worker_.comm->place());
  if (!worker_.mixing.compressor->adds_up()) {
    return absl::FailedPreconditionError(
        "mixing.compressor takes the mean over those workers that have sent an entry, which would "
        "move the average of neighbours: use mean: ALL");
  }
  // Messages that refer to none before them share their copies over all rounds.
  const int64_t period = worker_.mixing.memory == 0 ? 1 : worker_.topology->facts().period;
  if (period == 0) {
    return absl::FailedPreconditionError(
        "with mixing.memory above 0 workers remember what their neighbours know, and this topology "
        "has other neighbours in every round: it must be 0");
  }
  copies_.clear();
  for (int64_t i = 0; i < period * vectors_; ++i) {
    Copies copies;
    if (worker_.mixing.memory != 0) {
      ASSIGN_OR_RETURN(copies.own, MakeArena(worker_.layout->size, type_, place));
    }
    ASSIGN_OR_RETURN(copies.pull, MakeArena(worker_.layout->size, type_, place));
    copies_.push_back(std::move(copies));
  }
  return absl::OkStatus();
}

absl::Status KnownCopies::ReserveMessages(size_t neighbours) {
  const Place place = worker_.place.value_or(worker_.comm->place());
  const auto reserve = [&](std::vector<Buffer>* by_vector) -> absl::Status {
    while (static_cast<int>(by_vector->size()) < vectors_) {
      ASSIGN_OR_RETURN(const Buffer buffer,
                       worker_.comm->Allocate(messages_.size(), DType::kByte, place));
      by_vector->push_back(buffer);
    }
    return absl::OkStatus();
  };
  RETURN_IF_ERROR(reserve(&sent_));
  if (arrived_.size() < neighbours) arrived_.resize(neighbours);
  for (auto& by_vector : arrived_) RETURN_IF_ERROR(reserve(&by_vector));
  return absl::OkStatus();
}

Buffer KnownCopies::Part(const Arena& whole, int bucket) const {
  const Range& range = worker_.layout->buckets[bucket];
  return whole.buffer().Slice(range.offset, range.count);
}

Buffer KnownCopies::Message(Buffer whole, int bucket) const {
  const Range& range = messages_.range(bucket);
  return whole.Slice(range.offset, range.count);
}

bool KnownCopies::AllReduces(const MixingRound& w) const {
  return worker_.mixing.compressor->summable() && w.group(worker_.id).size() > 1;
}

Buffer KnownCopies::Sums(int bucket) const {
  const Range& range = messages_.range(bucket);
  return sums_.Slice(range.offset * vectors_, range.count * vectors_);
}

Buffer KnownCopies::Sum(int bucket, int vector) const {
  const int64_t bytes = messages_.range(bucket).count;
  return Sums(bucket).Slice(vector * bytes, bytes);
}

absl::StatusOr<std::unique_ptr<Work>> KnownCopies::BeginSum(int64_t round, int bucket,
                                                            absl::Span<const int> group) {
  if (sums_.count == 0) {
    ASSIGN_OR_RETURN(
        sums_, worker_.comm->Allocate(messages_.size() * vectors_, DType::kByte, sent_[0].place));
  }
  for (int v = 0; v < vectors_; ++v) ops::Copy(Message(sent_[v], bucket), Sum(bucket, v));
  const Buffer bytes = Sums(bucket);
  ExchangeOptions options;
  options.deadline = worker_.mixing.deadline;
  options.may_lapse = true;
  return worker_.comm->AllReduceSum(group, {stream_, round, bucket, 0},
                                    {bytes.data, bytes.count / SizeOf(type_), type_, bytes.place},
                                    options);
}

absl::StatusOr<std::unique_ptr<Work>> KnownCopies::Begin(int64_t round, int bucket,
                                                         absl::Span<const Buffer> values) {
  const MixingRound w = worker_.topology->Round(round);
  const size_t senders = Others(w.in(worker_.id), worker_.id, &Edge::from);
  if (senders == 0 && Others(w.out(worker_.id), worker_.id, &Edge::to) == 0) return nullptr;
  const bool all_reduces = AllReduces(w);
  RETURN_IF_ERROR(ReserveMessages(all_reduces ? 0 : senders));
  const double memory = worker_.mixing.memory;
  sends_.clear();
  receives_.clear();
  for (int v = 0; v < vectors_; ++v) {
    const Buffer message = Message(sent_[v], bucket);
    if (memory == 0) {
      RETURN_IF_ERROR(messages_.Encode(round, bucket, values[v], message));
    } else {
      const Buffer own = Part(CopiesOf(round, v).own, bucket);
      if (memory != 1) ops::Scale(memory, own);
      ops::Axpy(-1, own, values[v]);
      RETURN_IF_ERROR(messages_.Encode(round, bucket, values[v], message));
      RETURN_IF_ERROR(messages_.AddDecoded(round, bucket, {{1, message}}, own));
    }
    if (all_reduces) continue;
    const MessageKey key{static_cast<uint16_t>(stream_ + v), round, bucket, 0};
    for (const Edge& edge : w.out(worker_.id)) {
      if (edge.to != worker_.id) sends_.push_back({edge.to, key, message});
    }
    int neighbour = 0;
    for (const Edge& edge : w.in(worker_.id)) {
      if (edge.from == worker_.id) continue;
      receives_.push_back({edge.from, key, Message(arrived_[neighbour++][v], bucket)});
    }
  }
  if (all_reduces) return BeginSum(round, bucket, w.group(worker_.id));
  ExchangeOptions options;
  options.deadline = worker_.mixing.deadline;
  return worker_.comm->Exchange(sends_, receives_, options);
}

absl::Status KnownCopies::End(int64_t round, int bucket) {
  const MixingRound w = worker_.topology->Round(round);
  for (int v = 0; v < vectors_; ++v) {
    // p_i changes by sum_j W_ij C_j - C_i, where C_j is what worker j's message stands for.
    double own_weight = -1;
    int neighbour = 0;
    terms_.clear();
    if (AllReduces(w)) {
      terms_.push_back({1.0 / static_cast<double>(w.group(worker_.id).size()), Sum(bucket, v)});
    } else {
      for (const Edge& edge : w.in(worker_.id)) {
        if (edge.from == worker_.id) {
          own_weight += edge.weight;
        } else {
          terms_.push_back({edge.weight, Message(arrived_[neighbour++][v], bucket)});
        }
      }
    }
    terms_.push_back({own_weight, Message(sent_[v], bucket)});
    const Buffer pull = Part(CopiesOf(round, v).pull, bucket);
    if (worker_.mixing.memory == 0) {
      ops::Zero(pull);
    } else if (worker_.mixing.memory != 1) {
      ops::Scale(worker_.mixing.memory, pull);
    }
    RETURN_IF_ERROR(messages_.AddDecoded(round, bucket, terms_, pull));
  }
  return absl::OkStatus();
}

void KnownCopies::Lapse(int64_t round, int bucket) {
  for (int v = 0; v < vectors_; ++v) ops::Zero(Part(CopiesOf(round, v).pull, bucket));
}

Buffer KnownCopies::pull(int64_t round, int bucket, int vector) const {
  const MixingRound w = worker_.topology->Round(round);
  const bool alone = Others(w.in(worker_.id), worker_.id, &Edge::from) == 0 &&
                     Others(w.out(worker_.id), worker_.id, &Edge::to) == 0;
  return alone ? Buffer() : Part(CopiesOf(round, vector).pull, bucket);
}

void KnownCopies::Forget() {
  for (const Copies& copies : copies_) {
    if (!copies.own.empty()) ops::Zero(copies.own.buffer());
    ops::Zero(copies.pull.buffer());
  }
}

absl::Status KnownCopies::SetTopology(const Topology* topology) {
  worker_.topology = topology;
  return Allocate();
}

absl::Status KnownCopies::VisitState(StateVisitor* visitor, absl::string_view prefix) {
  for (size_t i = 0; i < copies_.size(); ++i) {
    if (!copies_[i].own.empty()) {
      RETURN_IF_ERROR(visitor->Visit(absl::StrCat(prefix, "/copy/", i), copies_[i].own.buffer()));
    }
    RETURN_IF_ERROR(visitor->Visit(absl::StrCat(prefix, "/pull/", i), copies_[i].pull.buffer()));
  }
  return absl::OkStatus();
}

}  // namespace starling
