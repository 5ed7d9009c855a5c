// The compressor "one_bit": each chunk of a tensor is split at its mean, and each entry arrives as
// the mean of its side.
//
// Unlike a scaled sign, this does not spread a few large entries over all the others, as in the
// update of an embedding. A chunk's message is the upper mean, the lower mean, and a bit for each
// entry, which is 1 below the mean. If an entry is not finite, both means are infinite.
//
// The means are a projection, so they carry only 2/pi of a Gaussian chunk's direction. Error
// feedback sends the rest later, and that lag costs progress or stability. With `stretch`, the
// two values move away from the chunk's mean until they carry all of its direction.
#include <algorithm>
#include <bitset>
#include <cstdint>
#include <cstring>
#include <memory>

#include "comm/compressor.h"
#include "comm/compressors/codes.h"
#include "comm/compressors/messages.h"
#include "comm/compressors/scratch.h"
#include "comm/compressors/sign/one_bit.pb.h"
#include "comm/compressors/sign/one_bit_means.h"
#include "comm/compressors/sign/sign_gpu.h"
#include "comm/compressors/sign/sign_kernel.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

using built_in::OneBitConfig;

class OneBit final : public Compressor, public OffersKernels {
 public:
  static absl::StatusOr<std::unique_ptr<Compressor>> Create(const OneBitConfig& config,
                                                            const Context&) {
    return std::make_unique<OneBit>(config.chunk(), config.stretch());
  }

  OneBit(int64_t chunk, bool stretches) : chunk_(chunk), stretches_(stretches) {}

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    const int64_t rest = tensor.count % chunk_;
    const int64_t whole = tensor.count / chunk_ * ChunkBytes(chunk_, type);
    return rest == 0 ? whole : whole + ChunkBytes(rest, type);
  }

  void Encode(const TensorInfo&, Buffer values, const MessageStreams&,
              Buffer message) const override {
    const Scratch centred(std::min(chunk_, values.count), values.type);
    uint8_t* to = message.as<uint8_t>().data();
    for (int64_t begin = 0; begin < values.count; begin += chunk_) {
      const int64_t count = std::min(chunk_, values.count - begin);
      EncodeChunk(values.Slice(begin, count), centred.buffer().Slice(0, count), to);
      to += ChunkBytes(count, values.type);
    }
  }

  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages, uint64_t,
                          Buffer out) const override {
    RETURN_IF_ERROR(CheckLengths("one_bit", tensor, messages, Bytes(tensor, out.type)));
    const auto add_chunk = out.type == DType::kF32 ? AddChunk<float> : AddChunk<double>;
    int64_t offset = 0;
    for (int64_t begin = 0; begin < out.count; begin += chunk_) {
      const Buffer part = out.Slice(begin, std::min(chunk_, out.count - begin));
      for (const Source& message : messages) {
        const uint8_t* const from = static_cast<const uint8_t*>(message.values.data) + offset;
        if (!add_chunk(from, message.weight, part)) return DamagedMessage("one_bit", tensor);
      }
      offset += ChunkBytes(part.count, out.type);
    }
    return absl::OkStatus();
  }

  Residual residual() const override { return Residual::kBrief; }
  bool stretches() const override { return stretches_; }

  std::unique_ptr<CompressorKernels> MakeKernels() const override {
    return make_one_bit_kernels == nullptr ? nullptr : make_one_bit_kernels(chunk_, stretches_);
  }

 private:
  static int64_t ChunkBytes(int64_t count, DType type) {
    return int64_t{2} * SizeOf(type) + PackedBytes(count, 1);
  }

  static int64_t CountOnes(const uint8_t* bytes, int64_t count) {
    size_t ones = 0;
    int64_t at = 0;
    for (uint64_t word = 0; at + 8 <= count; at += 8) {
      std::memcpy(&word, bytes + at, sizeof(word));
      ones += std::bitset<64>(word).count();
    }
    for (; at < count; ++at) ones += std::bitset<8>(bytes[at]).count();
    return static_cast<int64_t>(ones);
  }

  void EncodeChunk(Buffer values, Buffer centred, uint8_t* to) const {
    if (values.type == DType::kF32) {
      EncodeChunkAs<float>(values, centred, to);
    } else {
      EncodeChunkAs<double>(values, centred, to);
    }
  }

  template <typename T>
  void EncodeChunkAs(Buffer values, Buffer centred, uint8_t* to) const {
    uint8_t* const bits = to + sizeof(OneBitMeans<T>);
    const double mean = SubtractMean(values, centred);
    const CentredSums sums{TakeSigns(centred, bits), stretches_ ? ops::Dot(centred, centred) : 0,
                           CountOnes(bits, PackedBytes(values.count, 1))};
    const auto means = OneBitMeans<T>::Of(mean, sums, values.count);
    std::memcpy(to, &means, sizeof(means));
  }

  template <typename T>
  static bool AddChunk(const uint8_t* from, double weight, Buffer out) {
    OneBitMeans<T> means;
    std::memcpy(&means, from, sizeof(means));
    if (!means.are_ordered()) return false;
    const T factor = static_cast<T>(weight);
    AddByBit(from + sizeof(means), factor * means.upper, factor * means.lower, out);
    return true;
  }

  const int64_t chunk_;
  const bool stretches_;
};

STARLING_REGISTER_PLUGIN(Compressor, OneBit, OneBitConfig,
                         PluginFacts{"one_bit", "1-bit compression with two means for each chunk",
                                     "Seide et al., Interspeech 2014"});

}  // namespace
}  // namespace starling
