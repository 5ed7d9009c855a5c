#include "data/datasets/imagefolder/image_tree.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <set>
#include <system_error>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/types/span.h"
#include "core/files/file_io.h"
#include "core/files/plain_text.h"
#include "core/state.h"
#include "core/status.h"
#include "data/formats/image/decode.h"

namespace starling {
namespace {

using Entry = std::filesystem::directory_entry;

// Folders that no user made: of macOS' archives, of Synology's and Windows' file managers, and of
// file systems.
constexpr absl::string_view kForeign[] = {"__MACOSX", "@eaDir", "$RECYCLE.BIN",
                                          "System Volume Information", "lost+found"};
constexpr absl::string_view kRead[] = {".jpg", ".jpeg", ".png"};
// Further images that torchvision reads.
constexpr absl::string_view kNotRead[] = {".bmp", ".pgm", ".ppm", ".tif", ".tiff", ".webp"};

bool IsDirectory(const Entry& entry) {
  std::error_code error;
  return entry.is_directory(error);
}

bool EndsWithOneOf(const std::string& name, absl::Span<const absl::string_view> endings) {
  const std::string lower = absl::AsciiStrToLower(name);
  return std::any_of(endings.begin(), endings.end(),
                     [&](absl::string_view ending) { return absl::EndsWith(lower, ending); });
}

// Returns what a user has put into `directory`, sorted by name.
absl::StatusOr<std::vector<Entry>> List(const std::string& directory) {
  std::vector<Entry> entries;
  std::error_code error;
  for (auto entry = std::filesystem::directory_iterator(directory, error);
       !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    const std::string name = entry->path().filename();
    const bool is_foreign = name[0] == '.' || std::find(std::begin(kForeign), std::end(kForeign),
                                                        name) != std::end(kForeign);
    if (!is_foreign) entries.push_back(*entry);
  }
  if (error) return FileError(error.value(), "read the directory", directory);
  std::sort(entries.begin(), entries.end());
  return entries;
}

struct FoundFile {
  std::string path;  // below the directory of the search
  int64_t size = 0;
};

// Adds the images in `directory`, and then those in its folders. Their paths begin with `prefix`.
absl::Status AddImages(const std::string& directory, const std::string& prefix,
                       std::vector<FoundFile>* images) {
  ASSIGN_OR_RETURN(const auto entries, List(directory));
  std::vector<std::string> folders;
  for (const Entry& entry : entries) {
    const std::string name = entry.path().filename(), path = entry.path();
    if (IsDirectory(entry)) {
      folders.push_back(name);
      continue;
    }
    if (EndsWithOneOf(name, kNotRead)) {
      return absl::DataLossError(
          absl::StrCat(path,
                       " is no JPEG or PNG file, which are what is read; convert it to one of "
                       "them, or delete it"));
    }
    if (!EndsWithOneOf(name, kRead)) continue;
    std::error_code error;
    const auto size = static_cast<int64_t>(entry.file_size(error));
    if (error) return FileError(error.value(), "read", path);
    if (size == 0) {
      return absl::DataLossError(absl::StrCat(path, " is empty; get it anew, or delete it"));
    }
    images->push_back({prefix + name, size});
  }
  for (const std::string& name : folders) {
    RETURN_IF_ERROR(
        AddImages(absl::StrCat(directory, "/", name), absl::StrCat(prefix, name, "/"), images));
  }
  return absl::OkStatus();
}

// Returns the place of `name` among the classes, or nothing if it is none.
std::optional<int32_t> LabelOf(const std::vector<std::string>& classes, const std::string& name) {
  const auto found = std::lower_bound(classes.begin(), classes.end(), name);
  if (found == classes.end() || *found != name) return std::nullopt;
  return static_cast<int32_t>(found - classes.begin());
}

// Reads <directory>/<split>/<class>/*. There must be no other classes than `classes`.
absl::StatusOr<ImageTree::Folder> ReadClasses(const std::string& directory,
                                              const std::string& split,
                                              const std::vector<std::string>& classes,
                                              bool may_be_empty = true) {
  ImageTree::Folder folder;
  ASSIGN_OR_RETURN(const auto entries, List(absl::StrCat(directory, "/", split)));
  for (const Entry& entry : entries) {
    if (!IsDirectory(entry)) continue;
    const std::string name = entry.path().filename(), path = entry.path();
    const auto label = LabelOf(classes, name);
    std::vector<FoundFile> files;
    RETURN_IF_ERROR(AddImages(path, "", &files));
    if (files.empty() && (!may_be_empty || !label.has_value())) {
      return absl::DataLossError(
          absl::StrCat("the class directory ", path,
                       " holds no image (.jpg, .jpeg or .png); delete it, or put some into it"));
    }
    if (!label.has_value()) {
      return absl::DataLossError(absl::StrCat(path, " is a class that train does not have"));
    }
    for (const FoundFile& file : files) {
      folder.images.push_back({*label, absl::StrCat(split, "/", name, "/", file.path)});
      folder.bytes += file.size;
      absl::StrAppend(&folder.listing, name, "/", file.path, " ", file.size, "\n");
    }
  }
  return folder;
}

// Returns the path of the list that tells the classes of <directory>/<split>, or an empty string.
std::string ListOf(const std::string& directory, const std::string& split) {
  for (const std::string& name :
       {absl::StrCat(split, "/", split, "_annotations.txt"), absl::StrCat(split, ".txt"),
        absl::StrCat("LOC_", split, "_solution.csv")}) {
    const std::string path = absl::StrCat(directory, "/", name);
    std::error_code error;
    if (std::filesystem::is_regular_file(path, error)) return path;
  }
  return "";
}

// Returns the name of an image without its folders and its ending, which Kaggle's list leaves out.
std::string Stem(absl::string_view path) { return std::filesystem::path(std::string(path)).stem(); }

// Reads the images in <directory>/<split>, whose classes stand in the file `list`.
absl::StatusOr<ImageTree::Folder> ReadListed(const std::string& directory, const std::string& split,
                                             const std::string& list,
                                             const std::vector<std::string>& classes) {
  ASSIGN_OR_RETURN(const std::string text, ReadFile(list));
  std::map<std::string, std::multiset<std::string>> classes_of;  // by stem
  for (absl::string_view line : absl::StrSplit(WithoutByteOrderMark(text), '\n')) {
    const std::vector<absl::string_view> fields =
        absl::StrSplit(line, absl::ByAnyChar(" \t\r,"), absl::SkipEmpty());
    if (fields.size() >= 2) classes_of[Stem(fields[0])].emplace(fields[1]);
  }
  std::vector<FoundFile> files;
  RETURN_IF_ERROR(AddImages(absl::StrCat(directory, "/", split), "", &files));
  ImageTree::Folder folder;
  for (const FoundFile& file : files) {
    const std::string path = absl::StrCat(split, "/", file.path);
    const auto found = classes_of.find(Stem(path));
    if (found == classes_of.end()) {
      return absl::DataLossError(absl::StrCat(list, " does not say which class ", path, " has"));
    }
    std::multiset<std::string>& listed = found->second;  // each is for one image
    if (listed.empty()) {
      return absl::DataLossError(absl::StrCat(list, " has fewer lines for images called ",
                                              found->first, " than there are such images"));
    }
    const std::string name = *listed.begin();
    if (name != *listed.rbegin()) {
      return absl::DataLossError(absl::StrCat(list, " gives images called ", found->first,
                                              " the classes ", name, " and ", *listed.rbegin(),
                                              "; give them different names, or put them into ",
                                              directory, "/", split, "/CLASS"));
    }
    listed.erase(listed.begin());
    const auto label = LabelOf(classes, name);
    if (!label.has_value()) {
      return absl::DataLossError(
          absl::StrCat(list, " gives ", path, " the class ", name, ", which train does not have"));
    }
    folder.images.push_back({*label, path});
    folder.bytes += file.size;
    absl::StrAppend(&folder.listing, classes[*label], "/", file.path, " ", file.size, "\n");
  }
  std::stable_sort(folder.images.begin(), folder.images.end(),
                   [](const auto& a, const auto& b) { return a.label < b.label; });
  return folder;
}

bool HasFolder(const std::string& directory, const std::string& name) {
  std::error_code error;
  return std::filesystem::is_directory(absl::StrCat(directory, "/", name), error);
}

bool HasClassFolder(const std::string& directory, const std::string& split,
                    const std::vector<std::string>& classes) {
  return std::any_of(classes.begin(), classes.end(), [&](const std::string& name) {
    return HasFolder(directory, absl::StrCat(split, "/", name));
  });
}

// Reads a split other than train. Its images lie in folders of their classes, or a list names them.
absl::StatusOr<ImageTree::Folder> ReadSplit(const std::string& directory, const std::string& split,
                                            const std::vector<std::string>& classes) {
  const std::string list =
      HasClassFolder(directory, split, classes) ? "" : ListOf(directory, split);
  ASSIGN_OR_RETURN(ImageTree::Folder folder, list.empty()
                                                 ? ReadClasses(directory, split, classes)
                                                 : ReadListed(directory, split, list, classes));
  if (!folder.images.empty()) return folder;
  const std::string path = absl::StrCat(directory, "/", split);
  return absl::DataLossError(absl::StrCat(
      path, " has no folders of train's classes with images in them; put the images into ", path,
      "/CLASS, or lines with a file's name and its class into ", path, ".txt"));
}

// Looks at the first bytes of evenly spaced images, so that a file with a wrong name ends no run
// that has trained for hours. They are all images, unless there are very many.
absl::Status CheckFormats(const std::string& directory, const ImageTree::Folder& folder) {
  constexpr size_t kMost = 1 << 14;
  const size_t every = 1 + folder.images.size() / kMost;
  std::string first;
  int64_t others = -1;
  for (size_t i = 0; i < folder.images.size(); i += every) {
    const std::string path = absl::StrCat(directory, "/", folder.images[i].path);
    std::ifstream file(path, std::ios::binary);
    if (!file.is_open()) return FileError(errno, "read", path);
    char begin[8] = {};
    file.read(begin, sizeof(begin));
    if (IsJpegOrPng({begin, sizeof(begin)})) continue;
    if (++others == 0) first = path;
  }
  if (others < 0) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat(
      first, others == 0 ? " is" : absl::StrCat(" and ", others, " more are"),
      " neither JPEG nor PNG, whatever the name says; convert such files, or delete them"));
}

// Adds digests of evenly spaced files to the listing. They are all files, unless these are many or
// large: reading all of ImageNet would take minutes to hours.
absl::Status AddDigests(const std::string& directory, ImageTree::Folder* folder) {
  constexpr int64_t kMostBytes = 64 << 20, kMostFiles = 1 << 14;
  const auto files = static_cast<int64_t>(folder->images.size());
  const int64_t every = 1 + std::max(folder->bytes / kMostBytes, files / kMostFiles);
  for (int64_t i = 0; i < files; i += every) {
    ASSIGN_OR_RETURN(const std::string contents,
                     ReadFile(absl::StrCat(directory, "/", folder->images[i].path)));
    absl::StrAppend(&folder->listing, DigestBytes(contents), "\n");
  }
  return absl::OkStatus();
}

// Adds `others` and the folders of the evaluated splits to the classes of train.
absl::Status AddClassesOfPart(const std::string& directory, bool use_test,
                              const std::vector<std::string>& others,
                              std::vector<std::string>* classes) {
  std::set<std::string> all(classes->begin(), classes->end());
  bool has_val = false;
  for (const std::string split : {"val", "valid", "validation", "test"}) {
    if (!HasFolder(directory, split)) continue;
    const bool is_read = split == "test"
                             ? use_test && (!has_val || HasClassFolder(directory, split, *classes))
                             : !has_val;
    has_val = true;
    if (!is_read || !ListOf(directory, split).empty()) continue;
    ASSIGN_OR_RETURN(const auto entries, List(absl::StrCat(directory, "/", split)));
    for (const Entry& entry : entries) {
      if (IsDirectory(entry)) all.insert(entry.path().filename());
    }
  }
  all.insert(others.begin(), others.end());
  classes->assign(all.begin(), all.end());
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ImageTree> FindImages(const std::string& directory, bool use_test, bool with_digests,
                                     const std::vector<std::string>* others) {
  const std::string layout = "images lie in train/CLASS/* and in val/CLASS/* or test/CLASS/*";
  if (!HasFolder(directory, "train")) {
    return absl::NotFoundError(absl::StrCat(directory, " has no folder train; ", layout));
  }
  ImageTree tree;
  ASSIGN_OR_RETURN(const auto entries, List(directory + "/train"));
  for (const Entry& entry : entries) {
    if (IsDirectory(entry)) tree.classes.push_back(entry.path().filename());
  }
  if (others != nullptr) {
    RETURN_IF_ERROR(AddClassesOfPart(directory, use_test, *others, &tree.classes));
  } else if (tree.classes.size() < 2) {
    return absl::DataLossError(
        absl::StrCat(directory, "/train holds ", tree.classes.size(),
                     " class directories; it must hold at least 2, with images in them"));
  }
  ASSIGN_OR_RETURN(tree.train, ReadClasses(directory, "train", tree.classes,
                                           /*may_be_empty=*/others != nullptr));

  std::string val;
  for (const char* name : {"validation", "valid", "val"}) {
    if (HasFolder(directory, name)) val = name;
  }
  if (!val.empty()) {
    ASSIGN_OR_RETURN(tree.test, ReadSplit(directory, val, tree.classes));
  }
  // ImageNet and Tiny ImageNet have a test whose classes are secret.
  const bool has_test = use_test && HasFolder(directory, "test");
  const bool tells_classes = has_test && (HasClassFolder(directory, "test", tree.classes) ||
                                          !ListOf(directory, "test").empty());
  if (tells_classes || (has_test && val.empty())) {
    tree.validation = std::move(tree.test);
    ASSIGN_OR_RETURN(tree.test, ReadSplit(directory, "test", tree.classes));
  } else if (val.empty()) {
    return absl::NotFoundError(absl::StrCat(directory, " has neither val nor test; ", layout));
  }
  for (ImageTree::Folder* folder : {&tree.train, &tree.validation, &tree.test}) {
    RETURN_IF_ERROR(CheckFormats(directory, *folder));
    if (with_digests) RETURN_IF_ERROR(AddDigests(directory, folder));
  }
  return tree;
}

}  // namespace starling
