// The compressors' GPU kernels write the CPU's messages, and read them as the CPU does.
#include <cmath>
#include <cstdint>
#include <cstring>
#include <limits>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/compressor.h"
#include "comm/compressor_kernels.h"
#include "core/buffer.h"
#include "core/create_from_text.h"
#include "core/layout.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "gtest/gtest.h"
#include "tests/gpu/device_testing.h"

namespace starling {
namespace {

constexpr uint64_t kShared = 11;
constexpr int64_t kOneBitChunk = 2048;  // the default
constexpr double kInfinity = std::numeric_limits<double>::infinity();

enum class Values { kNormal, kTiesAndZeros, kNotFinite };

Twins ValuesOf(Values kind, int64_t count, DType type, int which) {
  Twins twins = RandomTwins(count, type, which);
  std::vector<double> numbers(count);
  ops::Convert(twins.host.buffer(), AsBuffer(absl::MakeSpan(numbers)));
  for (int64_t i = 0; kind == Values::kTiesAndZeros && i < count; ++i) {
    numbers[i] = i / 700 % 2 == 1 ? 0 : std::round(numbers[i]);
  }
  if (kind == Values::kNotFinite) numbers[count / 2] = which % 2 == 0 ? -kInfinity : NAN;
  ops::Convert(AsBuffer(absl::MakeSpan(numbers)), twins.host.buffer());
  twins.Upload();
  return twins;
}

std::vector<double> NumbersIn(const Arena& arena) {
  std::vector<double> numbers(arena.count());
  ops::Convert(arena.buffer(), AsBuffer(absl::MakeSpan(numbers)));
  return numbers;
}

// One tensor under one compressor, on both sides. Messages begin at an odd address.
class BothSides {
 public:
  BothSides(const std::string& name, const std::string& config, int64_t count, DType type)
      : compressor_(CreateFromText<Compressor>(name, config).value()),
        kernels_(KernelsOf(*compressor_)),
        scratch_(CHECK_NOTNULL(kernels_.get())->ScratchBytes(count, type), DType::kByte) {
    tensor_.shape = {count};
    tensor_.count = count;
    bytes_ = compressor_->Bytes(tensor_, type);
  }

  // The bytes around the message stay 0.
  Twins Encode(const Twins& values, uint64_t own) const {
    Twins message(bytes_ + 9, DType::kByte);
    message.Upload();
    compressor_->Encode(tensor_, values.host.buffer(), {kShared, own},
                        message.host.buffer().Slice(1, bytes_));
    kernels_->Encode(values.device.buffer(), {kShared, own},
                     message.device.buffer().Slice(1, bytes_), scratch_.buffer());
    return message;
  }

  absl::Status AddDecoded(const std::vector<Twins>& messages, const Twins& out) const {
    std::vector<Source> on_host, on_device;
    for (const Twins& message : messages) {
      const double weight = 0.3 - 0.25 * static_cast<double>(on_host.size());
      on_host.push_back({weight, message.host.buffer().Slice(1, bytes_)});
      on_device.push_back({weight, message.device.buffer().Slice(1, bytes_)});
    }
    kernels_->AddDecoded(on_device, kShared, out.device.buffer(), scratch_.buffer());
    return compressor_->AddDecoded(tensor_, on_host, kShared, out.host.buffer());
  }

 private:
  const std::unique_ptr<const Compressor> compressor_;
  const std::unique_ptr<CompressorKernels> kernels_;
  const DeviceArena scratch_;
  TensorInfo tensor_;
  int64_t bytes_ = 0;
};

// The numbers before the bits of these two come from sums, which the GPU adds in another order.
void TakeSumsOfCpu(const std::string& name, int64_t count, DType type, const Twins& message,
                   const std::string& what) {
  if (type != DType::kF64) return;
  const int64_t chunk = name == "sign" ? count : kOneBitChunk;
  const int64_t numbers = name == "sign" ? 1 : 2;
  const Arena of_gpu = message.Downloaded();
  for (int64_t first = 0; first < count; first += chunk) {
    for (int64_t number = 0; number < numbers; ++number) {
      const int64_t at = 1 + first / chunk * (8 * numbers + chunk / 8) + 8 * number;
      double cpu, gpu;
      std::memcpy(&cpu, message.host.buffer().Slice(at, 8).data, 8);
      std::memcpy(&gpu, of_gpu.buffer().Slice(at, 8).data, 8);
      EXPECT_TRUE(gpu == cpu || std::abs(gpu - cpu) <= 1e-13 * std::abs(cpu)) << what;
      ops::Copy(message.host.buffer().Slice(at, 8), message.device.buffer().Slice(at, 8));
    }
  }
}

void ExpectAsOnCpu(const std::string& name, const std::string& config, int64_t count, DType type,
                   Values kind, int senders = 3) {
  const std::string what = absl::StrCat(name, " {", config, "} ", DTypeName(type), " x ", count,
                                        ", values ", static_cast<int>(kind));
  const BothSides sides(name, config, count, type);
  std::vector<Twins> messages;
  for (int sender = 0; sender < senders; ++sender) {
    const Twins values = ValuesOf(kind, count, type, sender);
    const Twins& message = messages.emplace_back(sides.Encode(values, sender));
    if (name == "sign" || name == "one_bit") TakeSumsOfCpu(name, count, type, message, what);
    ExpectSameBits(message, what + ": the message");
  }
  const Twins out = RandomTwins(count, type, 999);
  ASSERT_EQ(sides.AddDecoded(messages, out), absl::OkStatus()) << what;
  if (kind != Values::kNotFinite) return ExpectSameBits(out, what + ": the sum");
  // Processors differ in the NaNs that they make.
  const std::vector<double> cpu = NumbersIn(out.host), gpu = NumbersIn(out.Downloaded());
  for (int64_t i = 0; i < count; ++i) {
    ASSERT_TRUE(cpu[i] == gpu[i] || (std::isnan(cpu[i]) && std::isnan(gpu[i]))) << what << i;
  }
}

class CompressorKernelsTest : public ::testing::Test {
 protected:
  void SetUp() override { SKIP_WITHOUT_DEVICE(); }

