// What tests of mixing and of algorithms share: small worlds, an objective that differs from worker
// to worker, a trainer that drives an algorithm as the real one does, and the dense serial
// arithmetic that its results are compared with.
#ifndef OPTIM_TESTING_ALGORITHM_TESTING_H_
#define OPTIM_TESTING_ALGORITHM_TESTING_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "comm/communicator.h"
#include "comm/compressor.h"
#include "core/buffer.h"
#include "core/layout.h"
#include "optim/algorithm.h"
#include "optim/optimizer.h"
#include "optim/worker.h"
#include "topology/topology.h"

namespace starling {

// Either one row per worker, or a mixing matrix whose rows belong to the receivers.
using Matrix = std::vector<std::vector<double>>;

Matrix Multiply(const Matrix& a, const Matrix& b);

// Returns the mean of the rows.
std::vector<double> MeanRow(const Matrix& x);

// Returns max |a - b| / max |b|, or 0 if both are 0.
double RelativeDifference(const Matrix& a, const Matrix& b);

// Compares bit by bit. Unlike ==, this tells 0 from -0 and finds a NaN equal to itself.
bool SameBits(const Matrix& a, const Matrix& b);

// Returns gamma W + (1 - gamma) I.
Matrix MixingMatrix(const MixingRound& round, double gamma = 1.0);

struct NamedTopology {
  std::string name;
  std::shared_ptr<const Topology> topology;
};

// Returns these topologies, which exist for any number of workers:
//   "complete"       one group of all workers
//   "pairs"          groups of one and two workers, which alternate
//   "ring"           edges to both neighbours, with weights of 1/3
//   "directed_ring"  edges to the next worker only, with weights of 1/2, so it is not symmetric
//   "push_ring"      two rounds in which every worker keeps another share and gives the rest to the
//                    next worker, or to the next but one, so that only the columns sum to one
std::vector<NamedTopology> TestTopologies(int workers);

// Returns the one of them that has this name.
std::shared_ptr<const Topology> TestTopology(absl::string_view name, int workers);

// Returns every topology that is linked into the test, with its defaults, if it exists for so many
// workers.
std::vector<NamedTopology> RegisteredTopologies(int workers);

// Runs `body` on every worker of the backend "threads".
absl::Status RunWorkers(int workers, int workers_per_node,
                        const std::function<absl::Status(Communicator*)>& body);

// The objectives f_i(x) = 1/2 sum_k a_ik (x_k - c_ik)^2 of all workers i. Each has another optimum.
struct Quadratics {
  Matrix curvature, center;

  // Draws every a_ik from [0.5, 2) and every c_ik from a normal distribution with deviation 3.
  static Quadratics Heterogeneous(int workers);

  double Gradient(int worker, int64_t k, double x) const {
    return curvature[worker][k] * (x - center[worker][k]);
  }
  std::vector<double> Optimum() const;  // of the mean of all f_i
  Quadratics Mean() const;              // that mean, up to a constant, for a world of one worker
};

// The parameters of all tests are four tensors whose sizes are no multiples of the padding.
Layout TestLayout(int64_t bucket_bytes, DType type);
inline constexpr int64_t kTestParameters = 5 * 7 + 40 + 3 + 2 * 64;

// Returns a compressor that keeps every other entry, as it is.
const Compressor& HalvingCompressor();

// Returns a compressor that keeps half of every value, C(v) = v / 2, whatever streams it is given.
// A dense reference can follow it.
const Compressor& HalfValuesCompressor();

// Returns a compressor that loses nothing, C(v) = v.
const Compressor& LosslessCompressor();

// From `step` on the workers `away` are away, and all others take part.
struct TestChange {
  int64_t step;
  std::vector<int> away;
};

// One training run.
struct TestRun {
  std::string algorithm;
  std::string config;  // of the algorithm, in text format
  std::shared_ptr<const Topology> topology;
  Quadratics objective;
  Matrix x0;  // by worker; all ones if empty
  DType type = DType::kF64;
  int64_t bucket_bytes = 1;  // With one byte, every tensor has a bucket of its own.
  MixingOptions mixing;
  int every_steps = 1;  // mixing.every_steps
  int steps = 10;
  std::function<double(int64_t step)> lr = [](int64_t step) { return 0.1 / (1 + 0.1 * step); };
  std::string optimizer;  // its registered name; if empty, the test's own x <- mix(x) - lr g
  std::string optimizer_config;
  uint64_t seed = 1;       // of what the algorithm draws
  int estimate_every = 0;  // steps between two estimates; with 0 there is one at the end
  int restart_after = 0;   // steps until a new algorithm goes on from saved state, if not 0
  std::vector<TestChange> changes;  // in the order of their steps, which may begin at 0

