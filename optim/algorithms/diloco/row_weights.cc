#include "optim/algorithms/diloco/row_weights.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "core/device/extensions.h"
#include "core/status.h"
#include "optim/row_squares.h"

namespace starling {
namespace {

constexpr uint16_t kRowSquaresStream = 3;

// A factor of two in the squares has two codes. The least stands for 2^-100 and all below.
constexpr int kUnknownCode = 0;
constexpr int kLeastCode = 1;
constexpr int kCodeOfOne = 200;
constexpr int kLargestCode = 255;

uint8_t Encode(float square) {
  if (!std::isfinite(square)) return kUnknownCode;
  if (square <= 0) return kLeastCode;
  int exponent = 0;
  const float fraction = std::frexp(square, &exponent);  // from 1/2 up to 1
  const int code = kCodeOfOne + 2 * exponent - (fraction < M_SQRT1_2 ? 2 : 1);
  return static_cast<uint8_t>(std::clamp(code, kLeastCode, kLargestCode));
}

// Returns the root of the square, up to a constant factor.
double RootOf(uint8_t code) {
  constexpr double kQuarterPowers[] = {1, 1.189207115002721, M_SQRT2, 1.681792830507429};
  return kQuarterPowers[code % 4] * static_cast<double>(uint64_t{1} << (code / 4));
}

template <typename T>
void MultiplyRows(absl::Span<const float> weights, absl::Span<T> values) {
  const size_t columns = values.size() / weights.size();
  for (size_t row = 0; row < weights.size(); ++row) {
    const T weight = weights[row];
    for (T& value : values.subspan(row * columns, columns)) value *= weight;
  }
}

}  // namespace

RowWeights::RowWeights(const Layout* layout) : layout_(*layout) {
  int64_t rows = 0;
  for (const Range& piece : layout_.buckets) {
    first_row_.push_back(rows);
    for (const TensorInfo& tensor : TensorsIn(layout_, piece)) rows += RowsOf(tensor);
  }
  first_row_.push_back(rows);
  weights_.assign(rows, 1);
}

absl::Span<float> RowWeights::WeightsOf(int piece) {
  const int64_t first = first_row_[piece];
  return absl::MakeSpan(weights_).subspan(first, first_row_[piece + 1] - first);
}

void RowWeights::MultiplyOnHost(int piece, Buffer values) {
  const Range& range = layout_.buckets[piece];
  absl::Span<const float> remaining = WeightsOf(piece);
  for (const TensorInfo& tensor : TensorsIn(layout_, range)) {
    if (tensor.count == 0) continue;
    const absl::Span<const float> weights = remaining.first(RowsOf(tensor));
    remaining.remove_prefix(weights.size());
    const Buffer rows = values.Slice(tensor.offset - range.offset, tensor.count);
    if (rows.type == DType::kF64) {
      MultiplyRows(weights, rows.as<double>());
    } else {
      MultiplyRows(weights, rows.as<float>());
    }
  }
}

absl::Status RowWeights::Apply(int piece, Buffer values) {
  if (values.place == Place::kHost) MultiplyOnHost(piece, values);
  if (values.place != Place::kDevice) return absl::OkStatus();
  if (auto* const device = DeviceAs<RunsNamedRules>()) {
    const Range& range = layout_.buckets[piece];
    NamedRule rule{"multiply_rows", {}};  // with each tensor's offset, rows and elements
    for (const TensorInfo& tensor : TensorsIn(layout_, range)) {
      for (const int64_t number : {tensor.offset - range.offset, RowsOf(tensor), tensor.count}) {
        rule.numbers.push_back(static_cast<double>(number));
      }
    }
    device->RunRule(rule, {AsBuffer(WeightsOf(piece)), values});
    return absl::OkStatus();
  }
  const auto multiply = [&](absl::Span<const Buffer> on_host) {
    MultiplyOnHost(piece, on_host[0]);
    return absl::OkStatus();
  };
  return detour_.Run({{values, HostDetour::Access::kReadWrite}}, multiply);
}

absl::Status RowWeights::Begin(const Worker& worker, absl::Span<const int> members, int64_t round,
                               absl::Span<const int> pieces, absl::Span<const float> squares) {
  size_t rows = 0;
  for (const int piece : pieces) rows += WeightsOf(piece).size();
  if (squares.size() != rows) {
    return absl::InternalError(absl::StrCat(squares.size(), " row squares for ", rows, " rows"));
  }
  if (rows == 0) return absl::OkStatus();
  pieces_.assign(pieces.begin(), pieces.end());
  members_.assign(members.begin(), members.end());
  own_index_ = absl::c_find(members_, worker.id) - members_.begin();
  codes_.resize(members.size());
  std::vector<Buffer> parts;
  for (std::vector<uint8_t>& codes : codes_) {
    codes.assign(rows, kUnknownCode);
    parts.push_back({codes.data(), static_cast<int64_t>(rows), DType::kByte});
  }
  absl::c_transform(squares, codes_[own_index_].begin(), Encode);
  if (members.size() == 1) return absl::OkStatus();
  ExchangeOptions options;
  options.deadline = worker.mixing.deadline;
  ASSIGN_OR_RETURN(work_,
                   worker.comm->AllGather(members, {kRowSquaresStream, round}, parts, options));
  return worker.mixing.overlap ? absl::OkStatus() : work_->Wait();
}

absl::Status RowWeights::End(absl::Span<const double> weights) {
  if (pieces_.empty()) return absl::OkStatus();
  const std::unique_ptr<Work> work = std::move(work_);
  if (work != nullptr) RETURN_IF_ERROR(work->Wait());
  std::vector<double> shares;  // by member
  for (const int rank : members_) {
    // A worker that has idled in this turn counts in the next ones, for which the result is.
    const double weight = weights.empty() || weights[rank] == 0 ? 1 : weights[rank];
    const bool is_lost = work != nullptr && absl::c_linear_search(work->lost(), rank);
    shares.push_back(is_lost ? 0 : weight);
  }
  size_t row = 0;
  for (const int piece : pieces_) {
    for (float& weight : WeightsOf(piece)) {
      double sum_of_roots = 0;
      double sum_of_shares = 0;
      for (size_t member = 0; member < shares.size(); ++member) {
        if (codes_[member][row] == kUnknownCode) continue;
        sum_of_roots += shares[member] * RootOf(codes_[member][row]);
        sum_of_shares += shares[member];
      }
      const uint8_t own = codes_[own_index_][row];
      const bool is_known = own != kUnknownCode && sum_of_roots > 0;
      weight = is_known ? static_cast<float>(RootOf(own) * sum_of_shares / sum_of_roots) : 1;
      ++row;
    }
  }
  pieces_.clear();
  return absl::OkStatus();
}

absl::Status RowWeights::VisitState(StateVisitor* visitor) {
  return visitor->Visit("row_weights", AsBuffer(absl::MakeSpan(weights_)));
}

}  // namespace starling
