// What a method logs with Worker::log, added up over workers and steps.
#ifndef EXPERIMENTS_RECORD_LOGGED_VALUES_H_
#define EXPERIMENTS_RECORD_LOGGED_VALUES_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "absl/strings/string_view.h"

namespace starling {

struct LoggedSum {
  double sum = 0;
  int64_t count = 0;

  double mean() const { return sum / static_cast<double>(count); }
};

// By name. It allocates nothing while it is empty.
using LoggedSums = std::map<std::string, LoggedSum, std::less<>>;

inline void AddLogged(absl::string_view name, LoggedSum more, LoggedSums* sums) {
  LoggedSum& own = (*sums)[std::string(name)];
  own.sum += more.sum;
  own.count += more.count;
}

}  // namespace starling

#endif  // EXPERIMENTS_RECORD_LOGGED_VALUES_H_
