#include "optim/round_conditions.h"

#include <algorithm>
#include <numeric>

#include "core/random/random.h"
#include "core/state.h"

namespace starling {

RoundView ViewOf(const Worker& worker, int64_t round) {
  const MixingRound w = worker.topology->Round(round);
  if (worker.conditions != nullptr) return worker.conditions->Restrict(w, round);
  return {w, w.group(worker.id), w.in(worker.id), w.out(worker.id)};
}

RoundConditions::RoundConditions(ConditionOptions options, const Worker& worker)
    : options_(std::move(options)),
      seed_(worker.seed),
      id_(worker.id),
      rounds_(worker.mixing.rounds),
      members_(worker.count),
      forger_(&options_) {
  std::iota(members_.begin(), members_.end(), 0);
}

void RoundConditions::SetMembers(std::vector<int> members) {
  members_ = std::move(members);
  for (Draw& draw : draws_) draw.mixing = -1;
}

bool RoundConditions::IsLost(int64_t round, int from, int to) const {
  if (options_.message_loss == 0) return false;
  Random random(CombineDigests(
      {StreamKey(seed_, Purpose::kMessageLoss, from, round), static_cast<uint64_t>(to)}));
  return random.Uniform() < options_.message_loss;
}

const RoundConditions::Draw& RoundConditions::DrawOf(int64_t mixing) {
  Draw& draw = draws_[mixing % draws_.size()];
  if (std::exchange(draw.mixing, mixing) == mixing) return draw;
  Random random(StreamKey(seed_, Purpose::kClientSampling, /*worker=*/0, mixing));
  draw.sampled = members_;
  if (const size_t count = options_.sampled_workers; count > 0 && count < members_.size()) {
    random.Shuffle(absl::MakeSpan(draw.sampled));
    draw.sampled.resize(count);
    std::sort(draw.sampled.begin(), draw.sampled.end());
  }
  draw.counted.clear();
  for (const int rank : draw.sampled) {
    if (!IsLost(mixing, rank, kAnyone)) draw.counted.push_back(rank);
  }
  if (draw.counted.empty()) {
    draw.counted.push_back(draw.sampled[random.Below(static_cast<int64_t>(draw.sampled.size()))]);
  }
  return draw;
}

bool RoundConditions::IsSampled(int64_t mixing, int rank) {
  if (options_.sampled_workers == 0) return true;
  const std::vector<int>& sampled = Sampled(mixing);
  return std::binary_search(sampled.begin(), sampled.end(), rank);
}

RoundView RoundConditions::Restrict(const MixingRound& w, int64_t round) {
  const int64_t mixing = round / rounds_;
  const bool takes_part = IsSampled(mixing, id_);
  const auto is_there = [&](int rank) {
    return rank == id_ || (takes_part && IsSampled(mixing, rank));
  };
  group_.clear();
  in_.clear();
  out_.clear();
  lost_.clear();
  for (const int rank : w.group(id_)) {
    if (is_there(rank)) group_.push_back(rank);
  }
  for (const int rank : group_) {
    in_.push_back({id_, rank, 1.0 / static_cast<double>(group_.size())});
    out_.push_back({rank, id_, in_.back().weight});
  }
  if (group_.empty()) {
    double own = 0;
    for (const Edge& edge : w.in(id_)) {
      if (edge.from != id_ && is_there(edge.from)) {
        in_.push_back(edge);
      } else {
        own += edge.weight;
      }
    }
    const auto later = std::find_if(in_.begin(), in_.end(), [&](Edge e) { return e.from > id_; });
    if (own > 0) in_.insert(later, {id_, id_, in_.empty() ? 1 : own});
    for (const Edge& edge : w.out(id_)) {
      if (is_there(edge.to)) out_.push_back(edge);
    }
  }
  for (const Edge& edge : in_) {
    if (edge.from != id_ && IsLost(round, edge.from, id_)) lost_.push_back(edge.from);
  }
  // An all-reduce cannot lose single messages, so a group then exchanges point to point.
  if (options_.message_loss > 0) group_.clear();
  return {w, group_, in_, out_, lost_};
}

absl::Status RoundConditions::Forge(const Worker& worker, int64_t mixing, const MessageKey& key,
                                    Buffer honest, Buffer forged) {
  if (!options_.forges() || !IsSampled(mixing, id_)) return absl::OkStatus();
  return forger_.Forge(worker, Sampled(mixing), key, honest, forged);
}

}  // namespace starling
