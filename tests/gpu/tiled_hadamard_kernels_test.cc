// The GPU kernels of tiled_hadamard write the host's messages, and decode them to the host's bits.
#include <cmath>
#include <cstdint>
#include <cstring>
#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/block_layout.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressor.h"
#include "comm/compressor_kernels.h"
#include "comm/testing/awkward_gradients.h"
#include "core/buffer.h"
#include "core/create_from_text.h"
#include "core/ops/ops.h"
#include "gtest/gtest.h"
#include "tests/gpu/device_testing.h"

namespace starling {
namespace {

// How the kernels are called.
struct TileCase {
  int bits;
  std::vector<FlatMatrix> tensors;
  int64_t first_byte = 0;  // of each message within its memory
  bool adds = false;
  bool skips_first_tiles = false;
};

void ExpectTilesAsOnHost(const TileCase& call, const std::vector<Twins>& gradients) {
  constexpr uint64_t kSigns = 11;
  const auto compressor =
      CreateFromText<Compressor>("tiled_hadamard", absl::StrCat("bits: ", call.bits)).value();
  const auto& on_host = dynamic_cast<const BlockwiseCompressor&>(*compressor);
  const std::unique_ptr<CompressorKernels> kernels = KernelsOf(*compressor);
  const auto& on_device = dynamic_cast<const BlockCodec&>(*kernels);
  const DType type = gradients[0].host.buffer().type;
  const BlockLayout layout(&on_host, call.tensors, type);
  const int64_t skipped = call.skips_first_tiles ? layout.BorderUpTo(layout.bytes() * 2 / 3) : 0;
  const int64_t bytes = layout.bytes() - skipped;
  const std::vector<BlockRun> runs = layout.RunsIn({skipped, bytes});

  std::vector<Twins> messages;
  std::vector<Source> of_host;
  std::vector<Source> of_device;
  for (const Twins& values : gradients) {
    const Twins& message = messages.emplace_back(bytes + 8, DType::kByte);
    std::memset(message.host.buffer().data, 0x55, bytes + 8);
    message.Upload();
    const double weight = 0.3 - 0.25 * static_cast<double>(of_host.size());
    of_host.push_back({weight, message.host.buffer().Slice(call.first_byte, bytes)});
    of_device.push_back({weight, message.device.buffer().Slice(call.first_byte, bytes)});
    on_host.EncodeBlocks(runs, values.host.buffer(), kSigns, of_host.back().values);
    on_device.EncodeBlocks(runs, values.device.buffer(), kSigns, of_device.back().values);
    ExpectSameBits(message, "the message");
  }
  const Twins out = RandomTwins(gradients[0].host.count(), type, 999);
  ASSERT_TRUE(on_host.DecodeBlocks(runs, of_host, kSigns, call.adds, out.host.buffer()));
  on_device.DecodeBlocks(runs, of_device, kSigns, call.adds, out.device.buffer());
  // Processors differ in the NaNs that they make.
  const std::vector<double> cpu = DoublesOf(out.host.buffer());
  const std::vector<double> gpu = DoublesOf(out.Downloaded().buffer());
  for (size_t i = 0; i < cpu.size(); ++i) {
    const bool is_same = cpu[i] == gpu[i] && std::signbit(cpu[i]) == std::signbit(gpu[i]);
    ASSERT_TRUE(is_same || (std::isnan(cpu[i]) && std::isnan(gpu[i]))) << i;
  }
}

Twins GradientOf(const std::vector<double>& values, DType type) {
  Twins twins(static_cast<int64_t>(values.size()), type);
  ops::Copy(ArenaOf(values, type).buffer(), twins.host.buffer());
  twins.Upload();
  return twins;
}

class TiledHadamardKernelsTest : public ::testing::Test {
 protected:
  void SetUp() override { SKIP_WITHOUT_DEVICE(); }
};

TEST_F(TiledHadamardKernelsTest, EveryTypeAndWidthOnAwkwardGradients) {
  for (int seed = 0; seed < 20; ++seed) {
    SCOPED_TRACE(seed);
    const AwkwardGradients awkward(seed);
    std::vector<Twins> gradients;
    for (const int worker : {0, 1}) {
      gradients.push_back(GradientOf(awkward.OfWorker(worker, worker == 1), awkward.type()));
    }
    ExpectTilesAsOnHost({awkward.bits(), awkward.tensors(), seed % 3, seed % 7 < 3, seed % 6 == 5},
                        gradients);
  }
}

// Aligned tiles of 128 by 128 entries have code of their own.
TEST_F(TiledHadamardKernelsTest, WholeTilesWithAndWithoutZeros) {
  constexpr int64_t kColumns = 128;
  for (int seed = 0; seed < 10; ++seed) {
    SCOPED_TRACE(seed);
    const AwkwardGradients awkward(seed);
    const int64_t rows = 127 + seed;
    std::vector<double> values = awkward.OfWorker(0, seed % 2 == 1);
    values.resize(rows * kColumns, 1);
    std::vector<Twins> gradients;
    gradients.push_back(RandomTwins(rows * kColumns, awkward.type(), seed));
    gradients.push_back(GradientOf(values, awkward.type()));
    ExpectTilesAsOnHost({awkward.bits(), {{0, rows, kColumns}}, seed % 3, seed % 4 == 0},
                        gradients);
  }
}

TEST_F(TiledHadamardKernelsTest, ScalesThatOvershootAreFoundAgain) {
  constexpr int kSide = 136;
  for (int seed = 0; seed < 3; ++seed) {
    std::vector<Twins> gradients;
    gradients.push_back(GradientOf(SaturatedGradient(seed, kSide), DType::kF32));
    ExpectTilesAsOnHost({4, {{0, kSide, kSide}}}, gradients);
  }
}

TEST_F(TiledHadamardKernelsTest, MoreTensorsAndMessagesThanALaunchTakes) {
  constexpr int64_t kEntries = int64_t{16} * 20;
  for (const auto& [tensors, messages] : {std::pair(50, 1), {1, 66}}) {
    TileCase call{4, {}};
    for (int i = 0; i < tensors; ++i) call.tensors.push_back({i * kEntries, 16, 20});
    std::vector<Twins> gradients;
    gradients.reserve(messages);
    for (int i = 0; i < messages; ++i) {
      gradients.push_back(RandomTwins(tensors * kEntries, DType::kBF16, i));
    }
    ExpectTilesAsOnHost(call, gradients);
  }
}

}  // namespace
}  // namespace starling
