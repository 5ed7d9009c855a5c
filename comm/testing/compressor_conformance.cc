#include "comm/testing/compressor_conformance.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <limits>
#include <memory>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "comm/compressor.h"
#include "core/buffer.h"
#include "core/create_from_text.h"
#include "core/layout.h"
#include "core/ops/testing.h"
#include "core/random/random.h"
#include "core/status.h"

#ifndef STARLING_SUITE_IN_PROGRAM
#include "core/allocation_counter.h"
#endif

namespace starling {
namespace {

// The last is longer than the largest default chunk, and no multiple of any.
const std::vector<std::vector<int64_t>> kShapes = {{1}, {7}, {64}, {33, 5}, {3, 5, 7}, {70, 61}};

constexpr char kGuard = 0x55;  // fills memory that a compressor must not write

std::unique_ptr<Compressor> Create(const CompressorCase& test_case) {
  return CreateFromText<Compressor>(test_case.plugin, test_case.config).value();
}

TensorInfo Tensor(const std::vector<int64_t>& shape) {
  TensorInfo tensor;
  tensor.name = "a tensor with a long name";
  tensor.shape = shape;
  tensor.count = 1;
  for (int64_t extent : shape) tensor.count *= extent;
  return tensor;
}

MessageStreams Streams(uint64_t draw) {
  return {StreamKey(draw, Purpose::kCompression, 0, 0),
          StreamKey(draw, Purpose::kCompression, 1, 0)};
}

template <typename T>
Buffer BufferOf(std::vector<T>& values) {
  return AsBuffer(absl::MakeSpan(values));
}

// A message with a guard before and behind it. It begins at an odd address.
class Message {
 public:
  explicit Message(int64_t bytes) : memory_(bytes + 2, kGuard) {}
  Buffer buffer() {
    return {memory_.data() + 1, static_cast<int64_t>(memory_.size()) - 2, DType::kByte,
            Place::kHost};
  }
  char& operator[](int64_t i) { return memory_[i + 1]; }
  bool guarded() const { return memory_.front() == kGuard && memory_.back() == kGuard; }
  bool operator==(const Message& other) const { return memory_ == other.memory_; }

 private:
  std::vector<char> memory_;
};

template <typename T>
Message Encoded(const Compressor& compressor, const TensorInfo& tensor, std::vector<T> values,
                uint64_t draw = 0) {
  Message message(compressor.Bytes(tensor, DTypeOf<T>::value));
  EXPECT_EQ(compressor.TryEncode(tensor, BufferOf(values), Streams(draw), message.buffer()),
            absl::OkStatus());
  EXPECT_TRUE(message.guarded());
  return message;
}

// Returns sum + weight C(v).
template <typename T>
std::vector<T> Added(const Compressor& compressor, const TensorInfo& tensor, Message message,
                     double weight, std::vector<T> sum, uint64_t draw = 0) {
  const Source source{weight, message.buffer()};
  EXPECT_EQ(compressor.AddDecoded(tensor, absl::MakeConstSpan(&source, 1), Streams(draw).shared,
                                  BufferOf(sum)),
            absl::OkStatus());
  return sum;
}

// Returns C(v).
template <typename T>
std::vector<T> Received(const Compressor& compressor, const TensorInfo& tensor,
                        const std::vector<T>& values, uint64_t draw = 0) {
  return Added(compressor, tensor, Encoded(compressor, tensor, values, draw), 1,
               std::vector<T>(values.size()), draw);
}

template <typename T>
std::vector<T> RandomValues(const TensorInfo& tensor, int seed = 1) {
  Random random(StreamKey(7, Purpose::kTest, seed, tensor.count));
  std::vector<T> values(tensor.count);
  for (T& value : values) value = static_cast<T>(random.Normal());
  return values;
}

template <typename T>
std::vector<T> Scaled(std::vector<T> values, double factor) {
  for (T& value : values) value *= static_cast<T>(factor);
  return values;
}

// Calls body(tensor, T()) for every shape and both types.
template <typename Body>
void ForEachTensor(const Body& body) {
  for (const std::vector<int64_t>& shape : kShapes) {
    const TensorInfo tensor = Tensor(shape);
    SCOPED_TRACE(testing::Message() << tensor.count << " entries");
    body(tensor, float());
    body(tensor, double());
  }
}

TEST_P(CompressorConformanceTest, WritesEveryByteOfAMessage) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    auto values = RandomValues<decltype(zero)>(tensor);
    Message message = Encoded(*compressor, tensor, values), again = message;
    for (int64_t i = 0; i < again.buffer().count; ++i) again[i] = static_cast<char>(~again[i]);
    EXPECT_EQ(compressor->TryEncode(tensor, BufferOf(values), Streams(0), again.buffer()),
              absl::OkStatus());
    EXPECT_TRUE(again == message);
  });
}

