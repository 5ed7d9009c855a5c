// A WriteOnceStore in a directory that all sites share. A key is a file, which `link` makes only
// once.
#ifndef COMM_LIVE_DIRECTORY_STORE_H_
#define COMM_LIVE_DIRECTORY_STORE_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "comm/live/write_once_store.h"

namespace starling {

// Makes the directory if it is missing. Keys must be fit for file names.
absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenDirectoryStore(const std::string& path);

}  // namespace starling

#endif  // COMM_LIVE_DIRECTORY_STORE_H_
