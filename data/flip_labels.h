// The label-flipping attack: class y becomes class C - 1 - y.
#ifndef DATA_FLIP_LABELS_H_
#define DATA_FLIP_LABELS_H_

#include <cstddef>
#include <optional>

#include "data/dataset.h"

namespace starling {

// Returns the number of the field with the classes, or nothing if the data have none.
std::optional<size_t> LabelFieldOf(const DataSpec& spec);

// `batch` lies on the host and has such a field. kNoTarget stays as it is.
void FlipLabels(const DataSpec& spec, Batch* batch);

}  // namespace starling

#endif  // DATA_FLIP_LABELS_H_
