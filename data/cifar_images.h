// CIFAR-10 and CIFAR-100 (Krizhevsky, "Learning multiple layers of features from tiny images",
// 2009), in their binary form: files of records, each with its labels as bytes and 32 x 32 pixels
// in three planes (red, green, blue), row by row. Format:
// https://www.cs.toronto.edu/~kriz/cifar.html, "Binary version".
//
//   value = (pixel / 255 - mean) / deviation      per colour, in double, rounded once to float32
//
// Training images are augmented as in He, Zhang, Ren, Sun, "Deep residual learning for image
// recognition", CVPR 2016, section 4.2. An image is padded with 4 black pixels on each side, a
// random 32 x 32 part is taken, and it is mirrored with probability 1/2. The draw depends only on
// the batch's stream and the example's number.
#ifndef DATA_CIFAR_IMAGES_H_
#define DATA_CIFAR_IMAGES_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "data/dataset.h"

namespace starling {

// What distinguishes the two data sets.
struct CifarEdition {
  std::string name;                      // of the plug-in
  std::vector<std::string> folders;      // its usual places; the last is the one in the archive
  std::string python_folder;             // the one in the archive of the version for Python
  std::string download;                  // how to get the files
  std::vector<std::string> train_files;  // without ".bin", as is the next
  std::string test_file;
  std::vector<int> classes;               // of each label of a record
  std::array<double, 3> mean, deviation;  // by colour
};

struct CifarOptions {
  std::string dir;
  int64_t validation_examples = 0;  // the last ones of the training files
  bool normalize = true, augment = true;
  size_t label = 0;  // which of a record's labels is the class
};

absl::StatusOr<std::unique_ptr<Dataset>> ReadCifar(const CifarEdition& edition,
                                                   const CifarOptions& options);

}  // namespace starling

#endif  // DATA_CIFAR_IMAGES_H_
