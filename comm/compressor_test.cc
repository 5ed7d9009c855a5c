// The defaults of Compressor that stand between the current and the deprecated interface.
#include "comm/compressor.h"

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

class Stateful final : public Compressor {
 public:
  double contraction(int64_t /*n*/) const override { return 1; }
  int64_t MaxBytes(int64_t n) const override { return 4 * n; }
  absl::StatusOr<int64_t> Encode(Buffer in, uint64_t /*stream*/, Buffer /*wire*/) override {
    return in.bytes();
  }
  absl::Status AddDecoded(Buffer /*wire*/, uint64_t /*stream*/, double /*weight*/,
                          Buffer /*out*/) override {
    return absl::OkStatus();
  }
  absl::Status VisitState(StateVisitor* /*visitor*/) override { return absl::OkStatus(); }
};

TEST(DeprecatedCompressor, IsRefusedByTheMixersCalls) {
  const Stateful stateful;
  const Compressor& compressor = stateful;
  TensorInfo tensor;
  tensor.count = 3;
  const Arena values(tensor.count, DType::kF32);
  const Arena message(compressor.Bytes(tensor, DType::kF32), DType::kByte);
  EXPECT_EQ(message.count(), 12);
  compressor.Encode(tensor, values.buffer(), {}, message.buffer());
  const absl::Status status =
      compressor.AddDecoded(tensor, {{1, message.buffer()}}, 0, values.buffer());
  EXPECT_THAT(std::string(status.message()), testing::StartsWith("mixing.compressor needs"));
}

TEST(DeprecatedCompressor, ACompressorWithNeitherInterfaceIsToldSo) {
  Compressor unfinished;
  EXPECT_EQ(unfinished.Encode(Buffer(), 0, Buffer()).status().code(),
            absl::StatusCode::kUnimplemented);
  EXPECT_DEATH(unfinished.Bytes({}, DType::kF32), "a compressor must override Bytes");
  EXPECT_DEATH(unfinished.Encode({}, {}, {}, {}), "a compressor must override Encode");
}

}  // namespace
}  // namespace starling
