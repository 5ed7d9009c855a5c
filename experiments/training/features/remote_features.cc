#include "experiments/training/features/remote_features.h"

#include <algorithm>
#include <string>

#include "absl/types/span.h"
#include "comm/communicator.h"
#include "comm/streams.h"
#include "core/buffer.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "data/graph.h"
#include "glog/logging.h"

namespace starling {
namespace {

enum Bucket { kNodes, kFeatures };

int FieldOf(const DataSpec& spec, const std::string& name) {
  for (size_t f = 0; f < spec.fields.size(); ++f) {
    if (spec.fields[f].name == name) return static_cast<int>(f);
  }
  LOG(FATAL) << "the batches have no field \"" << name << "\"";
}

}  // namespace

RemoteFeatures::RemoteFeatures(const Dataset* dataset, const std::vector<int32_t>* part,
                               const Collectives* collectives, absl::Duration deadline)
    : dataset_(dataset),
      part_(*part),
      collectives_(collectives),
      deadline_(deadline),
      features_(FieldOf(dataset->spec(), "features")),
      node_(FieldOf(dataset->spec(), "node")),
      width_(dataset->spec().fields[features_].shape[0]) {}

void RemoteFeatures::MeetMembers() {
  if (members_ == collectives_->members()) return;
  members_ = collectives_->members();
  const int workers = collectives_->comm()->size(), own = collectives_->comm()->rank();
  holder_.resize(workers);
  peers_.resize(workers);
  for (int worker = 0; worker < workers; ++worker) {
    const auto next = std::lower_bound(members_.begin(), members_.end(), worker);
    holder_[worker] = next == members_.end() ? members_.front() : *next;
    Peer& peer = peers_[worker];
    // A message needs an address even if it is empty.
    for (std::vector<int32_t>* nodes : {&peer.wanted, &peer.asked}) nodes->reserve(1);
    for (std::vector<float>* features : {&peer.received, &peer.sent}) features->reserve(1);
  }
  nodes_ = std::count_if(part_.begin(), part_.end(), [&](int32_t r) { return holder_[r] == own; });
}

template <typename Value>
absl::Status RemoteFeatures::Exchange(int64_t round, int bucket, std::vector<Value> Peer::*out,
                                      std::vector<Value> Peer::*in, std::vector<int64_t>* counts) {
  Communicator* comm = collectives_->comm();
  const MessageKey key{kRemoteFeaturesStream, round, bucket, 0};
  std::vector<Send> sends;
  std::vector<Receive> receives;
  for (int rank : members_) {
    if (rank == comm->rank()) continue;
    Peer& peer = peers_[rank];
    sends.push_back({rank, key, AsBuffer(absl::MakeSpan(peer.*out))});
    receives.push_back({rank, key, AsBuffer(absl::MakeSpan(peer.*in))});
  }
  ExchangeOptions options;
  options.deadline = deadline_;
  ASSIGN_OR_RETURN(auto work, comm->Exchange(sends, receives, options));
  RETURN_IF_ERROR(work->Wait());
  counts->clear();
  for (const Arrival& arrival : work->arrivals()) counts->push_back(arrival.count);
  return absl::OkStatus();
}

absl::Status RemoteFeatures::Fetch(int64_t round, Batch* batch) {
  MeetMembers();
  const int own = collectives_->comm()->rank();
  for (Peer& peer : peers_) {
    peer.places.clear();
    peer.wanted.clear();
  }
  const auto nodes = batch->fields[node_].buffer().as<int64_t>();
  for (size_t row = 0; row < nodes.size(); ++row) {
    const int holder = holder_[part_[nodes[row]]];
    if (holder == own) continue;
    peers_[holder].places.emplace_back(static_cast<int32_t>(nodes[row]), row);
  }
  for (int rank : members_) {
    if (rank == own) continue;
    Peer& peer = peers_[rank];
    std::sort(peer.places.begin(), peer.places.end());
    for (const auto& [node, row] : peer.places) {
      if (peer.wanted.empty() || peer.wanted.back() != node) peer.wanted.push_back(node);
    }
    peer.asked.resize(nodes_);  // nobody can ask for more
  }
  std::vector<int64_t> counts;
  RETURN_IF_ERROR(Exchange(round, kNodes, &Peer::wanted, &Peer::asked, &counts));

  auto count = counts.begin();
  for (int rank : members_) {
    if (rank == own) continue;
    Peer& peer = peers_[rank];
    peer.received.resize(peer.wanted.size() * width_);
    peer.sent.resize(*count * width_);
    dataset_->graph()->CopyFeatures(absl::MakeConstSpan(peer.asked).first(*count),
                                    AsBuffer(absl::MakeSpan(peer.sent)));
    ++count;
  }
  RETURN_IF_ERROR(Exchange(round, kFeatures, &Peer::sent, &Peer::received, &counts));

  const Buffer features = batch->fields[features_].buffer();
  for (Peer& peer : peers_) {
    const Buffer received = AsBuffer(absl::MakeSpan(peer.received));
    int64_t from = -1;
    for (size_t i = 0; i < peer.places.size(); ++i) {
      const auto [node, row] = peer.places[i];
      from += i == 0 || peer.places[i - 1].first != node ? 1 : 0;
      ops::Copy(received.Slice(from * width_, width_), features.Slice(row * width_, width_));
    }
  }
  return absl::OkStatus();
}

}  // namespace starling
