// Lets topologies refuse a number of workers that they cannot serve, all in the same words.
#ifndef TOPOLOGY_WORLD_H_
#define TOPOLOGY_WORLD_H_

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace starling {

bool IsPowerOfTwo(int n);  // 1, 2, 4, ...

// Returns the smallest k with 2^k >= n, for n >= 1.
int CeilLog2(int n);

// Returns OK if `legal(workers)`. Otherwise returns INVALID_ARGUMENT, one sentence that ends with
// the nearest legal numbers of workers below and above:
//
//   topology "hypercube" needs a power of two workers, not 7; nearest: 4 or 8
//
// `need` is the text behind "needs". `hint`, unless empty, is added at the end, behind another
// semicolon. `legal` must accept 1, and for every number some larger one.
absl::Status CheckWorld(absl::string_view topology, absl::string_view need, int workers,
                        absl::FunctionRef<bool(int)> legal, absl::string_view hint = "");
inline constexpr char kWorldRefusedPayload[] = "starling/world_refused";  // marks that error

}  // namespace starling

#endif  // TOPOLOGY_WORLD_H_
