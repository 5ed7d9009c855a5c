// Exact arithmetic with mixing weights. Whether rounds average exactly is a question about rational
// numbers, which doubles can only answer up to rounding.
#ifndef TOPOLOGY_ANALYSIS_FRACTION_H_
#define TOPOLOGY_ANALYSIS_FRACTION_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "topology/topology.h"

namespace starling {

// A rational number >= 0 whose terms have at most 127 bits. Operations return nothing if their
// result does not fit.
class Fraction {
 public:
  Fraction() = default;                              // 0
  Fraction(int64_t numerator, int64_t denominator);  // >= 0 and > 0; CHECK-fails otherwise

  // Returns the fraction with a denominator of at most 2^20 that lies within 1e-15 of `value`, or
  // nothing if there is none or `value` is outside [0, 1]. There is never more than one such
  // fraction. So a weight that was computed as a quotient of small integers is recognised, although
  // its double is rounded.
  static std::optional<Fraction> Recognise(double value);

  // Returns *this + a * b.
  std::optional<Fraction> PlusProduct(const Fraction& a, const Fraction& b) const;

  bool operator==(const Fraction& other) const {
    return numerator_ == other.numerator_ && denominator_ == other.denominator_;
  }

  bool is_zero() const { return numerator_ == 0; }

  // Returns "2/3", "0" or "1". The terms must fit into 64 bits.
  std::string ToString() const;

 private:
  using Wide = __int128;

  Wide numerator_ = 0;
  Wide denominator_ = 1;
};

// The product of rounds, W_(t-1) ... W_1 W_0, in exact fractions.
//
// Each factor costs edges * workers operations on fractions, about 0.1 us each.
class FractionProduct {
 public:
  explicit FractionProduct(int workers);  // the identity

  // Multiplies `round` from the left. Returns false if a weight is not a fraction with a small
  // denominator or a result does not fit. The product is lost then.
  bool Multiply(const MixingRound& round);

  // Returns whether all entries are exactly 1 / workers.
  bool IsAverage() const;

 private:
  std::optional<std::vector<Fraction>> RowOf(absl::Span<const Edge> in) const;

  int workers_;
  std::vector<std::vector<Fraction>> rows_;
};

}  // namespace starling

#endif  // TOPOLOGY_ANALYSIS_FRACTION_H_
