#include "optim/outliers.h"

#include <algorithm>
#include <cmath>
#include <limits>

namespace starling {
namespace {

bool IsPlausible(const GradedNorm& worker) {
  return std::isfinite(worker.norm) && worker.grade != NormGrade::kImplausible;
}

bool ExceedsOthers(const GradedNorm& own, absl::Span<const GradedNorm> workers, double factor) {
  bool has_others = false;
  std::vector<double> norms;
  for (const GradedNorm& other : workers) {
    if (&other == &own || !IsPlausible(other)) continue;
    has_others = true;
    if (other.norm > 0) norms.push_back(other.norm);
  }
  if (norms.empty()) return has_others;
  std::sort(norms.begin(), norms.end());
  return own.norm > factor * norms[norms.size() / 2];
}

}  // namespace

double NormLimit(absl::Span<const double> norms, double reject_above) {
  std::vector<double> finite;
  for (const double norm : norms) {
    if (std::isfinite(norm)) finite.push_back(norm);
  }
  std::sort(finite.begin(), finite.end());
  const double limit = finite.empty() ? 0 : reject_above * finite[(finite.size() - 1) / 2];
  return limit > 0 ? limit : std::numeric_limits<double>::max();
}

std::vector<bool> FindSpikes(absl::Span<const GradedNorm> workers, double factor) {
  std::vector<bool> are_spikes;
  for (const GradedNorm& worker : workers) {
    const bool is_unusual = worker.grade == NormGrade::kUnusual;
    are_spikes.push_back(!IsPlausible(worker) ||
                         (is_unusual && ExceedsOthers(worker, workers, factor)));
  }
  return are_spikes;
}

}  // namespace starling