TEST_P(CompressorConformanceTest, KeepsItsErrorWithinTheBound) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    const auto values = RandomValues<decltype(zero)>(tensor);
    const std::vector<double> v(values.begin(), values.end());
    double length = 0;
    for (double x : v) length += x * x;
    constexpr int kDraws = 50;
    double sum = 0, squares = 0;
    for (int draw = 0; draw < kDraws; ++draw) {
      const auto received = Received(*compressor, tensor, values, draw);
      double error = 0;
      for (size_t i = 0; i < v.size(); ++i) error += std::pow(received[i] - v[i], 2);
      sum += error;
      squares += error * error;
    }
    const double mean = sum / kDraws;
    const double variance = std::max(0.0, squares / kDraws - mean * mean) / kDraws;
    const double bound = GetParam().error_bound ? GetParam().error_bound(v) : length;
    // Three standard errors of the mean, and room for rounding.
    EXPECT_LE(mean, bound + 3 * std::sqrt(variance) + 1e-12 * length);
  });
}

TEST_P(CompressorConformanceTest, IsRightInTheMeanIfItSaysSo) {
  if (!GetParam().unbiased) GTEST_SKIP() << "makes no such promise";
  const auto compressor = Create(GetParam());
  const TensorInfo tensor = Tensor({64});
  const auto values = RandomValues<double>(tensor);
  constexpr int kDraws = 4000;
  std::vector<double> sum(values.size()), squares(values.size());
  for (int draw = 0; draw < kDraws; ++draw) {
    const auto received = Received(*compressor, tensor, values, draw);
    for (size_t i = 0; i < values.size(); ++i) {
      sum[i] += received[i] - values[i];
      squares[i] += std::pow(received[i] - values[i], 2);
    }
  }
  for (size_t i = 0; i < values.size(); ++i) {
    EXPECT_LE(std::abs(sum[i]), 4 * std::sqrt(squares[i]) + 1e-9) << i;
  }
}

TEST_P(CompressorConformanceTest, AddsWithWeights) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    const auto values = RandomValues<decltype(zero)>(tensor),
               before = RandomValues<decltype(zero)>(tensor, 2);
    const Message message = Encoded(*compressor, tensor, values);
    const auto received = Received(*compressor, tensor, values);
    // What was sent can be taken away again exactly, and powers of two are exact, too.
    auto difference = before;
    for (size_t i = 0; i < before.size(); ++i) difference[i] -= received[i];
    EXPECT_EQ(Added(*compressor, tensor, message, -1, before), difference);
    EXPECT_EQ(Added(*compressor, tensor, message, 0.25, Scaled(before, 0)), Scaled(received, 0.25));
  });
}

// As in an outer step whose workers have trained on 8, 1, 1 and 0 tokens.
TEST_P(CompressorConformanceTest, AWeightedMeanDoesNotOvershoot) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    using T = decltype(zero);
    const auto values = RandomValues<T>(tensor);
    Message heavy = Encoded(*compressor, tensor, values);
    // A sparse compressor chooses other entries of these values.
    Message light = Encoded(*compressor, tensor, Scaled(RandomValues<T>(tensor, 2), 0x1p-10));
    const auto norm_of = [&](absl::Span<const Source> sources) {
      std::vector<T> sum(tensor.count);
      EXPECT_EQ(compressor->AddDecoded(tensor, sources, Streams(0).shared, BufferOf(sum)),
                absl::OkStatus());
      double squares = 0;
      for (const double entry : sum) squares += entry * entry;
      return std::sqrt(squares);
    };
    const Buffer first = heavy.buffer();
    const Buffer other = light.buffer();
    const double mean = norm_of({{0.8, first}, {0.1, other}, {0.1, other}, {0, other}});
    EXPECT_LE(mean, (norm_of({{1, first}}) + norm_of({{1, other}})) * (1 + 1e-5));
  });
}

