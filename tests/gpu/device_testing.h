// Helps tests to compare numbers on the host with numbers on the device.
#ifndef TESTS_GPU_DEVICE_TESTING_H_
#define TESTS_GPU_DEVICE_TESTING_H_

#include <cmath>
#include <cstring>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"
#include "gtest/gtest.h"

namespace starling {

// Skips a test on machines without a GPU. Call it in the SetUp function of a test fixture.
#define SKIP_WITHOUT_DEVICE() \
  if (LinkedDevice() == nullptr) GTEST_SKIP() << "this machine has no GPU that CUDA can use"

// Owns memory of the device. Its initial contents are arbitrary.
class DeviceArena {
 public:
  DeviceArena(int64_t count, DType type) {
    const auto memory = LinkedDevice()->Allocate(count * SizeOf(type) + 1);
    CHECK_OK(memory);
    buffer_ = {*memory, count, type, Place::kDevice};
  }
  ~DeviceArena() { LinkedDevice()->Free(buffer_.data); }
  DeviceArena(DeviceArena&& other) noexcept : buffer_(std::exchange(other.buffer_, {})) {}

  Buffer buffer() const { return buffer_; }

 private:
  Buffer buffer_;
};

// Holds the same numbers on the host and on the device.
struct Twins {
  Twins(int64_t count, DType type) : host(count, type), device(count, type) {}

  Arena host;
  DeviceArena device;

  void Upload() const { ops::Copy(host.buffer(), device.buffer()); }
  Arena Downloaded() const {
    Arena copy(host.count(), host.buffer().type);
    ops::Copy(device.buffer(), copy.buffer());
    CHECK_OK(LinkedDevice()->Wait(CurrentQueue()));
    return copy;
  }
};

// Returns normally distributed numbers, or their absolute values if `positive` is true. Each value
// of `which` gives other numbers.
inline Twins RandomTwins(int64_t count, DType type, int which, bool positive = false) {
  Twins twins(count, type);
  // Drawing the numbers takes longer than most kernels, and tests ask for the same ones many times.
  thread_local std::map<std::pair<int, bool>, std::vector<double>> drawn;
  std::vector<double>& numbers = drawn[{which, positive}];
  if (static_cast<int64_t>(numbers.size()) < count) {
    numbers.resize(static_cast<size_t>(count));
    Random random(StreamKey(3, Purpose::kTest, which, 0));
    for (double& number : numbers) number = positive ? std::abs(random.Normal()) : random.Normal();
  }
  ops::Convert(AsBuffer(absl::MakeSpan(numbers.data(), count)), twins.host.buffer());
  twins.Upload();
  return twins;
}

// Expects that the host and the device hold the same bits. `what` is the message if they do not.
inline void ExpectSameBits(const Twins& twins, const std::string& what) {
  const Arena device = twins.Downloaded();
  if (device.buffer().bytes() == 0) return;  // memcmp takes no null pointer.
  EXPECT_EQ(std::memcmp(device.buffer().data, twins.host.buffer().data, device.buffer().bytes()), 0)
      << what;
}

}  // namespace starling

#endif  // TESTS_GPU_DEVICE_TESTING_H_
