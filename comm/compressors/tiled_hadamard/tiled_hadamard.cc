// Divides each tile of a matrix by scales for its rows and columns, and then quantizes it as
// `hadamard` does. README.md has the guarantees, and tile_grid.h the format of a message.
#include <atomic>
#include <cstdint>
#include <cstring>
#include <memory>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "comm/block_layout.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressor.h"
#include "comm/compressors/messages.h"
#include "comm/compressors/scratch.h"
#include "comm/compressors/tiled_hadamard/tile_grid.h"
#include "comm/compressors/tiled_hadamard/tile_kernel.h"
#include "comm/compressors/tiled_hadamard/tiled_hadamard.pb.h"
#include "comm/compressors/tiled_hadamard/tiled_hadamard_gpu.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

using built_in::TiledHadamardConfig;

tiles::TileGrid TileGridOf(const FlatMatrix& tensor) { return {tensor.rows, tensor.columns}; }

// A tile, and where it lies in the values and in the message.
struct TileWork {
  tiles::TileAndNext place;
  bool is_vector;
  Buffer tensor;
  int64_t byte;

  Buffer VectorEntries() const { return tensor.Slice(place.tile.corner, place.tile.width); }
};

// Calls `use` with each tile, from the process's threads.
void SweepTiles(absl::Span<const BlockRun> runs, int bits, Buffer values,
                absl::FunctionRef<void(const TileWork&)> use) {
  SweepRuns(runs, bits, [&](const BlockRun& run, const Range& blocks) {
    const tiles::TileGrid grid = TileGridOf(run.tensor);
    const Buffer tensor = values.Slice(run.tensor.offset, run.tensor.count());
    const auto first = static_cast<int>(blocks.offset);
    int64_t byte = run.bytes.offset + grid.BytesBefore(first, bits) -
                   grid.BytesBefore(static_cast<int>(run.blocks.offset), bits);
    for (int index = first; index < first + blocks.count; ++index) {
      const tiles::Tile tile = grid.At(index);
      const tiles::Tile next = index + 1 < grid.tiles() ? grid.At(index + 1) : tiles::Tile{};
      use({{tile, next}, grid.is_vector(), tensor, byte});
      byte += grid.BytesOf(tile, bits);
    }
  });
}

void EncodeAsBfloat16(Buffer values, uint8_t* message) {
  const Scratch single(values.count, DType::kF32);
  const Scratch narrow(values.count, DType::kBF16);
  ops::Convert(values, single.buffer());
  ops::Convert(single.buffer(), narrow.buffer());
  const auto bytes = static_cast<int>(narrow.buffer().bytes());
  std::memcpy(message, narrow.buffer().data, bytes);
  std::memset(message + bytes, 0, tiles::RoundUp(bytes, tiles::kWordBytes) - bytes);
}

void DecodeBfloat16(absl::Span<const Source> messages, int64_t at, bool adds, Buffer out) {
  const DType wide = out.type == DType::kF64 ? DType::kF64 : DType::kF32;
  const Scratch narrow(out.count, DType::kBF16);
  const Scratch term(out.count, wide);
  const Scratch sum(out.count, wide);
  if (adds) {
    ops::Convert(out, sum.buffer());
  } else {
    ops::Zero(sum.buffer());
  }
  for (const Source& message : messages) {
    std::memcpy(narrow.buffer().data, static_cast<const uint8_t*>(message.values.data) + at,
                narrow.buffer().bytes());
    ops::Convert(narrow.buffer(), term.buffer());
    ops::Axpy(message.weight, term.buffer(), sum.buffer());
  }
  ops::Convert(sum.buffer(), out);
}

class TiledHadamard final : public Compressor, public BlockwiseCompressor, public OffersKernels {
 public:
  static absl::StatusOr<std::unique_ptr<Compressor>> Create(const TiledHadamardConfig& config,
                                                            const Context&) {
    if (!hadamard::IsWidth(config.bits())) {
      return absl::InvalidArgumentError(
          absl::StrCat("bits must be 8, 4, 3, 2 or 1, not ", config.bits()));
    }
    return std::make_unique<TiledHadamard>(config.bits());
  }

  explicit TiledHadamard(int bits) : bits_(bits) {}

  int64_t CountBlocks(const FlatMatrix& tensor) const override {
    return TileGridOf(tensor).tiles();
  }

  int64_t BytesBefore(const FlatMatrix& tensor, int64_t block, DType) const override {
    return TileGridOf(tensor).BytesBefore(static_cast<int>(block), bits_);
  }

  Range ElementsOf(const FlatMatrix& tensor, const Range& blocks) const override {
    const tiles::TileGrid grid = TileGridOf(tensor);
    const int64_t begin = grid.At(static_cast<int>(blocks.offset)).corner;
    const tiles::Tile last = grid.At(static_cast<int>(blocks.offset + blocks.count - 1));
    const int64_t end = last.corner + (last.height - 1) * last.stride + last.width;
    return {tensor.offset + begin, end - begin};
  }

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    return RunOf(tensor, type).bytes.count;
  }

  Residual residual() const override { return Residual::kNone; }

  void Encode(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
              Buffer message) const override {
    EncodeBlocks({RunOf(tensor, values.type)}, values, streams.shared, message);
  }

  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages,
                          uint64_t shared, Buffer out) const override {
    const BlockRun run = RunOf(tensor, out.type);
    RETURN_IF_ERROR(CheckLengths("tiled_hadamard", tensor, messages, run.bytes.count));
    const bool is_whole = DecodeBlocks({run}, messages, shared, /*adds=*/true, out);
    return is_whole ? absl::OkStatus() : DamagedMessage("tiled_hadamard", tensor);
  }

  void EncodeBlocks(absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                    Buffer message) const override {
    const tiles::Format format(bits_, shared);
    uint8_t* const bytes = message.as<uint8_t>().data();
    SweepTiles(runs, bits_, values, [&](const TileWork& work) {
      if (work.is_vector) return EncodeAsBfloat16(work.VectorEntries(), bytes + work.byte);
      tiles::EncodeOnHost(format, work.place, work.tensor, bytes + work.byte);
    });
  }

  bool DecodeBlocks(absl::Span<const BlockRun> runs, absl::Span<const Source> messages,
                    uint64_t shared, bool adds, Buffer out) const override {
    const tiles::Format format(bits_, shared);
    std::atomic<bool> is_whole = true;
    SweepTiles(runs, bits_, out, [&](const TileWork& work) {
      for (size_t first = 0; first < messages.size(); first += tiles::kMostMessages) {
        const auto some = messages.subspan(first, tiles::kMostMessages);
        const bool keeps = adds || first > 0;
        if (work.is_vector) {
          DecodeBfloat16(some, work.byte, keeps, work.VectorEntries());
        } else if (!tiles::DecodeOnHost(format, work.place, some, work.byte, keeps, work.tensor)) {
          is_whole = false;
        }
      }
    });
    return is_whole;
  }

  std::unique_ptr<CompressorKernels> MakeKernels() const override {
    const auto make = make_tiled_hadamard_kernels;
    return make == nullptr ? nullptr : make(this, bits_);
  }

 private:
  BlockRun RunOf(const TensorInfo& tensor, DType type) const {
    return WholeTensor(*this, AsMatrix(0, tensor), type);
  }

  const int bits_;
};

STARLING_REGISTER_PLUGIN(Compressor, TiledHadamard, TiledHadamardConfig,
                         PluginFacts{"tiled_hadamard",
                                     "hadamard with scales for rows and columns, which keeps zeros",
                                     "after Vargaftik et al., ICML 2022"});

}  // namespace
}  // namespace starling
