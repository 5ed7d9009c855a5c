// Tests that every compressor passes. A plug-in's test lists its configs, and what each promises:
//
//   std::vector<CompressorCase> Cases() {
//     return {{"Default", "sign", "", [](const std::vector<double>& v) { return ...; }}};
//   }
//   INSTANTIATE_TEST_SUITE_P(Sign, CompressorConformanceTest, testing::ValuesIn(Cases()),
//                            CompressorCaseName);
//
// The tests send random tensors of several shapes, as F32 and F64. They check the promised error,
// and what comm/compressor.h says of messages, weights and scales. What is not finite must arrive
// as something that is not finite either, so that nobody overlooks a run that has diverged. Damaged
// messages must do no harm. Bits depend neither on the vector unit nor on other threads, and calls
// for a tensor that was seen before allocate nothing.
#ifndef COMM_TESTING_COMPRESSOR_CONFORMANCE_H_
#define COMM_TESTING_COMPRESSOR_CONFORMANCE_H_

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gtest/gtest.h"

namespace starling {

struct CompressorCase {
  std::string name;    // of the test, in letters and digits
  std::string plugin;  // its registered name
  std::string config;  // the plug-in's config message in text format
  // Returns the largest E |C(v) - v|^2 that the method promises for v. Without it, this is |v|^2.
  std::function<double(const std::vector<double>& v)> error_bound = nullptr;
  bool unbiased = false;        // whether E C(v) = v
  bool counts_senders = false;  // whether a sum depends on who has sent an entry
  bool own_errors = false;      // whether it refuses damaged messages in words of its own
};

inline std::string CompressorCaseName(const testing::TestParamInfo<CompressorCase>& info) {
  return info.param.name;
}

class CompressorConformanceTest : public testing::TestWithParam<CompressorCase> {};

// Sends a tensor of doubles, and returns what arrives. `stream` is where random choices come from.
// Without a shape the tensor is a vector.
std::vector<double> SentAndReceived(const std::string& plugin, const std::string& config,
                                    const std::vector<double>& values, uint64_t stream = 0,
                                    const std::vector<int64_t>& shape = {});

// Sends several tensors, and returns their mean as it arrives: the sum with equal weights.
std::vector<double> ReceivedMean(const std::string& plugin, const std::string& config,
                                 const std::vector<std::vector<double>>& tensors,
                                 const std::vector<int64_t>& shape = {});

// Returns how the compressor answers a message for a vector of `count` doubles that holds `bytes`.
absl::Status AnswerTo(const std::string& plugin, const std::string& config, int64_t count,
                      std::string bytes);

// Returns the bytes of some numbers, to make such messages of.
template <typename T>
std::string BytesOf(std::initializer_list<T> numbers) {
  return std::string(reinterpret_cast<const char*>(numbers.begin()), numbers.size() * sizeof(T));
}

}  // namespace starling

#endif  // COMM_TESTING_COMPRESSOR_CONFORMANCE_H_
