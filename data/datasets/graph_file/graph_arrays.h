// The arrays of one .npz file or directory of .npy files. It remembers which have been read, so
// that none is passed over in silence.
#ifndef DATA_DATASETS_GRAPH_FILE_GRAPH_ARRAYS_H_
#define DATA_DATASETS_GRAPH_FILE_GRAPH_ARRAYS_H_

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/files/safetensors.h"
#include "data/formats/array_store.h"

namespace starling {

class GraphArrays {
 public:
  using Names = std::vector<std::string>;
  using Found = std::pair<std::string, ShapedBuffer>;  // where it lies, and the array

  explicit GraphArrays(std::string path);

  // Returns the first array that has one of `names`, or NOT_FOUND. Only Get counts it as read.
  absl::StatusOr<Found> Get(const Names& names);
  absl::StatusOr<Found> Peek(const Names& names) const;

  // Like Get, but the array lives as long as `memory`, which keeps no other one.
  absl::StatusOr<Found> GetLasting(const Names& names, std::shared_ptr<const void>* memory);

  // Returns the names of the arrays that have not been read, sorted.
  absl::StatusOr<Names> Unread() const;

 private:
  std::string PlaceOf(const std::string& name) const;
  absl::StatusOr<Found> Find(const Names& names, ArrayStore* store) const;

  const std::string path_;
  const bool packed_;
  const std::string prefix_;
  mutable ArrayStore store_{""};
  std::set<std::string> read_;  // places
};

// Returns sentences that name these arrays and say what training does without them.
std::vector<std::string> NotesOnUnread(const GraphArrays::Names& unread);

}  // namespace starling

#endif  // DATA_DATASETS_GRAPH_FILE_GRAPH_ARRAYS_H_
