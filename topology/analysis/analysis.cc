#include "topology/analysis/analysis.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <numeric>
#include <utility>

#include "glog/logging.h"
#include "topology/analysis/fraction.h"

namespace starling {
namespace {

constexpr int kLargestWorldInFractions = 64;

bool AllOne(const std::vector<double>& sums) {
  return std::all_of(sums.begin(), sums.end(),
                     [](double sum) { return std::abs(sum - 1) <= kWeightTolerance; });
}

std::vector<double> Identity(int n) {
  std::vector<double> matrix(static_cast<size_t>(n) * n, 0.0);
  for (int i = 0; i < n; ++i) matrix[static_cast<size_t>(i) * n + i] = 1;
  return matrix;
}

// Returns W times `matrix`. All members of a group get the same row, which is computed once.
std::vector<double> Multiply(const MixingRound& round, const std::vector<double>& matrix) {
  const size_t n = round.workers();
  std::vector<double> product(n * n, 0.0);
  for (size_t i = 0; i < n; ++i) {
    double* row = &product[i * n];
    const absl::Span<const int> group = round.group(static_cast<int>(i));
    if (!group.empty() && group.front() < static_cast<int>(i)) {
      std::copy_n(&product[group.front() * n], n, row);
      continue;
    }
    for (const Edge& edge : round.in(static_cast<int>(i))) {
      const double* from = &matrix[edge.from * n];
      for (size_t j = 0; j < n; ++j) row[j] += edge.weight * from[j];
    }
  }
  return product;
}

bool IsAverage(const std::vector<double>& matrix, int n) {
  return std::all_of(matrix.begin(), matrix.end(),
                     [n](double entry) { return std::abs(entry - 1.0 / n) <= kWeightTolerance; });
}

int64_t ExactAfterInDoubles(absl::Span<const MixingRound> rounds) {
  std::vector<double> product = DenseWeights(rounds[0]);
  for (size_t k = 0; k < rounds.size(); ++k) {
    if (k > 0) product = Multiply(rounds[k], product);
    if (IsAverage(product, rounds[0].workers())) return static_cast<int64_t>(k) + 1;
  }
  return 0;
}

// Reduces `a` (n x n) to upper bidiagonal form with the same singular values, and returns the
// diagonal and the superdiagonal interleaved: d_0, e_0, d_1, e_1, ..., d_(n-1).
std::vector<double> Bidiagonalize(std::vector<double> a, int n) {
  const size_t size = n;
  std::vector<double> band, v(size), w(size);
  // Makes v the Householder vector of the `count` numbers start, start + stride, ... and returns
  // the value that the reflection gives to the first of them. The others become 0. If they are 0
  // already, v = 0.
  const auto reflector = [&](const double* start, size_t stride, size_t count) {
    double norm = 0;
    for (size_t i = 0; i < count; ++i) norm = std::hypot(norm, start[i * stride]);
    std::fill(v.begin(), v.end(), 0.0);
    if (norm == 0) return 0.0;
    const double image = start[0] > 0 ? -norm : norm;
    double square = 0;
    for (size_t i = 0; i < count; ++i) {
      v[i] = start[i * stride] - (i == 0 ? image : 0.0);
      square += v[i] * v[i];
    }
    const double scale = std::sqrt(2 / square);  // so that I - v v^T is the reflection
    for (size_t i = 0; i < count; ++i) v[i] *= scale;
    return image;
  };
  for (size_t k = 0; k < size; ++k) {
    band.push_back(reflector(&a[k * size + k], size, size - k));
    // Apply the reflection from the left, to rows k.. of the columns k+1.. .
    std::fill(w.begin(), w.end(), 0.0);
    for (size_t i = k; i < size; ++i) {
      for (size_t j = k + 1; j < size; ++j) w[j] += v[i - k] * a[i * size + j];
    }
    for (size_t i = k; i < size; ++i) {
      for (size_t j = k + 1; j < size; ++j) a[i * size + j] -= v[i - k] * w[j];
    }
    if (k + 1 == size) break;
    band.push_back(reflector(&a[k * size + k + 1], 1, size - k - 1));
    // Apply the reflection from the right, to columns k+1.. of the rows k+1.. .
    for (size_t i = k + 1; i < size; ++i) {
      double dot = 0;
      for (size_t j = k + 1; j < size; ++j) dot += a[i * size + j] * v[j - k - 1];
      for (size_t j = k + 1; j < size; ++j) a[i * size + j] -= dot * v[j - k - 1];
    }
  }
  return band;
}

// Returns how many eigenvalues of a symmetric tridiagonal matrix T lie above x. Its diagonal is
// zero and `band` is its off-diagonal. The number is that of negative pivots of x I - T (Sturm).
int CountAbove(const std::vector<double>& band, double x) {
  int count = 0;
  double pivot = x;
  for (size_t i = 0;; ++i) {
    if (pivot < 0) ++count;
    if (i == band.size()) return count;
    // Replacing a vanishing pivot changes less than rounding already did.
    if (std::abs(pivot) < 1e-300) pivot = 1e-300;
    pivot = x - band[i] * band[i] / pivot;
  }
}

// Returns the k-th largest singular value, 1 <= k <= n.
double SingularValue(std::vector<double> matrix, int n, int k) {
  CHECK_EQ(matrix.size(), static_cast<size_t>(n) * n);
  const std::vector<double> band = Bidiagonalize(std::move(matrix), n);
  double low = 0, high = 0;
  for (double value : band) high = std::max(high, std::abs(value));
  high *= 2;  // Gershgorin: the largest sum of two neighbours bounds all eigenvalues
  // If fewer than k eigenvalues lie above x, the k-th largest singular value is at most x.
  while (true) {
    const double middle = (low + high) / 2;
    if (middle <= low || middle >= high) return low;
    (CountAbove(band, middle) >= k ? low : high) = middle;
  }
}

}  // namespace

std::vector<MixingRound> PeriodOf(const Topology& topology) {
  const int64_t period = topology.facts().period;
  std::vector<MixingRound> rounds;
  for (int64_t t = 0; t < (period > 0 ? period : kRoundsIfEndless); ++t) {
    rounds.push_back(topology.Round(t));
  }
  return rounds;
}

std::vector<double> DenseWeights(const MixingRound& round) {
  const size_t n = round.workers();
  std::vector<double> weights(n * n, 0.0);
  for (int rank = 0; rank < round.workers(); ++rank) {
    for (const Edge& edge : round.in(rank)) weights[rank * n + edge.from] = edge.weight;
  }
  return weights;
}

std::vector<double> RowSums(const MixingRound& round) {
  std::vector<double> sums(round.workers(), 0.0);
  for (int rank = 0; rank < round.workers(); ++rank) {
    for (const Edge& edge : round.in(rank)) sums[rank] += edge.weight;
  }
  return sums;
}

std::vector<double> ColumnSums(const MixingRound& round) {
  std::vector<double> sums(round.workers(), 0.0);
  for (int rank = 0; rank < round.workers(); ++rank) {
    for (const Edge& edge : round.out(rank)) sums[rank] += edge.weight;
  }
  return sums;
}

bool RowsSumToOne(const MixingRound& round) { return AllOne(RowSums(round)); }
bool ColumnsSumToOne(const MixingRound& round) { return AllOne(ColumnSums(round)); }

bool IsSymmetric(const MixingRound& round) {
  for (int rank = 0; rank < round.workers(); ++rank) {
    // Both lists are sorted by the worker at the other end.
    const absl::Span<const Edge> in = round.in(rank), out = round.out(rank);
    if (in.size() != out.size()) return false;
    for (size_t i = 0; i < in.size(); ++i) {
      if (in[i].from != out[i].to || std::abs(in[i].weight - out[i].weight) > kWeightTolerance) {
        return false;
      }
    }
  }
  return true;
}

std::vector<std::vector<int>> Components(absl::Span<const MixingRound> rounds) {
  CHECK(!rounds.empty());
  const int n = rounds[0].workers();
  // Kosaraju's algorithm: the first pass lists workers in the order in which visits along the edges
  // end. The second pass goes through that list backwards and visits against the edges. Each of its
  // visits finds one component. The code keeps its own stacks, because paths can be n long.
  const auto neighbours = [&](int rank, bool forward) {
    std::vector<int> list;
    for (const MixingRound& round : rounds) {
      for (const Edge& edge : forward ? round.out(rank) : round.in(rank)) {
        list.push_back(forward ? edge.to : edge.from);
      }
    }
    return list;
  };
  std::vector<char> seen;
  const auto visit = [&](int start, bool forward, std::vector<int>* completed) {
    std::vector<std::pair<int, std::vector<int>>> stack;
    seen[start] = 1;
    stack.emplace_back(start, neighbours(start, forward));
    while (!stack.empty()) {
      auto& [rank, rest] = stack.back();
      if (rest.empty()) {
        completed->push_back(rank);
        stack.pop_back();
        continue;
      }
      const int next = rest.back();
      rest.pop_back();
      if (seen[next]) continue;
      seen[next] = 1;
      stack.emplace_back(next, neighbours(next, forward));
    }
  };
  std::vector<int> order;
  seen.assign(n, 0);
  for (int rank = 0; rank < n; ++rank) {
    if (!seen[rank]) visit(rank, /*forward=*/true, &order);
  }
  std::vector<std::vector<int>> components;
  seen.assign(n, 0);
  for (auto rank = order.rbegin(); rank != order.rend(); ++rank) {
    if (seen[*rank]) continue;
    visit(*rank, /*forward=*/false, &components.emplace_back());
    std::sort(components.back().begin(), components.back().end());
  }
  std::sort(components.begin(), components.end());
  return components;
}

int CountComponents(absl::Span<const MixingRound> rounds) {
  return static_cast<int>(Components(rounds).size());
}

std::vector<double> DenseProduct(absl::Span<const MixingRound> rounds) {
  CHECK(!rounds.empty());
  std::vector<double> product = DenseWeights(rounds[0]);
  for (const MixingRound& round : rounds.subspan(1)) product = Multiply(round, product);
  return product;
}

double SecondSingularValue(std::vector<double> matrix, int n) {
  return n == 1 ? 0 : SingularValue(std::move(matrix), n, 2);
}

int64_t PushSumRounds(absl::Span<const MixingRound> rounds) {
  CHECK(!rounds.empty());
  const int n = rounds[0].workers();
  std::vector<double> product = Identity(n);
  for (int64_t t = 0; t < kMostPushRounds; ++t) {
    product = Multiply(rounds[t % rounds.size()], product);
    double squares = 0;  // n - 1 at the beginning
    for (int i = 0; i < n; ++i) {
      const auto row = absl::MakeConstSpan(product).subspan(static_cast<size_t>(i) * n, n);
      const double weight = std::accumulate(row.begin(), row.end(), 0.0);
      for (double share : row) squares += std::pow(share / weight - 1.0 / n, 2);
    }
    if (squares <= (n - 1) / 100.0) return t + 1;
  }
  return 0;
}

int64_t ExactAfter(absl::Span<const MixingRound> rounds) {
  CHECK(!rounds.empty());
  const int n = rounds[0].workers();
  if (n > kLargestWorldInFractions) return ExactAfterInDoubles(rounds);
  FractionProduct product(n);
  for (size_t k = 0; k < rounds.size(); ++k) {
    if (!product.Multiply(rounds[k])) return ExactAfterInDoubles(rounds);
    if (product.IsAverage()) return static_cast<int64_t>(k) + 1;
  }
  return 0;
}

MixingAnalysis AnalyzeRounds(absl::Span<const MixingRound> rounds) {
  CHECK(!rounds.empty());
  const int n = rounds[0].workers();
  const auto all = [&](bool (*holds)(const MixingRound&)) {
    return std::all_of(rounds.begin(), rounds.end(), holds);
  };
  MixingAnalysis analysis;
  analysis.symmetric = all(IsSymmetric);
  analysis.rows_sum_to_one = all(RowsSumToOne);
  analysis.columns_sum_to_one = all(ColumnsSumToOne);
  analysis.components = CountComponents(rounds);
  analysis.exact_after = ExactAfter(rounds);
  // If rows sum to one, an average that has been reached is kept.
  analysis.exact = analysis.exact_after > 0 && analysis.rows_sum_to_one;
  if (!analysis.exact) analysis.rho = SecondSingularValue(DenseProduct(rounds), n);
  return analysis;
}

double ShrinkagePerRound(absl::Span<const MixingRound> rounds, bool endless) {
  const MixingAnalysis analysis = AnalyzeRounds(rounds);
  const int n = rounds[0].workers();
  const double length = static_cast<double>(rounds.size());
  if (!analysis.exact || !endless || n == 1) return std::pow(analysis.rho, 1 / length);
  double left = 0;
  for (const MixingRound& round : rounds) {
    double squares = 0;
    for (int rank = 0; rank < n; ++rank) {
      for (const Edge& edge : round.in(rank)) squares += edge.weight * edge.weight;
    }
    left += (squares - 1) / (n - 1);
  }
  return std::sqrt(left / length);
}

}  // namespace starling
