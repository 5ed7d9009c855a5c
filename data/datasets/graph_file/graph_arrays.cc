#include "data/datasets/graph_file/graph_arrays.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/status.h"
#include "data/formats/npy.h"

namespace starling {

GraphArrays::GraphArrays(std::string path)
    : path_(std::move(path)),
      packed_(absl::EndsWith(path_, ".npz")),
      prefix_(absl::StrCat(path_, packed_ ? ":" : "/")) {}

std::string GraphArrays::PlaceOf(const std::string& name) const {
  return absl::StrCat(prefix_, name, packed_ ? "" : ".npy");
}

absl::StatusOr<GraphArrays::Found> GraphArrays::Find(const Names& names, ArrayStore* store) const {
  absl::Status missing;
  for (const std::string& name : names) {
    auto array = store->Get(PlaceOf(name));
    if (array.ok()) return Found(PlaceOf(name), *std::move(array));
    if (!absl::IsNotFound(array.status())) return array.status();
    missing.Update(array.status());
  }
  return missing;
}

absl::StatusOr<GraphArrays::Found> GraphArrays::Peek(const Names& names) const {
  return Find(names, &store_);
}

absl::StatusOr<GraphArrays::Found> GraphArrays::Get(const Names& names) {
  ASSIGN_OR_RETURN(Found found, Peek(names));
  read_.insert(found.first);
  return found;
}

absl::StatusOr<GraphArrays::Found> GraphArrays::GetLasting(const Names& names,
                                                           std::shared_ptr<const void>* memory) {
  const auto store = std::make_shared<ArrayStore>("");
  ASSIGN_OR_RETURN(Found found, Find(names, store.get()));
  read_.insert(found.first);
  *memory = store;
  return found;
}

absl::StatusOr<GraphArrays::Names> GraphArrays::Unread() const {
  Names names;
  if (packed_) {
    ASSIGN_OR_RETURN(const auto archive, NpzFile::Open(path_));
    names = archive->names();
  } else {
    std::error_code error;
    for (std::filesystem::directory_iterator file(path_, error), end; file != end;
         file.increment(error)) {
      if (file->path().extension() == ".npy") names.push_back(file->path().stem().string());
    }
  }
  const auto is_read = [this](const std::string& name) { return read_.count(PlaceOf(name)) > 0; };
  names.erase(std::remove_if(names.begin(), names.end(), is_read), names.end());
  std::sort(names.begin(), names.end());
  return names;
}

std::vector<std::string> NotesOnUnread(const GraphArrays::Names& unread) {
  GraphArrays::Names negatives, of_edges, others;
  for (const std::string& name : unread) {
    const auto has = [lower = absl::AsciiStrToLower(name)](const char* part) {
      return absl::StrContains(lower, part);
    };
    const bool is_of_edges =
        has("weight") || has("edge_attr") || has("edge_feat") || has("edge_type");
    (has("neg") ? negatives : is_of_edges ? of_edges : others).push_back(name);
  }
  std::vector<std::string> notes;
  const auto add = [&](const GraphArrays::Names& names, const char* consequence) {
    if (names.empty()) return;
    notes.push_back(absl::StrCat("dataset \"graph_file\" does not use ", absl::StrJoin(names, ", "),
                                 consequence));
  };
  add(of_edges, ": all edges count alike, with weight 1");
  add(negatives,
      ": it draws negative samples itself, except those given as validation_others and "
      "test_others, so its scores are not those of a benchmark with fixed negative edges");
  add(others, "");
  return notes;
}

}  // namespace starling
