// Entries are sorted into bins of equal width around their mean, and each arrives as the mean of
// its bin. With B = 2^bits bins, and s the standard deviation of the d entries (with d - 1),
//
//   bin(v_i) = (v_i - mean) B / (6 s) + B/2, rounded and limited to 0 ... B - 1
//   C(v)_i   = mean of the entries in bin(v_i)
//
// C(v) is a projection, so |C(v) - v|^2 = |v|^2 - |C(v)|^2. A message is the mean of each bin and
// then the bin of each entry, `bits` bits each. If an entry is not finite, all bins are infinite.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <limits>
#include <memory>

#include "comm/compressor.h"
#include "comm/compressors/bins/bins.pb.h"
#include "comm/compressors/codes.h"
#include "comm/compressors/messages.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr int kMostBins = 256;
constexpr int64_t kPiece = 512;  // entries whose bins are held at a time, a multiple of 8

class Bins final : public Compressor {
 public:
  static absl::StatusOr<std::unique_ptr<Compressor>> Create(const BinsConfig& config,
                                                            const Context&) {
    return std::make_unique<Bins>(config.bits());
  }

  explicit Bins(int bits) : bits_(bits), bins_(1 << bits) {}

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    return bins_ * SizeOf(type) + PackedBytes(tensor.count, bits_);
  }

  void Encode(const TensorInfo&, Buffer values, const MessageStreams&,
              Buffer message) const override {
    uint8_t* const to = message.as<uint8_t>().data();
    if (values.type == DType::kF32) return EncodeAs<float>(values.as<float>(), to);
    EncodeAs<double>(values.as<double>(), to);
  }

  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages, uint64_t,
                          Buffer out) const override {
    RETURN_IF_ERROR(CheckLengths("bins", tensor, messages, Bytes(tensor, out.type)));
    for (const Source& message : messages) {
      const bool fits =
          out.type == DType::kF32 ? Add(message, out.as<float>()) : Add(message, out.as<double>());
      if (!fits) return DamagedMessage("bins", tensor);
    }
    return absl::OkStatus();
  }

 private:
  template <typename T>
  void EncodeAs(absl::Span<const T> values, uint8_t* to) const {
    const double count = static_cast<double>(values.size());
    double sum = 0, squares = 0;
    for (T value : values) sum += value;
    const double mean = sum / count;
    for (T value : values) squares += (value - mean) * (value - mean);
    // If all entries are equal, they are in the middle whatever the width.
    const double deviation = std::sqrt(squares / std::max(1.0, count - 1));
    const double per_unit = deviation > 0 ? bins_ / (6 * deviation) : 0;

    double sums[kMostBins] = {}, counts[kMostBins] = {};
    uint8_t codes[kPiece];
    uint8_t* packed = to + bins_ * sizeof(T);
    for (size_t begin = 0; begin < values.size(); begin += kPiece) {
      const absl::Span<const T> piece = values.subspan(begin, kPiece);
      for (size_t i = 0; i < piece.size(); ++i) {
        const double distance = piece[i] - mean;
        const double place = distance * per_unit + bins_ / 2;
        // A NaN, for which no comparison is true, gets into bin 0.
        const double bin = std::max(0.0, std::min(place, bins_ - 1.0));
        codes[i] = static_cast<uint8_t>(bin + 0.5);
        sums[codes[i]] += distance;
        counts[codes[i]] += 1;
      }
      packed = PackCodes(absl::MakeConstSpan(codes, piece.size()), bits_, packed);
    }
    for (int bin = 0; bin < bins_; ++bin, to += sizeof(T)) {
      T center = counts[bin] > 0 ? static_cast<T>(mean + sums[bin] / counts[bin]) : T{0};
      if (!std::isfinite(mean)) center = std::numeric_limits<T>::infinity();
      std::memcpy(to, &center, sizeof(T));
    }
  }

  template <typename T>
  bool Add(const Source& message, absl::Span<T> out) const {
    const uint8_t* from = static_cast<const uint8_t*>(message.values.data);
    T terms[kMostBins];
    std::memcpy(terms, from, bins_ * sizeof(T));
    for (T& term : absl::MakeSpan(terms, bins_)) {
      if (!(term >= std::numeric_limits<T>::lowest())) return false;  // This also refuses NaN.
      term *= static_cast<T>(message.weight);
    }
    from += bins_ * sizeof(T);
    uint8_t codes[kPiece];
    for (size_t begin = 0; begin < out.size(); begin += kPiece) {
      const absl::Span<T> piece = out.subspan(begin, kPiece);
      UnpackCodes(from, bits_, absl::MakeSpan(codes, piece.size()));
      from += PackedBytes(static_cast<int64_t>(piece.size()), bits_);
      for (size_t i = 0; i < piece.size(); ++i) piece[i] += terms[codes[i]];
    }
    return true;
  }

  const int bits_, bins_;
};

STARLING_REGISTER_PLUGIN(Compressor, Bins, BinsConfig,
                         PluginFacts{"bins", "quantization of each entry to the mean of its bin",
                                     "SparseLoCo, arXiv 2508.15706"});

}  // namespace
}  // namespace starling
