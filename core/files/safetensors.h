// Reads and writes files of named tensors in the safetensors format, which Python opens without our
// code (https://huggingface.co/docs/safetensors, "Format").
//
//   8 bytes     n, little-endian
//   n bytes     JSON: {"__metadata__": {text: text}, NAME: {"dtype": "F32", "shape": [2, 3],
//               "data_offsets": [begin, end]}, ...}, padded with spaces to a multiple of 8
//   the rest    elements, little-endian, row-major; offsets count from here, and the tensors cover
//               every byte once
//
// Types are those of DType: F32, F64, F16, BF16, I32, I64 and U8. Files of others may also have
// tensors of further types, such as BOOL, I16 and F8_E4M3.
#ifndef CORE_FILES_SAFETENSORS_H_
#define CORE_FILES_SAFETENSORS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "core/buffer.h"
#include "core/files/mapped_file.h"

namespace starling {

struct ShapedBuffer {
  std::vector<int64_t> shape;  // without axes there is one element
  Buffer values;
};

using TensorMap = std::map<std::string, ShapedBuffer>;  // by name
using Metadata = std::map<std::string, std::string>;

// A tensor of a type that DType lacks.
struct OtherTensor {
  std::string dtype;  // as in the file, "I16"
  std::vector<int64_t> shape;
  absl::string_view elements;  // little-endian, row-major; may not be aligned
};

// Writes `path` as an AtomicFile (file_io.h) and returns the CRC-64 of its bytes. A tensor's count
// must be the product of its shape. INVALID_ARGUMENT if a name or text is not UTF-8 or a tensor is
// called "__metadata__". Other errors are those of FileError.
absl::StatusOr<uint64_t> WriteSafetensors(const std::string& path, const TensorMap& tensors,
                                          const Metadata& metadata);

// The same with `others` too, whose names must differ from those of `tensors`.
absl::StatusOr<uint64_t> WriteSafetensorsWithOthers(
    const std::string& path, const TensorMap& tensors,
    const std::map<std::string, OtherTensor>& others, const Metadata& metadata);

// A safetensors file that is open for reading and mapped into memory (mapped_file.h).
class SafetensorsFile {
 public:
  // Opens the file and checks everything except the values. INVALID_ARGUMENT names the file and
  // says what is wrong: it is cut short, has tensors that overlap or leave gaps, has a type that
  // the format lacks, or is not a safetensors file. Other errors are those of FileError.
  static absl::StatusOr<std::unique_ptr<SafetensorsFile>> Open(const std::string& path);

  SafetensorsFile(const SafetensorsFile&) = delete;
  SafetensorsFile& operator=(const SafetensorsFile&) = delete;

  // Returns the tensors whose type DType has, by name. Their values live as long as this object and
  // are aligned to the size of an element. Writing to them changes what this process sees, but not
  // the file.
  const TensorMap& tensors() const { return tensors_; }
  const std::map<std::string, OtherTensor>& others() const { return others_; }  // by name
  const Metadata& metadata() const { return metadata_; }

  uint64_t checksum() const;  // CRC-64 of the whole file, which is read for it

  // What has been read of a mapped file counts as this process's memory. These give it back, the
  // second one piece by piece while it reads. Values stay valid, but lose what was written to them.
  void ReleasePages() const;
  uint64_t ChecksumAndRelease() const;

 private:
  explicit SafetensorsFile(std::unique_ptr<MappedFile> mapping)
      : mapping_(std::move(mapping)), bytes_(mapping_->bytes()) {}
  absl::Status Parse();
  ShapedBuffer ValuesAt(int64_t offset, std::vector<int64_t> shape, DType type, int64_t count);

  std::unique_ptr<MappedFile> mapping_;
  absl::string_view bytes_;
  TensorMap tensors_;
  std::map<std::string, OtherTensor> others_;
  Metadata metadata_;
  std::vector<Arena> realigned_;  // tensors that lie at odd addresses in the file
};

}  // namespace starling

#endif  // CORE_FILES_SAFETENSORS_H_
