#include "data/datasets/tensor_file/labels.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <map>
#include <optional>
#include <set>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/types/span.h"

namespace starling {
namespace {

bool IsOneIntegerEach(const ShapedBuffer& array) {
  const DType type = array.values.type;
  const bool one_each = array.shape.size() == 1 || (array.shape.size() == 2 && array.shape[1] == 1);
  return one_each && type != DType::kF32 && type != DType::kF64;
}

// Returns the label that the row of an example tells, or nothing if it tells none.
template <typename T>
std::optional<int64_t> LabelOfRow(absl::Span<const T> row) {
  if (row.size() == 1) {
    // Up to here T holds every whole number. Larger ones may have been rounded.
    const double most = std::ldexp(1.0, std::numeric_limits<T>::digits);
    const auto value = static_cast<double>(row[0]);
    if (value != std::floor(value) || std::abs(value) > most) return std::nullopt;
    return static_cast<int64_t>(value);
  }
  const auto one = std::find(row.begin(), row.end(), T{1});
  const auto zeros = static_cast<size_t>(std::count(row.begin(), row.end(), T{0}));
  if (one == row.end() || zeros + 1 != row.size()) return std::nullopt;
  return one - row.begin();
}

template <typename T>
absl::Status ReadLabelRows(const Buffer& from, absl::Span<int64_t> labels) {
  const size_t columns = from.count / labels.size();
  for (size_t i = 0; i < labels.size(); ++i) {
    const absl::Span<const T> row = from.as<T>().subspan(i * columns, columns);
    const auto label = LabelOfRow(row);
    if (!label.has_value()) {
      constexpr size_t kShown = 10;
      return absl::InvalidArgumentError(absl::StrCat(absl::StrJoin(row.subspan(0, kShown), ", "),
                                                     columns > kShown ? ", ..." : "", " in row ",
                                                     i));
    }
    labels[i] = *label;
  }
  return absl::OkStatus();
}

absl::Status ReadRowsOfAnyType(const Buffer& from, absl::Span<int64_t> labels) {
  if (from.type == DType::kF32) return ReadLabelRows<float>(from, labels);
  if (from.type == DType::kF64) return ReadLabelRows<double>(from, labels);
  if (from.type == DType::kI32) return ReadLabelRows<int32_t>(from, labels);
  if (from.type == DType::kI64) return ReadLabelRows<int64_t>(from, labels);
  return ReadLabelRows<uint8_t>(from, labels);
}

}  // namespace

bool MayMeanLabels(absl::string_view name) {
  return name == "labels" || name == "target" || name == "targets" || name == "y";
}

bool MeansLabels(absl::string_view name, const ShapedBuffer& array) {
  return name == "label" || (MayMeanLabels(name) && IsOneIntegerEach(array));
}

bool LooksLikeClasses(const ShapedBuffer& array) {
  if (array.shape.size() != 1 || array.values.type != DType::kF32) return false;
  const auto values = array.values.as<float>();
  const std::set<float> distinct(values.begin(), values.end());
  float next = 0;
  const auto is_next = [&next](float value) { return value == next++; };
  return distinct == std::set<float>{-1, 1} ||
         (distinct.size() > 1 && std::all_of(distinct.begin(), distinct.end(), is_next));
}

void WordNumbers::Add(const std::vector<std::string>& words) {
  std::set<std::string> all(sorted_.begin(), sorted_.end());
  all.insert(words.begin(), words.end());
  sorted_.assign(all.begin(), all.end());
}

Arena WordNumbers::NumbersOf(const std::vector<std::string>& words) const {
  Arena numbers(static_cast<int64_t>(words.size()), DType::kI64);
  std::transform(words.begin(), words.end(), numbers.buffer().as<int64_t>().begin(),
                 [this](const std::string& word) {
                   return std::lower_bound(sorted_.begin(), sorted_.end(), word) - sorted_.begin();
                 });
  return numbers;
}

std::string WordNumbers::Text() const {
  constexpr size_t kShown = 20;
  std::string text;
  for (size_t i = 0; i < std::min(kShown, sorted_.size()); ++i) {
    absl::StrAppend(&text, i == 0 ? "" : ", ", i, " ", sorted_[i]);
  }
  if (sorted_.size() > kShown) absl::StrAppend(&text, " and ", sorted_.size() - kShown, " more");
  std::map<std::string, const std::string*> by_letters;
  for (const std::string& word : sorted_) {
    std::string letters;
    for (const char c : word) {
      if (absl::ascii_isalnum(c) || !absl::ascii_isascii(c)) letters += absl::ascii_tolower(c);
    }
    const auto [like, is_new] = by_letters.emplace(letters, &word);
    if (is_new) continue;
    return absl::StrCat(text, "; \"", *like->second, "\" and \"", word, "\" are different classes");
  }
  return text;
}

absl::StatusOr<Labels> LabelsIn(const ShapedBuffer& array, std::list<Arena>* memory) {
  if (IsOneIntegerEach(array) || array.values.count == 0) return Labels{array.values};
  if (array.shape.size() > 2) {
    const auto example = absl::MakeConstSpan(array.shape).subspan(1);
    return absl::InvalidArgumentError(
        absl::StrCat(DTypeName(array.values.type), " [", absl::StrJoin(example, ", "), "]"));
  }
  const Buffer values = memory->emplace_back(array.shape[0], DType::kI64).buffer();
  const absl::Status status = ReadRowsOfAnyType(array.values, values.as<int64_t>());
  if (!status.ok()) return status;
  const int64_t columns = array.values.count / array.shape[0];
  return Labels{values, columns > 1 ? columns : 0};
}

}  // namespace starling
