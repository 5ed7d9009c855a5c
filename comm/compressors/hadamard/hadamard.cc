// Rotates each block of 256 entries at random, and rounds it to a few bits per entry. README.md has
// the equations, and rotated_block.h the format of a message.
#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "comm/block_layout.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressor.h"
#include "comm/compressors/hadamard/hadamard.pb.h"
#include "comm/compressors/hadamard/hadamard_gpu.h"
#include "comm/compressors/hadamard/hadamard_kernel.h"
#include "comm/compressors/messages.h"
#include "comm/compressors/rotated_block.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

using built_in::HadamardConfig;

// Calls `use` from the process's threads, with pieces of `values` and the first byte of each one's
// blocks.
void SweepBlocks(absl::Span<const BlockRun> runs, int bits, Buffer values,
                 absl::FunctionRef<void(Buffer piece, int64_t byte)> use) {
  SweepRuns(runs, bits, [&](const BlockRun& run, const Range& blocks) {
    const int64_t skipped = blocks.offset - run.blocks.offset;
    const int64_t begin = skipped * hadamard::kBlock;
    const int64_t count = std::min(run.elements.count - begin, blocks.count * hadamard::kBlock);
    use(values.Slice(run.elements.offset + begin, count),
        run.bytes.offset + skipped * hadamard::BlockBytes(bits, values.type));
  });
}

class Hadamard final : public Compressor, public BlockwiseCompressor, public OffersKernels {
 public:
  static absl::StatusOr<std::unique_ptr<Compressor>> Create(const HadamardConfig& config,
                                                            const Context&) {
    if (!hadamard::IsWidth(config.bits())) {
      return absl::InvalidArgumentError(
          absl::StrCat("bits must be 8, 4, 3, 2 or 1, not ", config.bits()));
    }
    return std::make_unique<Hadamard>(config.bits());
  }

  explicit Hadamard(int bits) : bits_(bits) {}

  int64_t CountBlocks(const FlatMatrix& tensor) const override {
    return hadamard::CountBlocks(tensor.count());
  }

  int64_t BytesBefore(const FlatMatrix&, int64_t block, DType type) const override {
    return block * hadamard::BlockBytes(bits_, type);
  }

  Range ElementsOf(const FlatMatrix& tensor, const Range& blocks) const override {
    const int64_t begin = blocks.offset * hadamard::kBlock;
    const int64_t count = std::min(tensor.count() - begin, blocks.count * hadamard::kBlock);
    return {tensor.offset + begin, count};
  }

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    return RunOf(tensor.count, type).bytes.count;
  }

  void Encode(const TensorInfo&, Buffer values, const MessageStreams& streams,
              Buffer message) const override {
    EncodeBlocks({RunOf(values.count, values.type)}, values, streams.shared, message);
  }

  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages,
                          uint64_t shared, Buffer out) const override {
    RETURN_IF_ERROR(CheckLengths("hadamard", tensor, messages, Bytes(tensor, out.type)));
    const BlockRun run = RunOf(out.count, out.type);
    const bool is_whole = DecodeBlocks({run}, messages, shared, /*adds=*/true, out);
    return is_whole ? absl::OkStatus() : DamagedMessage("hadamard", tensor);
  }

  void EncodeBlocks(absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                    Buffer message) const override {
    const hadamard::Format format{bits_, hadamard::SignBits(shared)};
    uint8_t* const bytes = message.as<uint8_t>().data();
    SweepBlocks(runs, bits_, values, [&](Buffer piece, int64_t byte) {
      hadamard::EncodeOnHost(format, piece, bytes + byte);
    });
  }

  bool DecodeBlocks(absl::Span<const BlockRun> runs, absl::Span<const Source> messages,
                    uint64_t shared, bool adds, Buffer out) const override {
    const hadamard::Format format{bits_, hadamard::SignBits(shared)};
    std::atomic<bool> is_whole = true;
    SweepBlocks(runs, bits_, out, [&](Buffer piece, int64_t byte) {
      if (!hadamard::DecodeOnHost(format, messages, byte, adds, piece)) is_whole = false;
    });
    return is_whole;
  }

  std::unique_ptr<CompressorKernels> MakeKernels() const override {
    return make_hadamard_kernels == nullptr ? nullptr : make_hadamard_kernels(bits_);
  }

 private:
  BlockRun RunOf(int64_t count, DType type) const {
    return WholeTensor(*this, {0, 1, count}, type);
  }

  const int bits_;
};

STARLING_REGISTER_PLUGIN(Compressor, Hadamard, HadamardConfig,
                         PluginFacts{"hadamard", "quantization after a random Hadamard rotation",
                                     "Vargaftik et al., ICML 2022"});

}  // namespace
}  // namespace starling
