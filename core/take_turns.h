// For benchmarks: compares how long several functions take, on a machine that others use too.
#ifndef CORE_TAKE_TURNS_H_
#define CORE_TAKE_TURNS_H_

#include <chrono>
#include <functional>
#include <vector>

#include "core/quantiles.h"  // IWYU pragma: export

namespace starling {

// Returns how many seconds each of `bodies` takes, by repetition and body. They take turns, so that
// whatever else the machine does slows all of them alike.
inline std::vector<std::vector<double>> TakeTurns(
    int repetitions, const std::vector<std::function<void()>>& bodies) {
  std::vector<std::vector<double>> seconds(repetitions);
  for (const auto& body : bodies) body();  // touches all memory
  for (auto& row : seconds) {
    for (const auto& body : bodies) {
      const auto begin = std::chrono::steady_clock::now();
      body();
      row.push_back(
          std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count());
    }
  }
  return seconds;
}

}  // namespace starling

#endif  // CORE_TAKE_TURNS_H_
