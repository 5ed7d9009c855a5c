// Loads the arrays that a config's fields name, and finds out which are labels and which tokens.
#ifndef DATA_DATASETS_TENSOR_FILE_COLUMNS_H_
#define DATA_DATASETS_TENSOR_FILE_COLUMNS_H_

#include <array>
#include <cstdint>
#include <list>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/buffer.h"
#include "data/dataset.h"
#include "data/datasets/tensor_file/tensor_file.pb.h"
#include "data/formats/array_store.h"

namespace starling {

// Returns INVALID_ARGUMENT in the name of the data set.
absl::Status TensorFileError(absl::string_view what);

// Returns where the array of `split` is, as `field` says, or an empty string if it does not say it.
const std::string& PlaceOfSplit(const TensorFileConfig::Field& field, Split split);

// The arrays of one field, by split. They all have the same type and, except for their first axis,
// the same shape.
struct TensorColumn {
  FieldSpec spec;
  int64_t row = 1;  // elements of one example
  std::array<Buffer, 3> values;
  Buffer whole;  // the training array, before other splits were taken from it

  Buffer& of(Split split) { return values[static_cast<int>(split)]; }
  const Buffer& of(Split split) const { return values[static_cast<int>(split)]; }
};

class TensorColumns {
 public:
  // What it finds out goes to `spec`. Both that and `store` must outlive it.
  TensorColumns(const TensorFileConfig& config, const Dataset::Context& context, ArrayStore* store,
                DataSpec* spec);

  // Splits without arrays of their own are empty afterwards.
  absl::Status Load(const TensorFileConfig& config);

  // Turns labels that are -1 and +1, as for SVMs, into 0 and 1. It precedes Cut.
  void MapSigns(const TensorFileConfig& config);

  // Lets `split` be `count` rows of the training arrays, from row `begin` on.
  void Cut(Split split, int64_t begin, int64_t count);

  // These check the values of all splits, and count the classes and the tokens.
  absl::Status ReadLabels(const TensorFileConfig& config,
                          std::array<std::vector<int32_t>, 3>* labels);
  absl::Status CountTokens(const TensorFileConfig& config);

  const std::vector<TensorColumn>& all() const { return columns_; }
  int64_t size(Split split) const { return columns_[0].of(split).count / columns_[0].row; }

 private:
  bool MayBeLabel(const TensorFileConfig& config, const TensorFileConfig::Field& field) const;
  absl::StatusOr<std::array<Buffer, 3>> NumberClassNames(const TensorFileConfig::Field& field);
  absl::Status LoadColumn(const TensorFileConfig& config, const TensorFileConfig::Field& field);
  absl::Status CheckSplits(const TensorFileConfig& config) const;
  void MapSignsToClasses(TensorColumn* column);

  const bool columns_may_be_classes_, is_part_;
  ArrayStore* const store_;
  DataSpec* const spec_;
  std::list<Arena> label_memory_;  // labels that were no integers
  int64_t one_hot_classes_ = 0;
  std::vector<TensorColumn> columns_;
};

}  // namespace starling

#endif  // DATA_DATASETS_TENSOR_FILE_COLUMNS_H_