  // Every worker that takes part calls this in its thread, after every step and before an estimate.
  std::function<absl::Status(int64_t step, int worker, Algorithm* algorithm)> after_step;

  int workers() const { return static_cast<int>(objective.center.size()); }
};

// Returns a run over `topology` in which every worker has another objective
// (Quadratics::Heterogeneous) and all parameters are one bucket.
TestRun RunOver(std::shared_ptr<const Topology> topology, const std::string& algorithm,
                const std::string& config);

struct TestRunResult {
  Matrix x;  // at the end

  // By worker, which parameters x has had in the last step, in its order. These are all, unless the
  // algorithm deals units. In that case every axis of TestLayout that the workers can share equally
  // runs over hidden units, and all workers start from the mean of x0.
  std::vector<std::vector<int64_t>> trained;

  std::vector<double> average;  // at the end, by Estimate
  AlgorithmFacts facts;

  // How many exchanges all workers together have started in each step, by the call that started
  // them. A group sum counts once.
  std::vector<int64_t> started_in_begin, started_in_ready, started_in_end;
  int64_t bytes_sent = 0;  // by all workers in the whole run, for training
};

// Returns the memberships of a run. The first begins at step 0, the others at the steps of
// run.changes. `owned` gets the repaired topologies, to which they point.
std::vector<Membership> MembershipsOf(const TestRun& run,
                                      std::vector<std::shared_ptr<const Topology>>* owned);

// Trains on the backend "threads". On the way it checks what every algorithm owes the trainer: x of
// a bucket does not change before the bucket's gradient is ready, padding stays zero, nothing moves
// after Quiesce, and every range is updated once per step.
absl::StatusOr<TestRunResult> Train(const TestRun& run);

// Mixes the rows of a matrix as workers mix their vectors, with all switches of mixing but
// staleness and precision. What workers know of each other is written out as optim/known_copies.h
// defines it: every worker i has a copy c_i that all others know.
class DenseMixing {
 public:
  // `topology` is not owned. The compressor must not use its streams.
  DenseMixing(const Topology* topology, const MixingOptions& options)
      : topology_(topology), options_(options) {}

  // Returns the rows of y after mixing.rounds rounds, of which `round` is the first. An algorithm
  // that mixes several vectors gives each a number of its own.
  Matrix Mix(int64_t round, Matrix y, int vector = 0);

  int rounds() const { return options_.rounds; }

  // From now on gamma is `share` times mixing.gamma.
  void set_gamma_share(double share) { gamma_share_ = share; }

 private:
  const Topology* const topology_;
  const MixingOptions options_;
  double gamma_share_ = 1;
  std::map<std::pair<int64_t, int>, Matrix> copies_;  // by round of the period, and by vector
};

// What a dense reference is given for one step.
struct DenseStep {
  int64_t step;
  bool mixes;  // whether workers mix in this step

  // Returns the rows of y as this step's mixing leaves them, and y itself if workers do not mix.
  // The last argument is that of DenseMixing::Mix.
  Matrix Mix(const Matrix& y, int vector = 0) const {
    return mixes ? mixing->Mix(round, y, vector) : y;
  }

  // For references that need more than that: the matrix by which Mix multiplies if nothing is
  // compressed, with gamma and over all rounds, the first of these rounds, and what mixes.
  Matrix w;
  int64_t round = 0;
  DenseMixing* mixing = nullptr;

  double lr;
  std::function<Matrix(const Matrix& x)> gradient;  // at each worker's row of x
  std::function<void(const Matrix& gradient, Matrix* x)>
      update;  // the optimizer's, for each worker
};

// Replaces x by its value after the step. Every run gets a copy of its own, so that a mutable
// lambda may keep more state. When workers leave or return, a fresh copy goes on with those who
// take part.
using DenseReference = std::function<void(const DenseStep& step, Matrix* x)>;

// Returns x of all workers at the end of the run, computed by the reference.
Matrix TrainDense(const TestRun& run, DenseReference reference);

}  // namespace starling

#endif  // OPTIM_TESTING_ALGORITHM_TESTING_H_
