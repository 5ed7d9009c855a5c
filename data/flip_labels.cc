#include "data/flip_labels.h"

#include <cstdint>

namespace starling {

std::optional<size_t> LabelFieldOf(const DataSpec& spec) {
  if (spec.classes < 2 || spec.fields.empty()) return std::nullopt;
  size_t field = 0;
  while (field + 1 < spec.fields.size() && spec.fields[field].name != "label") ++field;
  return spec.fields[field].type == DType::kI64 ? std::optional(field) : std::nullopt;
}

void FlipLabels(const DataSpec& spec, Batch* batch) {
  for (int64_t& label : batch->fields[*LabelFieldOf(spec)].buffer().as<int64_t>()) {
    if (label != kNoTarget) label = spec.classes - 1 - label;
  }
}

}  // namespace starling
