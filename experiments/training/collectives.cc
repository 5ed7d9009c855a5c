#include "experiments/training/collectives.h"

#include <algorithm>
#include <cstring>
#include <memory>
#include <numeric>
#include <utility>

#include "absl/types/span.h"
#include "core/status.h"

namespace starling {

Collectives::Collectives(Communicator* comm, absl::Duration deadline, uint16_t stream)
    : comm_(comm), deadline_(deadline), stream_(stream), members_(comm->size()) {
  std::iota(members_.begin(), members_.end(), 0);
}

void Collectives::SetMembers(const std::vector<int>& ranks) {
  members_ = ranks;
  leader_ = members_.front();
  lost_ = 0;
  round_ = 0;  // a worker that has been away has counted fewer
}

int64_t Collectives::position() const {
  return std::lower_bound(members_.begin(), members_.end(), comm_->rank()) - members_.begin();
}

absl::Status Collectives::Sum(Buffer values) {
  // An eighth of a long vector is in flight, which keeps links with a high latency busy.
  constexpr int64_t kPieces = 32, kAtATime = 4, kLeastCount = 1 << 18;
  const int64_t count = std::max(kLeastCount, (values.count + kPieces - 1) / kPieces);
  std::vector<Range> pieces;
  for (int64_t begin = 0; begin < values.count; begin += count) {
    pieces.push_back({begin, std::min(count, values.count - begin)});
  }
  return SumPieces(pieces, kAtATime, values, deadline_);
}

absl::Status Collectives::SumBuckets(const Layout& layout, Buffer values) {
  // All at once, since replicas that are cut in different ways have different partners for each.
  return SumPieces(layout.buckets, layout.buckets.size(), values, deadline_);
}

absl::Status Collectives::SumPieces(absl::Span<const Range> pieces, size_t at_a_time, Buffer values,
                                    absl::Duration deadline) {
  ExchangeOptions options;
  options.deadline = deadline;
  options.traffic = Traffic::kMeasurement;
  const int64_t round = round_++;
  std::vector<std::unique_ptr<Work>> sums;
  bool is_cut_short = false;
  for (size_t ended = 0; ended < (is_cut_short ? sums.size() : pieces.size()); ++ended) {
    while (!is_cut_short && sums.size() < std::min(pieces.size(), ended + at_a_time)) {
      const Range& piece = pieces[sums.size()];
      const MessageKey key{stream_, round, static_cast<int32_t>(sums.size()), 0};
      ASSIGN_OR_RETURN(
          sums.emplace_back(),
          comm_->AllReduceSum(members_, key, values.Slice(piece.offset, piece.count), options));
    }
    RETURN_IF_ERROR(sums[ended]->Wait());
    lost_ = static_cast<int64_t>(sums[ended]->lost().size());
    is_cut_short = lost_ > 0 && stream_ == kCollectivesStream;
    sums[ended] = nullptr;  // The next one can use its scratch memory.
  }
  return is_cut_short ? absl::UnavailableError("a worker was lost") : absl::OkStatus();
}

absl::StatusOr<std::vector<double>> Collectives::Gather(double own) {
  std::vector<double> values(members_.size(), 0.0);
  values[position()] = own;
  RETURN_IF_ERROR(Sum(AsBuffer(absl::MakeSpan(values))));
  return values;
}

absl::StatusOr<std::vector<uint64_t>> Collectives::GatherBits(uint64_t own,
                                                              absl::Duration patience) {
  std::vector<double> halves(2 * members_.size(), 0.0);
  halves[2 * position()] = static_cast<double>(own >> 32);
  halves[2 * position() + 1] = static_cast<double>(own & 0xffffffff);
  const Buffer all = AsBuffer(absl::MakeSpan(halves));
  RETURN_IF_ERROR(SumPieces({{0, all.count}}, 1, all, deadline_ + patience));
  std::vector<uint64_t> values;
  for (size_t k = 0; k < halves.size(); k += 2) {
    values.push_back(static_cast<uint64_t>(halves[k]) << 32 | static_cast<uint64_t>(halves[k + 1]));
  }
  return values;
}

absl::StatusOr<std::vector<std::string>> Collectives::GatherBytes(const std::string& own) {
  constexpr size_t kBytes = 6;  // that a double holds exactly
  const auto count_of = [](size_t bytes) { return (bytes + kBytes - 1) / kBytes; };
  ASSIGN_OR_RETURN(const std::vector<double> sizes, Gather(static_cast<double>(own.size())));
  std::vector<size_t> begin = {0};
  for (const double size : sizes)
    begin.push_back(begin.back() + count_of(static_cast<size_t>(size)));
  std::vector<double> words(begin.back());
  for (size_t i = 0; i < count_of(own.size()); ++i) {
    uint64_t word = 0;
    std::memcpy(&word, &own[i * kBytes], std::min(kBytes, own.size() - i * kBytes));
    words[begin[position()] + i] = static_cast<double>(word);
  }
  RETURN_IF_ERROR(Sum(AsBuffer(absl::MakeSpan(words))));
  std::vector<std::string> all(sizes.size());
  for (size_t member = 0; member < all.size(); ++member) {
    for (size_t i = begin[member]; i < begin[member + 1]; ++i) {
      const auto word = static_cast<uint64_t>(words[i]);
      all[member].append(reinterpret_cast<const char*>(&word), kBytes);
    }
    all[member].resize(static_cast<size_t>(sizes[member]));
  }
  return all;
}

// n numbers are equal if and only if n sum h^2 = (sum h)^2. With h of 16 bits and at most 2^16
// members, doubles hold the sums exactly and 64 bits both sides.
absl::StatusOr<std::vector<bool>> Collectives::AllEqual(absl::Span<const uint64_t> own) {
  constexpr size_t kSums = 8;  // of each number
  std::vector<double> sums;
  for (const uint64_t number : own) {
    for (int shift = 0; shift < 64; shift += 16) {
      const auto h = static_cast<double>(number >> shift & 0xffff);
      sums.insert(sums.end(), {h, h * h});
    }
  }
  RETURN_IF_ERROR(Sum(AsBuffer(absl::MakeSpan(sums))));
  std::vector<bool> equal(own.size(), true);
  for (size_t i = 0; i < sums.size(); i += 2) {
    const auto sum = static_cast<uint64_t>(sums[i]), squares = static_cast<uint64_t>(sums[i + 1]);
    if (members_.size() * squares != sum * sum) equal[i / kSums] = false;
  }
  return equal;
}

}  // namespace starling
