// Large models are published in several safetensors files, whose names end in
// "-00002-of-00004.safetensors".
#ifndef CORE_FILES_SAFETENSORS_PARTS_H_
#define CORE_FILES_SAFETENSORS_PARTS_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/files/safetensors.h"

namespace starling {

// Returns "model-00002-of-00004.safetensors" for the stem "model" and part 1 of 4.
std::string SafetensorsPart(absl::string_view stem, int part, int parts);

// Returns the paths of all parts of a model if `path` is that of one part, and otherwise only
// `path`. The files need not exist.
std::vector<std::string> AllSafetensorsParts(const std::string& path);

// A file whose model has further tensors in another file says so in its metadata, as
// {kNeededFile + path relative to its own directory: CRC-64 in 16 hex digits}.
inline constexpr char kNeededFile[] = "needs/";

// Opens all parts of the model that `path` belongs to, and the files that they need. DATA_LOSS if a
// needed file is missing or has another checksum. Other errors are those of SafetensorsFile::Open.
absl::StatusOr<std::vector<std::unique_ptr<SafetensorsFile>>> OpenSafetensorsParts(
    const std::string& path);

}  // namespace starling

#endif  // CORE_FILES_SAFETENSORS_PARTS_H_
