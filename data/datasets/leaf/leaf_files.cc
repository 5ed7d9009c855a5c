#include "data/datasets/leaf/leaf_files.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <filesystem>
#include <limits>
#include <map>
#include <system_error>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/types/span.h"
#include "core/files/json.h"
#include "core/status.h"
#include "data/formats/gzip_reader.h"

namespace starling {
namespace {

constexpr size_t kMostLeafAxes = 8;

template <typename... Words>
absl::Status BadLeaf(const Words&... words) {
  return absl::InvalidArgumentError(absl::StrCat(words...));
}

std::vector<int64_t> ShapeOfLists(const Json& value) {
  std::vector<int64_t> shape;
  for (const Json* list = &value;
       list->is_array() && !list->empty() && shape.size() < kMostLeafAxes; list = &list->front()) {
    shape.push_back(static_cast<int64_t>(list->size()));
  }
  return shape;
}

// Returns false unless `value` is lists of this shape, with numbers that float32 holds.
bool AppendLists(const Json& value, absl::Span<const int64_t> shape, std::vector<float>* to) {
  if (shape.empty()) {
    if (!value.is_number() || std::abs(value.get<double>()) > std::numeric_limits<float>::max()) {
      return false;
    }
    to->push_back(value.get<float>());
    return true;
  }
  if (!value.is_array() || static_cast<int64_t>(value.size()) != shape[0]) return false;
  return std::all_of(value.begin(), value.end(),
                     [&](const Json& part) { return AppendLists(part, shape.subspan(1), to); });
}

absl::Status ReadLeafUser(const Json& data, LeafExamples* to) {
  const auto x = data.find("x"), y = data.find("y");
  if (x == data.end() || y == data.end() || !x->is_array() || !y->is_array()) {
    return BadLeaf("it needs the lists \"x\" and \"y\"");
  }
  if (x->size() != y->size()) {
    return BadLeaf("x has ", x->size(), " examples, but y has ", y->size());
  }
  for (size_t i = 0; i < x->size(); ++i) {
    const Json &input = (*x)[i], &listed = (*y)[i];
    if (to->y.empty()) to->shape = ShapeOfLists(input);
    if (!AppendLists(input, to->shape, &to->x)) {
      return to->y.empty()
                 ? BadLeaf("x[0] is no array of numbers; dataset \"python\" reads text and images")
                 : BadLeaf("x[", i, "] is no array of numbers of the shape [",
                           absl::StrJoin(to->shape, ", "), "], which the first example has");
    }
    const Json& target = listed.is_array() && listed.size() == 1 ? listed[0] : listed;
    if (!target.is_number()) {
      return BadLeaf("y[", i, "] is of type ", target.type_name(), "; it must be one number");
    }
    to->y.push_back(target.get<double>());
  }
  return absl::OkStatus();
}

absl::Status ReadLeafDocument(const Json& file, LeafExamples* to) {
  const auto users = file.find("users"), data = file.find("user_data");
  if (users == file.end() || data == file.end() || !users->is_array() || !data->is_object()) {
    return BadLeaf("it needs the list \"users\" and the object \"user_data\"");
  }
  const auto counts = file.find("num_samples");
  if (counts != file.end() && (!counts->is_array() || counts->size() != users->size())) {
    return BadLeaf("num_samples must have a number for each of the ", users->size(), " users");
  }
  std::map<std::string, const Json*> unread;
  for (auto entry = data->begin(); entry != data->end(); ++entry) unread[entry.key()] = &*entry;
  for (size_t i = 0; i < users->size(); ++i) {
    const Json& id = (*users)[i];
    if (id.is_structured()) return BadLeaf("users[", i, "] is no name");
    const std::string user = id.is_string() ? id.get<std::string>() : JsonText(id);
    const std::string title = absl::StrCat("user \"", user, "\"");
    const auto found = unread.find(user);
    if (found == unread.end()) {
      return BadLeaf(title, data->contains(user) ? " is listed twice" : " is not in user_data");
    }
    const size_t before = to->y.size();
    RETURN_IF_ERROR(WithContext(ReadLeafUser(*found->second, to), title));
    unread.erase(found);
    const auto count = static_cast<int64_t>(to->y.size() - before);
    if (counts != file.end() &&
        !((*counts)[i].is_number() && (*counts)[i].get<double>() == static_cast<double>(count))) {
      return BadLeaf(title, " has ", count, " examples, which is not num_samples[", i, "]");
    }
    if (count > 0) to->users.emplace_back(user, count);
  }
  if (unread.empty()) return absl::OkStatus();
  return BadLeaf("user \"", unread.begin()->first, "\" is in user_data, but not in users");
}

absl::Status ReadLeafFile(const std::string& path, LeafExamples* to) {
  ASSIGN_OR_RETURN(const std::string text, ReadUnpackedText(path));
  try {
    return WithContext(ReadLeafDocument(ParseJson(text), to), path);
  } catch (const Json::exception& error) {
    // The message begins with the exception's id, and may end with any bytes of the file.
    absl::string_view what = error.what();
    what = what.substr(0, what.find("; last read"));
    return BadLeaf(path, " is no JSON in UTF-8: ", what.substr(what.find(' ') + 1));
  }
}

}  // namespace

absl::Status ReadLeafExamples(const std::string& path, LeafExamples* to) {
  std::vector<std::string> files;
  std::error_code error;
  if (!std::filesystem::is_directory(path, error)) {
    files.push_back(path);
  } else {
    for (std::filesystem::directory_iterator entry(path, error), end; !error && entry != end;
         entry.increment(error)) {
      const std::string name = entry->path().filename();
      if (name[0] != '.' &&
          (absl::EndsWithIgnoreCase(name, ".json") || absl::EndsWithIgnoreCase(name, ".json.gz"))) {
        files.push_back(entry->path());
      }
    }
    if (error) return BadLeaf("cannot list ", path, ": ", error.message());
    if (files.empty()) return BadLeaf(path, " has no .json file");
  }
  std::sort(files.begin(), files.end());
  const size_t before = to->y.size();
  for (const std::string& file : files) RETURN_IF_ERROR(ReadLeafFile(file, to));
  return to->y.size() > before ? absl::OkStatus() : BadLeaf(path, " has no examples");
}

}  // namespace starling
