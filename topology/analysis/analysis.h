// Computes properties of mixing rounds: their sums, symmetry and connectivity, and how fast they
// average.
//
// Functions of several rounds take them in the order of use. P = ... W_1 W_0 is the matrix that a
// whole pass through the rounds W_0, W_1, ... applies. PeriodOf lists the rounds of a topology.
// Matrices are n x n and row-major, and a row belongs to a receiver.
#ifndef TOPOLOGY_ANALYSIS_ANALYSIS_H_
#define TOPOLOGY_ANALYSIS_ANALYSIS_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "topology/topology.h"

namespace starling {

// Returns the rounds of one period, or the first `kRoundsIfEndless` rounds of a topology that never
// repeats.
inline constexpr int64_t kRoundsIfEndless = 16;
std::vector<MixingRound> PeriodOf(const Topology& topology);

// Returns W as a dense matrix.
std::vector<double> DenseWeights(const MixingRound& round);

std::vector<double> RowSums(const MixingRound& round);
std::vector<double> ColumnSums(const MixingRound& round);

// How far rounding may move sums of weights from 1, and weights that should be equal from each
// other.
inline constexpr double kWeightTolerance = 1e-12;

// Return whether all sums are within kWeightTolerance of 1.
bool RowsSumToOne(const MixingRound& round);
bool ColumnsSumToOne(const MixingRound& round);

// Returns whether W_ij = W_ji within kWeightTolerance.
bool IsSymmetric(const MixingRound& round);

// Returns the strongly connected components of the union graph, which has an edge from j to i if
// W_ij > 0 in some round. If there is one, everything that a worker knows reaches every other
// worker as the rounds repeat. If there are more, the workers never agree. Ranks are sorted, and
// components are sorted by their lowest ranks.
std::vector<std::vector<int>> Components(absl::Span<const MixingRound> rounds);
int CountComponents(absl::Span<const MixingRound> rounds);

// Returns P in double precision. Each factor costs edges * n operations.
std::vector<double> DenseProduct(absl::Span<const MixingRound> rounds);

// Returns the second largest singular value, or 0 for n = 1. For a doubly stochastic matrix it is
// the factor by which the workers' disagreement (their distance to the mean) shrinks at least, the
// norm of P - J.
//
// The matrix is made bidiagonal by Householder reflections. Then bisection finds the value with
// Sturm counts on the tridiagonal matrix of Golub and Kahan, whose eigenvalues are plus and minus
// the singular values (Golub, Van Loan, "Matrix Computations", sections 5.4 and 8.6). This is
// backward stable: the error is a small multiple of 1e-16 times the largest singular value. It
// takes 8/3 n^3 operations, 0.1 s for n = 256.
double SecondSingularValue(std::vector<double> matrix, int n);

// Returns how many rounds push-sum (algorithm "sgp") takes until a tenth is left of the workers'
// disagreement, over `rounds` that repeat and whose columns sum to one. After t rounds, with P
// their product, worker i has the estimate z_i = (P x)_i / (P 1)_i. Disagreement is its distance to
// the mean of x, as the root of the mean square over all x. Returns 0 if kMostPushRounds are too
// few.
inline constexpr int64_t kMostPushRounds = 1000;
int64_t PushSumRounds(absl::Span<const MixingRound> rounds);

// Returns the smallest k such that the first k of `rounds` multiply to exactly J (all entries 1/n),
// or 0 if there is none.
//
// For n <= 64 this is decided in exact fractions (fraction.h). For larger n, and for weights that
// are not simple fractions, it is decided in double precision with a tolerance of 1e-12 per entry.
int64_t ExactAfter(absl::Span<const MixingRound> rounds);

// The results of all functions above for one pass through `rounds`, of which there is at least one.
struct MixingAnalysis {
  bool symmetric = false;        // every round
  bool rows_sum_to_one = false;  // of every round
  bool columns_sum_to_one = false;
  int components = 1;
  bool exact = false;       // P = J
  int64_t exact_after = 0;  // as ExactAfter
  double rho = 0;           // second singular value of P; exactly 0 if `exact`

  bool doubly_stochastic() const { return rows_sum_to_one && columns_sum_to_one; }
};
MixingAnalysis AnalyzeRounds(absl::Span<const MixingRound> rounds);

// Returns the factor by which disagreement shrinks at least per round, rho^(1/rounds), if `rounds`
// are doubly stochastic. A few workers may agree after some rounds of an `endless` topology by
// chance, which says nothing about the next rounds. Then it is the factor in the mean: a round
// leaves
// (||W||^2 - 1) / (n - 1) of the squared disagreement, with the Frobenius norm.
double ShrinkagePerRound(absl::Span<const MixingRound> rounds, bool endless);

}  // namespace starling

#endif  // TOPOLOGY_ANALYSIS_ANALYSIS_H_
