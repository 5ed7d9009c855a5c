// Finds the files of a data set.
#ifndef DATA_DATA_DIRECTORY_H_
#define DATA_DATA_DIRECTORY_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace starling {

struct UsualPlaces {
  std::vector<std::string> names;  // of directories below $STARLING_DATA, and for FetchedPath
  std::string elsewhere;           // one more directory; may be empty
  std::string instead;             // how to get the files, "install them with ..."
};

// Returns `configured` (the config's dataset.config.dir), relative to where the user stands. If it
// is empty, returns the first of the usual places that exists. NOT_FOUND says, in the name of data
// set `dataset`, which places were tried and what to do.
absl::StatusOr<std::string> FindDataDirectory(absl::string_view dataset,
                                              const std::string& configured,
                                              const UsualPlaces& places);

// Returns where a file or directory of the user's may be: relative to where the user stands, and in
// $STARLING_DATA.
std::vector<std::string> PlacesOf(const std::string& path);

// Returns `path` below the folder in the user's cache that `starling fetch` fills when it has no
// $STARLING_DATA to write to. The result is empty without a home directory.
std::string FetchedPath(const std::string& path);

}  // namespace starling

#endif  // DATA_DATA_DIRECTORY_H_
