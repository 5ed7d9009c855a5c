#include "data/data_directory.h"

#include <cstdlib>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/files/file_io.h"

namespace starling {
namespace {

bool Exists(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(path, ignored);
}

std::string InPublicData(const std::string& path) {
  const char* data = std::getenv("STARLING_DATA");
  const bool has_data = data != nullptr && *data != '\0';
  return absl::StrCat(has_data ? data : "$STARLING_DATA", "/", path);
}

}  // namespace

absl::StatusOr<std::string> FindDataDirectory(absl::string_view dataset,
                                              const std::string& configured,
                                              const UsualPlaces& places) {
  if (!configured.empty()) {
    const std::string directory = UserPath(configured);
    if (Exists(directory)) return directory;
    return absl::NotFoundError(absl::StrCat("dataset \"", dataset, "\": the directory ", directory,
                                            " (dataset.config.dir) does not exist; ",
                                            places.instead));
  }
  std::vector<std::string> candidates;
  for (const std::string& name : places.names) candidates.push_back(InPublicData(name));
  if (!places.elsewhere.empty()) candidates.push_back(places.elsewhere);
  for (const std::string& candidate : candidates) {
    if (Exists(candidate)) return candidate;
  }
  for (const std::string& name : places.names) {
    if (Exists(FetchedPath(name))) return FetchedPath(name);
  }
  return absl::NotFoundError(absl::StrCat("dataset \"", dataset,
                                          "\": its files were not found; looked for the directory ",
                                          absl::StrJoin(candidates, ", "), "; ", places.instead,
                                          ", or name a directory with dataset.config.dir"));
}

std::vector<std::string> PlacesOf(const std::string& path) {
  std::vector<std::string> places = {UserPath(path)};
  if (path[0] != '/') places.push_back(InPublicData(path));
  return places;
}

std::string FetchedPath(const std::string& path) {
  const char *cache = std::getenv("XDG_CACHE_HOME"), *home = std::getenv("HOME");
  if (cache != nullptr && *cache == '/') return absl::StrCat(cache, "/starling/datasets/", path);
  if (home == nullptr || *home == '\0') return "";
  return absl::StrCat(home, "/.cache/starling/datasets/", path);
}

}  // namespace starling
