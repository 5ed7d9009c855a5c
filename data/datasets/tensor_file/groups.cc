#include "data/datasets/tensor_file/groups.h"

#include <list>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "data/datasets/tensor_file/labels.h"

namespace starling {

absl::StatusOr<std::vector<int64_t>> ReadGroups(absl::string_view place, int64_t examples,
                                                ArrayStore* store,
                                                std::vector<std::string>* names_of_groups) {
  constexpr char kNumbers[] =
      "in Python numpy.unique(names, return_inverse=True)[1] turns names into numbers";
  ASSIGN_OR_RETURN(const std::vector<std::string> names, store->Words(place));
  WordNumbers named;
  named.Add(names);
  if (names_of_groups != nullptr) *names_of_groups = named.words();
  const Arena numbered = named.NumbersOf(names);
  // F32 cannot hold users' long numbers.
  const absl::StatusOr<ShapedBuffer> array =
      names.empty() ? store->Get(place, DType::kF64)
                    : ShapedBuffer{{numbered.buffer().count}, numbered.buffer()};
  if (absl::IsInvalidArgument(array.status())) {
    return absl::InvalidArgumentError(absl::StrCat(array.status().message(), "; ", kNumbers));
  }
  RETURN_IF_ERROR(array.status());
  std::list<Arena> memory;
  const auto numbers = LabelsIn(*array, &memory);
  if (!numbers.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("groups are one whole number per example; ",
                                                   place, " has ", numbers.status().message(), "; ",
                                                   kNumbers));
  }
  const Buffer& values = numbers->values;
  if (values.count != examples) {
    return absl::InvalidArgumentError(absl::StrCat(place, " holds the groups of ", values.count,
                                                   " examples, but there are ", examples));
  }
  std::vector<int64_t> groups;
  const auto copy = [&](auto span) { groups.assign(span.begin(), span.end()); };
  if (values.type == DType::kI32) copy(values.as<int32_t>());
  if (values.type == DType::kI64) copy(values.as<int64_t>());
  if (values.type == DType::kByte) copy(values.as<uint8_t>());
  return groups;
}

}  // namespace starling
