// Runs the cases of some files in a program that holds many (third_party/unity/test_programs.bzl).
// $STARLING_TEST_FILES names them, with colons between them. Without it, all files are chosen.
#ifndef TESTS_PROGRAMS_CHOSEN_CASES_H_
#define TESTS_PROGRAMS_CHOSEN_CASES_H_

#include <vector>

#include "gtest/gtest.h"

namespace starling {

// Some tests declare this namespace, which would hide GoogleTest's from the files behind them.
namespace testing {
using namespace ::testing;
}  // namespace testing

bool IsChosenTestFile(const char* file);

// Starts GoogleTest, whose flags apply to the chosen cases, and returns the program's exit code.
int RunChosenCases(int argc, char** argv);

template <typename Suite, typename Make>
auto ParametersIfChosen(const char* file, Make make)
    -> decltype(::testing::ValuesIn(std::vector<typename Suite::ParamType>())) {
  if (IsChosenTestFile(file)) return make();
  return ::testing::ValuesIn(std::vector<typename Suite::ParamType>());
}

}  // namespace starling

// Takes the place of INSTANTIATE_TEST_SUITE_P. GoogleTest attributes a parameterized case to the
// file of its suite, which many tests share, so the files that are not chosen make no such cases.
#define STARLING_INSTANTIATE_IF_CHOSEN(prefix, Suite, parameters, ...)                           \
  INSTANTIATE_TEST_SUITE_P(                                                                      \
      prefix, Suite, ::starling::ParametersIfChosen<Suite>(__FILE__, [] { return parameters; }), \
      ##__VA_ARGS__)

#endif  // TESTS_PROGRAMS_CHOSEN_CASES_H_