  static void Check(const std::string& name, const std::string& config,
                    const std::vector<int64_t>& counts = {1, 7, 513, 4096, 9001}) {
    for (const DType type : {DType::kF32, DType::kF64}) {
      for (const int64_t count : counts) {
        for (const Values kind : {Values::kNormal, Values::kTiesAndZeros, Values::kNotFinite}) {
          ExpectAsOnCpu(name, config, count, type, kind);
        }
      }
    }
  }
};

TEST_F(CompressorKernelsTest, Sign) { Check("sign", ""); }

TEST_F(CompressorKernelsTest, OneBit) {
  for (const char* config : {"", "stretch: true"}) Check("one_bit", config);
  for (const char* config : {"chunk: 13", "chunk: 5000 stretch: true"}) {
    ExpectAsOnCpu("one_bit", config, 9001, DType::kF32, Values::kNormal);
  }
}

TEST_F(CompressorKernelsTest, RandomK) {
  for (const char* config : {"", "fraction: 0.37", "fraction: 1"}) Check("random_k", config);
}

TEST_F(CompressorKernelsTest, Quantize) {
  for (int bits = 2; bits <= 8; ++bits) Check("quantize", absl::StrCat("bits: ", bits), {7, 1501});
  Check("quantize", "bits: 3 chunk: 100 rounding: STOCHASTIC");
  Check("quantize", "bits: 4 chunk: 600 rounding: STOCHASTIC");
  Check("quantize", "chunk: 2147483647 rounding: STOCHASTIC");
  Check("quantize", "bits: 5 chunk: 1 rounding: STOCHASTIC", {300});
}

TEST_F(CompressorKernelsTest, Hadamard) {
  for (const int bits : {8, 4, 3, 2, 1}) Check("hadamard", absl::StrCat("bits: ", bits), {7, 1501});
}

TEST_F(CompressorKernelsTest, TopK) {
  for (const char* config : {"", "fraction: 1", "fraction: 0.3 chunk: 1000 mean: SENDERS",
                             "fraction: 0.1 fixed_count: true",
                             R"(fraction: 0.2 values { name: "quantize" config {
           [type.googleapis.com/starling.QuantizeConfig] { bits: 3 rounding: STOCHASTIC } } })"}) {
    Check("top_k", config);
  }
  Check("top_k", "chunk: 1", {5});
  Check("top_k", "chunk: 65536", {65537});
}

// More work than the grid has threads or blocks.
TEST_F(CompressorKernelsTest, LargeTensors) {
  ExpectAsOnCpu("sign", "", 5'000'001, DType::kF32, Values::kNormal, 1);
  ExpectAsOnCpu("random_k", "fraction: 0.6", 1'000'003, DType::kF32, Values::kNormal, 1);
  ExpectAsOnCpu("quantize", "rounding: STOCHASTIC", 1'200'001, DType::kF32, Values::kTiesAndZeros,
                1);
  ExpectAsOnCpu("top_k", "chunk: 64 fraction: 0.1", 140'001, DType::kF32, Values::kNormal, 1);
}

TEST_F(CompressorKernelsTest, MoreMessagesThanAKernelTakes) {
  for (const char* name : {"sign", "one_bit", "random_k", "quantize", "top_k", "hadamard"}) {
    ExpectAsOnCpu(name, "", 100, DType::kF32, Values::kNormal, 130);
  }
}

TEST_F(CompressorKernelsTest, ADamagedMessageGivesANaN) {
  for (const char* name : {"sign", "one_bit", "quantize", "top_k", "hadamard"}) {
    const BothSides sides(name, "", 1000, DType::kF32);
    const Twins out = RandomTwins(1000, DType::kF32, 0);
    std::vector<Twins> messages;
    const Twins& message = messages.emplace_back(sides.Encode(out, 0));
    std::memset(message.host.buffer().Slice(1, 4).data, 0xFF, 4);
    CHECK_OK(LinkedDevice()->Wait(CurrentQueue()));
    message.Upload();
    EXPECT_TRUE(absl::IsDataLoss(sides.AddDecoded(messages, out))) << name;
    EXPECT_FALSE(ops::AllFinite(out.device.buffer())) << name;
  }
}

TEST_F(CompressorKernelsTest, OtherOptionsHaveNone) {
  for (const char* config : {"tiles: true", R"(values { name: "bins" })"}) {
    EXPECT_EQ(KernelsOf(*CreateFromText<Compressor>("top_k", config).value()), nullptr) << config;
  }
}

}  // namespace
}  // namespace starling
