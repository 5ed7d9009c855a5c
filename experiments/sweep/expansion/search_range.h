// The numbers of a search: quasi-random points, and the range of a tuned field.
#ifndef EXPERIMENTS_SWEEP_EXPANSION_SEARCH_RANGE_H_
#define EXPERIMENTS_SWEEP_EXPANSION_SEARCH_RANGE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/config/options.pb.h"
#include "experiments/sweep/sweep.pb.h"
#include "google/protobuf/descriptor.h"

namespace starling {

// Returns a coordinate in [0, 1) of point `index` of a Halton sequence whose digits `seed`
// permutes. It depends on neither the number of points nor that of dimensions.
double QuasiRandom(uint64_t seed, int dimension, int64_t index);

// The `min` and `max` of a tuned field, on a linear or logarithmic scale. Values are text, as for
// --set, with the digits that tell a thousandth of the range apart.
class SearchRange {
 public:
  // Returns INVALID_ARGUMENT if `field` is no number, or if the range exceeds its valid values.
  static absl::StatusOr<SearchRange> Of(const Axis& axis,
                                        const google::protobuf::FieldDescriptor& field);

  // Returns the same range, whose extensions end at 0 unless it has values on both sides of that.
  SearchRange KeepingItsSign() const;

  // Returns the value at `share` of the range, or nothing if rounding has made it invalid.
  std::optional<std::string> At(double share) const;

  // Returns 1 if `winner` is at the upper edge, -1 at the lower edge, and otherwise 0. It is at an
  // edge if it is the outermost of the `drawn` values or in the outer tenth of the range, unless
  // one of the values that have `extended` the range lies beyond it or no valid value does.
  int EdgeOf(double winner, const std::vector<double>& drawn,
             const std::vector<double>& extended) const;

  // Returns up to `count` evenly spaced valid values beyond `winner` on that `side`. They reach
  // half of the range's width past both the winner and the range.
  std::vector<std::string> Beyond(double winner, int side, int count) const;

 private:
  SearchRange(const Axis& axis, FieldRules rules, bool whole);

  double Scaled(double value) const;
  double Unscaled(double scaled) const;
  bool IsValid(double value) const;
  std::optional<std::string> Text(double value) const;

  double min_, max_;
  bool log_, whole_;
  FieldRules rules_;
};

}  // namespace starling

#endif  // EXPERIMENTS_SWEEP_EXPANSION_SEARCH_RANGE_H_
