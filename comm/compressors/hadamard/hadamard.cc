// Rotates each block of 256 entries at random, and rounds it to a few bits per entry. README.md has
// the equations, and block.h the format of a message.
#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressor.h"
#include "comm/compressors/hadamard/block.h"
#include "comm/compressors/hadamard/hadamard.pb.h"
#include "comm/compressors/hadamard/hadamard_gpu.h"
#include "comm/compressors/hadamard/hadamard_kernel.h"
#include "comm/compressors/messages.h"
#include "core/ops/host_threads.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

using built_in::HadamardConfig;

// Calls `use` from the process's threads, with pieces of `tensors` and the number of each one's
// first block.
void SweepBlocks(absl::Span<const Range> tensors, Buffer values,
                 absl::FunctionRef<void(Buffer piece, int64_t block)> use) {
  constexpr int64_t kBlocksPerPart = 1024;
  int64_t blocks = 0;
  for (const Range& tensor : tensors) blocks += hadamard::CountBlocks(tensor.count);
  const int64_t parts = (blocks + kBlocksPerPart - 1) / kBlocksPerPart;
  ops::SweepInParallel(parts, blocks * hadamard::kBlock, [&](int64_t part) {
    int64_t first = 0;  // the tensor's first block
    for (const Range& tensor : tensors) {
      const int64_t skipped = std::max<int64_t>(part * kBlocksPerPart - first, 0);
      const int64_t begin = skipped * hadamard::kBlock;
      const int64_t end =
          std::min(tensor.count, ((part + 1) * kBlocksPerPart - first) * hadamard::kBlock);
      if (begin < end) use(values.Slice(tensor.offset + begin, end - begin), first + skipped);
      first += hadamard::CountBlocks(tensor.count);
    }
  });
}

class Hadamard final : public Compressor, public BlockwiseCompressor, public OffersKernels {
 public:
  static absl::StatusOr<std::unique_ptr<Compressor>> Create(const HadamardConfig& config,
                                                            const Context&) {
    if (config.bits() > 4 && config.bits() != 8) {
      return absl::InvalidArgumentError(
          absl::StrCat("bits must be 8, 4, 3, 2 or 1, not ", config.bits()));
    }
    return std::make_unique<Hadamard>(config.bits());
  }

  explicit Hadamard(int bits) : bits_(bits) {}

  int64_t block() const override { return hadamard::kBlock; }
  int64_t BlockBytes(DType type) const override { return hadamard::BlockBytes(bits_, type); }

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    return hadamard::CountBlocks(tensor.count) * BlockBytes(type);
  }

  void Encode(const TensorInfo&, Buffer values, const MessageStreams& streams,
              Buffer message) const override {
    EncodeBlocks({{0, values.count}}, values, streams.shared, message);
  }

  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages,
                          uint64_t shared, Buffer out) const override {
    RETURN_IF_ERROR(CheckLengths("hadamard", tensor, messages, Bytes(tensor, out.type)));
    const bool is_whole = Decode({{0, out.count}}, messages, shared, /*adds=*/true, out);
    return is_whole ? absl::OkStatus() : DamagedMessage("hadamard", tensor);
  }

  void EncodeBlocks(absl::Span<const Range> tensors, Buffer values, uint64_t shared,
                    Buffer message) const override {
    const hadamard::Format format{bits_, hadamard::SignBits(shared)};
    uint8_t* const bytes = message.as<uint8_t>().data();
    SweepBlocks(tensors, values, [&](Buffer piece, int64_t block) {
      hadamard::EncodeOnHost(format, piece, bytes + block * BlockBytes(values.type));
    });
  }

  bool DecodeBlocks(absl::Span<const Range> tensors, absl::Span<const Source> messages,
                    uint64_t shared, Buffer out) const override {
    return Decode(tensors, messages, shared, /*adds=*/false, out);
  }

  std::unique_ptr<CompressorKernels> MakeKernels() const override {
    return make_hadamard_kernels == nullptr ? nullptr : make_hadamard_kernels(bits_);
  }

 private:
  bool Decode(absl::Span<const Range> tensors, absl::Span<const Source> messages, uint64_t shared,
              bool adds, Buffer out) const {
    const hadamard::Format format{bits_, hadamard::SignBits(shared)};
    std::atomic<bool> is_whole = true;
    SweepBlocks(tensors, out, [&](Buffer piece, int64_t block) {
      const int64_t at = block * BlockBytes(out.type);
      if (!hadamard::DecodeOnHost(format, messages, at, adds, piece)) is_whole = false;
    });
    return is_whole;
  }

  const int bits_;
};

STARLING_REGISTER_PLUGIN(Compressor, Hadamard, HadamardConfig,
                         Yielding({"hadamard", "quantization after a random Hadamard rotation",
                                   "Vargaftik et al., ICML 2022"}));

}  // namespace
}  // namespace starling
