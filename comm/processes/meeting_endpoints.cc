#include "comm/processes/meeting_endpoints.h"

#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "comm/processes/names.h"
#include "core/files/file_io.h"

namespace starling {

absl::Status WriteEndpoints(const std::string& directory, int worker, const std::string& endpoint) {
  std::vector<std::string> endpoints;
  for (const std::string& address : OwnAddresses()) {
    endpoints.push_back(absl::StrReplaceAll(endpoint, {{"0.0.0.0", address}}));
    if (endpoints[0] == endpoint) break;
  }
  return WriteFileAtomically(absl::StrCat(directory, "/", worker), absl::StrJoin(endpoints, " "),
                             Until::kVisible);
}

std::map<int, std::string> ReadEndpoints(const std::string& directory,
                                         const std::set<int>& workers) {
  std::map<int, std::string> endpoints;
  // NFS shows new files only to who looks into the directory first.
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    int worker = 0;
    if (!absl::SimpleAtoi(entry->path().filename().string(), &worker)) continue;
    if (workers.count(worker) == 0) continue;
    if (auto text = ReadFile(entry->path().string()); text.ok() && !text->empty()) {
      endpoints[worker] = *text;
    }
  }
  return endpoints;
}

}  // namespace starling