TEST_P(CompressorConformanceTest, AddsMessagesUp) {
  if (GetParam().counts_senders) GTEST_SKIP() << "the sum is not that of the messages";
  const auto compressor = Create(GetParam());
  const double weights[] = {0.5, -0.3, 0.7};
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    using T = decltype(zero);
    std::vector<Message> messages;
    std::vector<Source> sources;
    std::vector<double> expected(tensor.count, 1);
    double largest = 1;
    for (int j = 0; j < 3; ++j) {
      const auto values = RandomValues<T>(tensor, j);
      messages.push_back(Encoded(*compressor, tensor, values));
      const auto received = Received(*compressor, tensor, values);
      for (int64_t i = 0; i < tensor.count; ++i) {
        expected[i] += weights[j] * received[i];
        largest = std::max(largest, std::abs(double{received[i]}));
      }
    }
    for (int j = 0; j < 3; ++j) sources.push_back({weights[j], messages[j].buffer()});
    std::vector<T> sum(tensor.count, 1);
    ASSERT_EQ(compressor->AddDecoded(tensor, sources, Streams(0).shared, BufferOf(sum)),
              absl::OkStatus());
    // Messages may be added up before they are decoded, which rounds in other places.
    const double rounding = 32 * largest * std::numeric_limits<T>::epsilon();
    for (int64_t i = 0; i < tensor.count; ++i) ASSERT_NEAR(sum[i], expected[i], rounding) << i;
  });
}

TEST_P(CompressorConformanceTest, FollowsPowersOfTwo) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    const auto values = RandomValues<decltype(zero)>(tensor);
    EXPECT_EQ(Received(*compressor, tensor, Scaled(values, 0x1p-20)),
              Scaled(Received(*compressor, tensor, values), 0x1p-20));
  });
}

TEST_P(CompressorConformanceTest, SendsZerosAsZeros) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    const std::vector<decltype(zero)> zeros(tensor.count);
    EXPECT_EQ(Received(*compressor, tensor, zeros), zeros);
    EXPECT_EQ(Received(*compressor, tensor, Scaled(zeros, -1)), zeros);
  });
}

TEST_P(CompressorConformanceTest, HidesNothingThatIsNotFinite) {
  const auto compressor = Create(GetParam());
  ops::ForEachVectorUnit([&](const char* unit) {
    SCOPED_TRACE(unit);
    ForEachTensor([&](const TensorInfo& tensor, auto zero) {
      using Limits = std::numeric_limits<decltype(zero)>;
      for (const auto bad : {Limits::infinity(), -Limits::infinity(), Limits::quiet_NaN()}) {
        for (int64_t at : {int64_t{0}, tensor.count / 2, tensor.count - 1}) {
          auto values = RandomValues<decltype(zero)>(tensor);
          values[at] = bad;
          const auto received = Received(*compressor, tensor, values);
          EXPECT_FALSE(std::all_of(received.begin(), received.end(),
                                   [](auto value) { return std::isfinite(value); }))
              << bad << " in place " << at;
        }
      }
    });
  });
}

TEST_P(CompressorConformanceTest, RefusesMessagesOfAnotherLength) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    std::vector<decltype(zero)> out(tensor.count);
    const int64_t bytes = compressor->Bytes(tensor, DTypeOf<decltype(zero)>::value);
    for (int64_t wrong : {int64_t{0}, bytes - 1, bytes + 1}) {
      Message message(wrong);
      const Source source{1, message.buffer()};
      const absl::Status status =
          compressor->AddDecoded(tensor, absl::MakeConstSpan(&source, 1), 0, BufferOf(out));
      EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
      EXPECT_EQ(status.message(),
                absl::StrCat("compressor \"", GetParam().plugin, "\": a message for tensor \"",
                             tensor.name, "\" has ", wrong, " bytes in place of ", bytes));
    }
  });
}

// Under AddressSanitizer this also shows that no damage leads anywhere else.
TEST_P(CompressorConformanceTest, TakesNoHarmFromDamagedMessages) {
  const auto compressor = Create(GetParam());
  Random random(StreamKey(7, Purpose::kTest, 3, 0));
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    const Message whole = Encoded(*compressor, tensor, RandomValues<decltype(zero)>(tensor));
    for (int trial = 0; trial < 50; ++trial) {
      Message message = whole;
      const int64_t bytes = message.buffer().count;
      // One byte, or about half of them.
      for (int64_t left = trial % 2 == 0 ? 1 : bytes; left > 0; --left) {
        message[random.Below(bytes)] = static_cast<char>(random.Next32());
      }
      const Source source{1, message.buffer()};
      std::vector<decltype(zero)> out(tensor.count);
      const absl::Status status = compressor->AddDecoded(tensor, absl::MakeConstSpan(&source, 1),
                                                         Streams(0).shared, BufferOf(out));
      if (!status.ok() && !GetParam().own_errors) {
        EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
        EXPECT_EQ(status.message(),
                  absl::StrCat("compressor \"", GetParam().plugin, "\": a message for tensor \"",
                               tensor.name, "\" was damaged on its way"));
      }
    }
  });
}

