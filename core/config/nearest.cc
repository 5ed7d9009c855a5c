#include "core/config/nearest.h"

#include <algorithm>
#include <limits>
#include <numeric>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace starling {
namespace {

// Insertions, deletions, substitutions and swaps of neighbours that turn `a` into `b` (optimal
// string alignment), one row at a time.
int EditDistance(absl::string_view a, absl::string_view b) {
  std::vector<int> before, last, row(b.size() + 1);
  std::iota(row.begin(), row.end(), 0);
  for (size_t i = 1; i <= a.size(); ++i) {
    before = last;
    last = row;
    row[0] = static_cast<int>(i);
    for (size_t j = 1; j <= b.size(); ++j) {
      row[j] = std::min({last[j] + 1, row[j - 1] + 1, last[j - 1] + (a[i - 1] != b[j - 1])});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        row[j] = std::min(row[j], before[j - 2] + 1);
      }
    }
  }
  return row.back();
}

constexpr int kFar = std::numeric_limits<int>::max();

int DistanceIfNear(absl::string_view a, absl::string_view b) {
  const int distance = EditDistance(absl::AsciiStrToLower(a), absl::AsciiStrToLower(b));
  return 2 * distance < static_cast<int>(std::max(a.size(), b.size())) ? distance : kFar;
}

}  // namespace

absl::string_view WithoutFolder(absl::string_view name) { return name.substr(name.rfind('/') + 1); }

std::string Nearest(absl::string_view name, const std::vector<std::string>& candidates) {
  std::string best;
  std::pair<int, int> least(kFar, kFar);
  for (const std::string& candidate : candidates) {
    const int whole = DistanceIfNear(name, candidate);
    const int last = DistanceIfNear(WithoutFolder(name), WithoutFolder(candidate));
    const std::pair<int, int> distance(std::min(whole, last), whole);
    if (distance < least) {
      best = candidate;
      least = distance;
    }
  }
  return best;
}

std::string DidYouMean(absl::string_view name, const std::vector<std::string>& candidates) {
  const std::string nearest = Nearest(name, candidates);
  return nearest.empty() ? "." : absl::StrCat("; did you mean \"", nearest, "\"?");
}

}  // namespace starling
