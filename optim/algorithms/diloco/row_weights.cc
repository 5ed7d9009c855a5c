#include "optim/algorithms/diloco/row_weights.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "core/device/extensions.h"
#include "core/ops/ops.h"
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

// `values` begin `skipped` elements into the row of the first weight.
template <typename T>
void MultiplyRows(const float* weights, int64_t columns, int64_t skipped, Buffer values) {
  constexpr int64_t kLeastForVectors = 32;
  const absl::Span<T> elements = values.as<T>();
  for (int64_t at = 0; at < values.count; skipped = 0, ++weights) {
    const int64_t count = std::min(columns - skipped, values.count - at);
    if (count >= kLeastForVectors) {
      ops::Scale(*weights, values.Slice(at, count));
    } else {
      for (T& value : elements.subspan(at, count)) value *= *weights;
    }
    at += count;
  }
}

}  // namespace

RowWeights::RowWeights(const Layout* layout, float least_weight)
    : layout_(*layout), least_weight_(least_weight) {
  int64_t rows = 0;
  for (const Range& piece : layout_.buckets) {
    first_row_.push_back(rows);
    for (const TensorInfo& tensor : TensorsIn(layout_, piece)) rows += RowsOf(tensor);
  }
  first_row_.push_back(rows);
  weights_.assign(rows, 1);
  rows = 0;
  for (const TensorInfo& tensor : layout_.tensors) {
    first_row_of_tensor_.push_back(rows);
    rows += RowsOf(tensor);
  }
}

absl::Span<float> RowWeights::WeightsOf(int piece) {
  const int64_t first = first_row_[piece];
  return absl::MakeSpan(weights_).subspan(first, first_row_[piece + 1] - first);
}

void RowWeights::ApplyTo(int tensor, const Range& range, Buffer values) const {
  if (range.count == 0) return;
  const TensorInfo& info = layout_.tensors[tensor];
  const int64_t columns = info.count / RowsOf(info);
  const int64_t first = range.offset - info.offset;
  const float* const weights = &weights_[first_row_of_tensor_[tensor] + first / columns];
  const auto multiply = values.type == DType::kF64 ? MultiplyRows<double> : MultiplyRows<float>;
  multiply(weights, columns, first % columns, values);
}

void RowWeights::MultiplyOnHost(int piece, Buffer values) const {
  const Range& range = layout_.buckets[piece];
  for (const TensorInfo& tensor : TensorsIn(layout_, range)) {
    const auto number = static_cast<int>(&tensor - layout_.tensors.data());
    const Buffer rows = values.Slice(tensor.offset - range.offset, tensor.count);
    ApplyTo(number, {tensor.offset, tensor.count}, rows);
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
  if (!squares.empty() && squares.size() != rows) {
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
  options.may_be_packed = true;
  ASSIGN_OR_RETURN(work_,
                   worker.comm->AllGather(members, {kRowSquaresStream, round}, parts, options));
  return worker.mixing.overlap ? absl::OkStatus() : work_->Wait();
}

absl::Status RowWeights::End(absl::Span<const double> weights, absl::Span<const int> rejected) {
  if (pieces_.empty()) return absl::OkStatus();
  const std::unique_ptr<Work> work = std::move(work_);
  if (work != nullptr) RETURN_IF_ERROR(work->Wait());
  std::vector<double> shares;  // by member
  for (const int rank : members_) {
    if (absl::c_linear_search(rejected, rank)) absl::c_fill(codes_[shares.size()], kUnknownCode);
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
      weight = std::max(weight, least_weight_);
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