TEST_P(CompressorConformanceTest, GivesTheSameBitsOnEveryVectorUnit) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    const auto values = RandomValues<decltype(zero)>(tensor);
    const Message message = Encoded(*compressor, tensor, values);
    const auto received = Received(*compressor, tensor, values);
    ops::ForEachVectorUnit([&](const char* unit) {
      EXPECT_TRUE(Encoded(*compressor, tensor, values) == message) << unit;
      EXPECT_EQ(Received(*compressor, tensor, values), received) << unit;
    });
  });
}

TEST_P(CompressorConformanceTest, ServesSeveralThreadsAtOnce) {
  const auto compressor = Create(GetParam());
  const TensorInfo tensor = Tensor(kShapes.back());
  std::vector<std::vector<float>> alone(4), together(4);
  const auto work = [&](int thread, std::vector<float>* result) {
    for (int i = 0; i < 20; ++i) {
      *result = Received(*compressor, tensor, RandomValues<float>(tensor, thread), i);
    }
  };
  for (int thread = 0; thread < 4; ++thread) work(thread, &alone[thread]);
  std::vector<std::thread> threads;
  for (int thread = 0; thread < 4; ++thread) threads.emplace_back(work, thread, &together[thread]);
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(together, alone);
}

// The counter replaces operator new, which the program's own copy of this suite must not do.
#ifndef STARLING_SUITE_IN_PROGRAM
TEST_P(CompressorConformanceTest, AllocatesNothingForATensorItHasSeen) {
  const auto compressor = Create(GetParam());
  ForEachTensor([&](const TensorInfo& tensor, auto zero) {
    auto values = RandomValues<decltype(zero)>(tensor);
    Message message = Encoded(*compressor, tensor, values);
    const Source source{1, message.buffer()};
    const auto exchange = [&] {
      compressor->Encode(tensor, BufferOf(values), Streams(0), message.buffer());
      CHECK_OK(compressor->AddDecoded(tensor, absl::MakeConstSpan(&source, 1), Streams(0).shared,
                                      BufferOf(values)));
    };
    exchange();
    const int64_t before = AllocationsOfThisThread();
    ASSERT_GT(before, 0) << "the counter does not count";
    exchange();
    EXPECT_EQ(AllocationsOfThisThread(), before);
  });
}
#endif

}  // namespace

std::vector<double> SentAndReceived(const std::string& plugin, const std::string& config,
                                    const std::vector<double>& values, uint64_t stream,
                                    const std::vector<int64_t>& shape) {
  const int64_t count = static_cast<int64_t>(values.size());
  return Received(*Create({"", plugin, config}),
                  Tensor(shape.empty() ? std::vector<int64_t>{count} : shape), values, stream);
}

std::vector<double> ReceivedMean(const std::string& plugin, const std::string& config,
                                 const std::vector<std::vector<double>>& tensors,
                                 const std::vector<int64_t>& shape) {
  const auto compressor = Create({"", plugin, config});
  std::vector<double> mean(tensors[0].size());
  const int64_t count = static_cast<int64_t>(mean.size());
  const TensorInfo tensor = Tensor(shape.empty() ? std::vector<int64_t>{count} : shape);
  std::vector<Message> messages;
  for (const auto& values : tensors) messages.push_back(Encoded(*compressor, tensor, values));
  std::vector<Source> sources;
  for (Message& message : messages) {
    sources.push_back({1.0 / static_cast<double>(tensors.size()), message.buffer()});
  }
  CHECK_OK(compressor->AddDecoded(tensor, sources, Streams(0).shared, BufferOf(mean)));
  return mean;
}

absl::Status AnswerTo(const std::string& plugin, const std::string& config, int64_t count,
                      std::string bytes) {
  std::vector<double> out(count);
  const Source source{
      1, {bytes.data(), static_cast<int64_t>(bytes.size()), DType::kByte, Place::kHost}};
  return Create({"", plugin, config})
      ->AddDecoded(Tensor({count}), absl::MakeConstSpan(&source, 1), 0, BufferOf(out));
}

}  // namespace starling
