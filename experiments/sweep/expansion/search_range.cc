#include "experiments/sweep/expansion/search_range.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/types/span.h"
#include "core/config/fields.h"
#include "core/config/resolve.h"
#include "core/random/random.h"
#include "experiments/sweep/expansion/field_value.h"

namespace starling {
namespace {

using google::protobuf::FieldDescriptor;

constexpr double kEdgeShare = 0.1;
constexpr double kReachShare = 0.5;

int Prime(int index) {
  for (int number = 2;; ++number) {
    bool is_prime = true;
    for (int factor = 2; factor * factor <= number; ++factor) is_prime &= number % factor != 0;
    if (is_prime && index-- == 0) return number;
  }
}

}  // namespace

double QuasiRandom(uint64_t seed, int dimension, int64_t index) {
  const int base = Prime(dimension);
  // Worker 0 is the stream of `combine: RANDOM`.
  Random random(StreamKey(seed, Purpose::kSweep, /*worker=*/1 + dimension, /*step=*/0));
  std::vector<int> digits(base);
  std::iota(digits.begin(), digits.end(), 0);
  int64_t numerator = 0, denominator = 1;
  for (; denominator < int64_t{1} << 32; denominator *= base, index /= base) {
    random.Shuffle(absl::MakeSpan(digits));
    numerator = numerator * base + digits[index % base];
  }
  return static_cast<double>(numerator) / static_cast<double>(denominator);
}

SearchRange::SearchRange(const Axis& axis, FieldRules rules, bool whole)
    : min_(axis.min()),
      max_(axis.max()),
      log_(axis.log()),
      whole_(whole),
      rules_(std::move(rules)) {}

absl::StatusOr<SearchRange> SearchRange::Of(const Axis& axis, const FieldDescriptor& field) {
  const auto wrong = [&](absl::string_view why) {
    return absl::InvalidArgumentError(absl::StrCat("tune of ", axis.path(), " has min ", axis.min(),
                                                   " and max ", axis.max(), ", but ", why));
  };
  const FieldDescriptor::CppType type = field.cpp_type();
  const bool whole = HoldsIntegers(field);
  if (!whole && type != FieldDescriptor::CPPTYPE_DOUBLE && type != FieldDescriptor::CPPTYPE_FLOAT) {
    return wrong("the field is no number; list its `values`");
  }
  if (!std::isfinite(axis.max() - axis.min())) return wrong("a range must be finite");
  if (whole && (axis.min() != std::floor(axis.min()) || axis.max() != std::floor(axis.max()))) {
    return wrong("the field is an integer");
  }
  const FieldRules& rules = RulesOf(field);
  if ((rules.has_min() && axis.min() < rules.min()) ||
      (rules.has_max() && axis.max() > rules.max())) {
    return wrong(absl::StrCat("the field must be ", RangeText(rules)));
  }
  return SearchRange(axis, rules, whole);
}

SearchRange SearchRange::KeepingItsSign() const {
  SearchRange range = *this;
  if (!log_ && min_ >= 0 && !(rules_.has_min() && rules_.min() >= 0)) {
    range.rules_.set_min(0);
    range.rules_.clear_exclusive_min();
  }
  if (max_ <= 0 && !(rules_.has_max() && rules_.max() <= 0)) {
    range.rules_.set_max(0);
    range.rules_.clear_exclusive_max();
  }
  return range;
}

double SearchRange::Scaled(double value) const { return log_ ? std::log(value) : value; }
double SearchRange::Unscaled(double scaled) const { return log_ ? std::exp(scaled) : scaled; }

bool SearchRange::IsValid(double value) const {
  const bool low = rules_.exclusive_min() ? value <= rules_.min() : value < rules_.min();
  const bool high = rules_.exclusive_max() ? value >= rules_.max() : value > rules_.max();
  return std::isfinite(value) && !(log_ && value <= 0) && !(rules_.has_min() && low) &&
         !(rules_.has_max() && high);
}

std::optional<std::string> SearchRange::Text(double value) const {
  const double narrowness = std::max(std::abs(min_), std::abs(max_)) / (max_ - min_);
  const int digits = std::clamp(4 + static_cast<int>(std::log10(narrowness)), 4, 17);
  // Adding 0 turns -0 into 0.
  std::string text = whole_ ? absl::StrFormat("%.0f", std::round(value) + 0.0)
                            : absl::StrFormat("%.*g", digits, value);
  if (!absl::SimpleAtod(text, &value) || !IsValid(value)) return std::nullopt;
  return text;
}

std::optional<std::string> SearchRange::At(double share) const {
  // Each integer has the stretch up to the next one.
  const double low = Scaled(min_), high = Scaled(whole_ ? max_ + 1 : max_);
  const double value = Unscaled(low + share * (high - low));
  return Text(std::clamp(whole_ ? std::floor(value) : value, min_, max_));
}

int SearchRange::EdgeOf(double winner, const std::vector<double>& drawn,
                        const std::vector<double>& extended) const {
  if (!IsValid(winner)) return 0;  // such as 0 on a logarithmic scale
  const double share = (Scaled(winner) - Scaled(min_)) / (Scaled(max_) - Scaled(min_));
  const int side = share < 0.5 ? -1 : 1;
  const auto passes = [&](const std::vector<double>& values) {
    return std::any_of(values.begin(), values.end(),
                       [&](double value) { return side * (value - winner) > 0; });
  };
  const bool is_outer = share < kEdgeShare || share > 1 - kEdgeShare;
  if (passes(extended) || (!is_outer && passes(drawn))) return 0;
  return Beyond(winner, side, 1).empty() ? 0 : side;
}

std::vector<std::string> SearchRange::Beyond(double winner, int side, int count) const {
  const double from = Scaled(winner);
  const double outer = side > 0 ? std::max(from, Scaled(max_)) : std::min(from, Scaled(min_));
  double to = outer + side * kReachShare * (Scaled(max_) - Scaled(min_));
  int steps = count;
  const double bound = side > 0 ? rules_.max() : rules_.min();
  const bool is_cut =
      (side > 0 ? rules_.has_max() : rules_.has_min()) && side * (Unscaled(to) - bound) >= 0;
  if (is_cut) {
    to = Scaled(bound);
    if (!IsValid(bound)) ++steps;
  }
  std::vector<std::string> values;
  double last = winner;
  for (int i = 1; i <= count; ++i) {
    double value = is_cut && i == steps ? bound : Unscaled(from + (to - from) * i / steps);
    if (whole_ && side * (std::round(value) - last) < 1) value = last + side;
    std::optional<std::string> text = Text(value);
    if (!text || !absl::SimpleAtod(*text, &value) || side * (value - last) <= 0) continue;
    last = value;
    values.push_back(*std::move(text));
  }
  return values;
}

}  // namespace starling
