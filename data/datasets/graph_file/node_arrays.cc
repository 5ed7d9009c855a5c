#include "data/datasets/graph_file/node_arrays.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/status.h"

namespace starling {
namespace {

// Calls `visit` with the elements of `values`, whatever their type.
template <typename Visit>
auto WithElements(const Buffer& values, Visit visit) {
  switch (values.type) {
    case DType::kF64:
      return visit(values.as<double>());
    case DType::kI32:
      return visit(values.as<int32_t>());
    case DType::kI64:
      return visit(values.as<int64_t>());
    case DType::kByte:
      return visit(values.as<uint8_t>());
    default:
      return visit(values.as<float>());
  }
}

absl::Status HasShape(const ShapedBuffer& array, absl::string_view instead) {
  return absl::InvalidArgumentError(
      absl::StrCat("its shape is [", absl::StrJoin(array.shape, ", "), "]; ", instead));
}

// Writes the nodes in `values` to every `stride`-th element from `to` on.
absl::Status CopyNodes(const Buffer& values, int64_t nodes, int stride, int32_t* to) {
  return WithElements(values, [&](auto from) {
    for (size_t i = 0; i < from.size(); ++i) {
      const auto value = from[i];
      // NaN fails the comparison, too.
      if (!(value >= 0 && static_cast<double>(value) < static_cast<double>(nodes))) {
        return absl::InvalidArgumentError(
            absl::StrCat("it holds ", value, "; the nodes of this graph are 0 to ", nodes - 1,
                         static_cast<double>(value) == static_cast<double>(nodes)
                             ? ", so subtract 1 from all if yours are counted from 1"
                             : ""));
      }
      const auto node = static_cast<int32_t>(value);
      if (static_cast<double>(node) != static_cast<double>(value)) {
        return absl::InvalidArgumentError(
            absl::StrCat("it holds ", value, "; nodes have whole numbers"));
      }
      to[i * stride] = node;
    }
    return absl::OkStatus();
  });
}

}  // namespace

absl::StatusOr<std::vector<int32_t>> NodesIn(const Buffer& values, int64_t nodes) {
  std::vector<int32_t> result(values.count);
  RETURN_IF_ERROR(CopyNodes(values, nodes, 1, result.data()));
  return result;
}

absl::StatusOr<std::vector<int32_t>> PairsIn(const ShapedBuffer& array, int64_t nodes,
                                             bool by_rows) {
  const std::vector<int64_t>& shape = array.shape;
  if (shape.size() != 2 || (shape[0] != 2 && shape[1] != 2)) {
    return HasShape(array, by_rows ? "it must be [2, edges]" : "it must be [edges, 2]");
  }
  const bool rows = shape[0] == 2 && (by_rows || shape[1] != 2);
  if (!rows || array.values.count == 0) return NodesIn(array.values, nodes);
  std::vector<int32_t> pairs(array.values.count);
  const int64_t edges = shape[1];
  for (const int end : {0, 1}) {
    RETURN_IF_ERROR(CopyNodes(array.values.Slice(end * edges, edges), nodes, 2, &pairs[end]));
  }
  return pairs;
}

absl::StatusOr<std::vector<int32_t>> SelectedIn(const ShapedBuffer& array, int64_t nodes) {
  if (array.shape.size() != 1 && (array.shape.size() != 2 || array.shape[1] != 1)) {
    return HasShape(array,
                    "it must hold numbers of nodes, or one truth value for each node, and of "
                    "several splits only one, such as train_mask[:, 0]");
  }
  // A list of three or more different nodes has other numbers than 0 and 1.
  const int64_t count = array.values.count;
  const bool is_mask = nodes > 2 && count > 2 && WithElements(array.values, [](auto values) {
                         return std::all_of(values.begin(), values.end(),
                                            [](auto value) { return value == 0 || value == 1; });
                       });
  if (is_mask && count != nodes) {
    return absl::InvalidArgumentError(absl::StrCat(
        "it holds ", count, " truth values; there must be one for each of the ", nodes, " nodes"));
  }
  ASSIGN_OR_RETURN(std::vector<int32_t> values, NodesIn(array.values, nodes));
  if (!is_mask) return values;
  std::vector<int32_t> selected;
  for (size_t v = 0; v < values.size(); ++v) {
    if (values[v] == 1) selected.push_back(static_cast<int32_t>(v));
  }
  return selected;
}

absl::StatusOr<std::vector<int32_t>> ClassesIn(const ShapedBuffer& array, int64_t nodes) {
  if (array.values.count != nodes || array.shape.empty() || array.shape[0] != nodes) {
    return HasShape(array, absl::StrCat("it must hold one class for each of the ", nodes,
                                        " nodes; y.argmax(1) turns one-hot rows into classes"));
  }
  return WithElements(array.values, [&](auto from) -> absl::StatusOr<std::vector<int32_t>> {
    std::vector<int32_t> classes(from.size(), -1);
    for (size_t v = 0; v < from.size(); ++v) {
      const auto value = static_cast<double>(from[v]);
      if (std::isnan(value) || value < 0) continue;
      if (value != std::floor(value) || value >= static_cast<double>(nodes)) {
        return absl::InvalidArgumentError(absl::StrCat("node ", v, " has class ", from[v],
                                                       "; classes are whole numbers from 0, and "
                                                       "fewer than there are nodes"));
      }
      classes[v] = static_cast<int32_t>(value);
    }
    return classes;
  });
}

std::vector<float> FloatsIn(const Buffer& values) {
  return WithElements(values, [](auto from) {
    std::vector<float> floats(from.size());
    std::transform(from.begin(), from.end(), floats.begin(),
                   [](auto value) { return static_cast<float>(value); });
    return floats;
  });
}

}  // namespace starling
