// Parses the JSON files of the LEAF benchmark. README.md shows what they hold.
#ifndef DATA_DATASETS_LEAF_LEAF_FILES_H_
#define DATA_DATASETS_LEAF_LEAF_FILES_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "data/formats/growing_array.h"

namespace starling {

struct LeafExamples {
  int64_t size = 0;
  std::vector<int64_t> shape;  // of one x
  GrowingArray<float> x;
  std::vector<double> y;
  std::vector<std::pair<std::string, int64_t>> users;  // each with its next so many examples

  // In place of x and y if these are text: the characters of each x, followed by that of its y.
  GrowingArray<uint16_t> text;
  std::map<std::string, uint16_t> characters;  // their numbers in `text`, by first occurrence

  std::string miscounted;  // describes the first user whose num_samples is wrong
};

// Appends the examples of a file, or of a directory's .json and .json.gz files in the order of
// their names. Errors name the file, the user and the example.
absl::Status ReadLeafExamples(const std::string& path, LeafExamples* to);

}  // namespace starling

#endif  // DATA_DATASETS_LEAF_LEAF_FILES_H_
