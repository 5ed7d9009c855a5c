// The rules by which workers find an outlier among them, for outer steps and for averages.
#ifndef OPTIM_OUTLIERS_H_
#define OPTIM_OUTLIERS_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"

namespace starling {

// How a norm compares with the same worker's earlier ones.
enum class NormGrade : int64_t {
  kUsual,
  kUnusual,      // The other workers' norms decide.
  kImplausible,  // No change of schedule or data explains it, even if all workers have it.
};

struct GradedNorm {
  double norm = 0;  // 0 for a worker that has nothing to compare
  NormGrade grade = NormGrade::kUsual;
};

// Returns `reject_above` times the lower median of the finite norms, or if that is 0, the largest
// finite number.
double NormLimit(absl::Span<const double> norms, double reject_above);

// Returns for each worker whether its norm is a spike: not finite, implausible, or unusual and also
// above `factor` times the upper median of the others'. So workers may differ by any factor that
// lasts, and may all jump together.
std::vector<bool> FindSpikes(absl::Span<const GradedNorm> workers, double factor);

}  // namespace starling

#endif  // OPTIM_OUTLIERS_H_
