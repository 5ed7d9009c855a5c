// Makes batches of a plain TensorDataset by copying its rows, which needs no Python.
#ifndef DATA_DATASETS_PYTHON_TENSOR_ROWS_H_
#define DATA_DATASETS_PYTHON_TENSOR_ROWS_H_

#include <cstdint>
#include <cstring>
#include <vector>

#include "absl/types/span.h"
#include "data/dataset.h"

namespace starling {

struct TensorRows {
  std::vector<const char*> tensors;  // for each field, contiguous and of its type; not owned
  std::vector<int64_t> rows;         // of each example

  // There is at least one example.
  void Read(absl::Span<const FieldSpec> fields, absl::Span<const int64_t> examples,
            Batch* out) const {
    out->size = static_cast<int64_t>(examples.size());
    out->object = nullptr;
    out->fields.resize(fields.size());
    for (size_t f = 0; f < fields.size(); ++f) {
      const Buffer values =
          ReserveField(out, static_cast<int>(f), out->size, fields[f].shape, fields[f].type);
      const int64_t bytes = values.bytes() / out->size;
      for (int64_t i = 0; i < out->size && bytes > 0; ++i) {
        std::memcpy(static_cast<char*>(values.data) + i * bytes,
                    tensors[f] + rows[examples[i]] * bytes, bytes);
      }
    }
  }
};

}  // namespace starling

#endif  // DATA_DATASETS_PYTHON_TENSOR_ROWS_H_
