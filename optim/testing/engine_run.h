// Trains engines on the quadratics of algorithm_testing.h, with parts that TestRun does not have.
#ifndef OPTIM_TESTING_ENGINE_RUN_H_
#define OPTIM_TESTING_ENGINE_RUN_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "optim/engine.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {

// Returns the elements of a vector in TestLayout, without its padding.
std::vector<double> ElementsOf(const Layout& layout, Buffer vector);

// Trains as `run` says, in F64 with optimizer "sgd", after `change` has changed each worker's
// parts. The result has `x` and `bytes_sent`.
absl::StatusOr<TestRunResult> TrainEngines(const TestRun& run,
                                           const std::function<void(Engine::Parts*)>& change);

}  // namespace starling

#endif  // OPTIM_TESTING_ENGINE_RUN_H_
