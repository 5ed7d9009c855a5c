#include "core/files/safetensors_parts.h"

#include <cstdio>
#include <filesystem>
#include <map>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "core/status.h"

namespace starling {

std::string SafetensorsPart(absl::string_view stem, int part, int parts) {
  return absl::StrFormat("%s-%05d-of-%05d.safetensors", stem, part + 1, parts);
}

std::vector<std::string> AllSafetensorsParts(const std::string& path) {
  const size_t ending = SafetensorsPart("", 0, 1).size();
  int number = 0, parts = 0;
  if (path.size() < ending ||
      std::sscanf(path.c_str() + path.size() - ending, "-%5d-of-%5d", &number, &parts) != 2) {
    return {path};
  }
  const absl::string_view stem(path.data(), path.size() - ending);
  if (number < 1 || number > parts || SafetensorsPart(stem, number - 1, parts) != path) {
    return {path};
  }
  std::vector<std::string> all;
  for (int part = 0; part < parts; ++part) all.push_back(SafetensorsPart(stem, part, parts));
  return all;
}

absl::StatusOr<std::vector<std::unique_ptr<SafetensorsFile>>> OpenSafetensorsParts(
    const std::string& path) {
  std::vector<std::unique_ptr<SafetensorsFile>> files;
  std::map<std::string, std::string> needed;  // checksums, by path
  for (const std::string& part : AllSafetensorsParts(path)) {
    ASSIGN_OR_RETURN(files.emplace_back(), SafetensorsFile::Open(part));
    for (const auto& [key, checksum] : files.back()->metadata()) {
      absl::string_view name = key;
      if (!absl::ConsumePrefix(&name, kNeededFile)) continue;
      std::error_code error;
      const std::filesystem::path folder = std::filesystem::canonical(part, error).parent_path();
      needed[(folder / std::string(name)).lexically_normal().string()] = checksum;
    }
  }
  for (const auto& [other, checksum] : needed) {
    auto file = SafetensorsFile::Open(other);
    if (!file.ok() || absl::StrFormat("%016x", (*file)->ChecksumAndRelease()) != checksum) {
      return absl::DataLossError(
          absl::StrCat(path, " has its frozen weights in ", other, ", which is ",
                       absl::IsNotFound(file.status()) ? "missing" : "damaged or of another run",
                       "; `starling export` writes a run's whole model into one file"));
    }
    files.push_back(*std::move(file));
  }
  return files;
}

}  // namespace starling
