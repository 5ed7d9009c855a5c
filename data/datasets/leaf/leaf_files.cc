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
#include "core/files/plain_text.h"
#include "core/status.h"
#include "data/formats/gzip_reader.h"
#include "nlohmann/json.hpp"

namespace starling {
namespace {

// Objects that keep their order would take time quadratic in the number of users.
using LeafJson = nlohmann::json;

constexpr size_t kMostLeafAxes = 8;
constexpr char kOtherLeafTasks[] =
    "; this data set reads numbers, and text with its next character. Others take dataset "
    "\"python\" with group_by, as data/datasets/leaf/README.md shows";

template <typename... Words>
absl::Status BadLeaf(const Words&... words) {
  return absl::InvalidArgumentError(absl::StrCat(words...));
}

std::vector<int64_t> ShapeOfLists(const LeafJson& value) {
  std::vector<int64_t> shape;
  for (const LeafJson* list = &value;
       list->is_array() && !list->empty() && shape.size() < kMostLeafAxes; list = &list->front()) {
    shape.push_back(static_cast<int64_t>(list->size()));
  }
  return shape;
}

// Returns false unless `value` is lists of this shape, with numbers that float32 holds.
bool AppendLists(const LeafJson& value, absl::Span<const int64_t> shape, std::vector<float>* to) {
  if (shape.empty()) {
    if (!value.is_number() || std::abs(value.get<double>()) > std::numeric_limits<float>::max()) {
      return false;
    }
    to->push_back(value.get<float>());
    return true;
  }
  if (!value.is_array() || static_cast<int64_t>(value.size()) != shape[0]) return false;
  return std::all_of(value.begin(), value.end(),
                     [&](const LeafJson& part) { return AppendLists(part, shape.subspan(1), to); });
}

// Returns the number of characters in `text`, which is UTF-8, or -1 if too many are different.
int64_t AppendCharacters(absl::string_view text, LeafExamples* to) {
  int64_t count = 0;
  for (; !text.empty(); ++count) {
    if (to->characters.size() > std::numeric_limits<uint16_t>::max()) return -1;
    const std::string character(text.substr(0, CharacterBytes(text)));
    to->text.push_back(to->characters.try_emplace(character, to->characters.size()).first->second);
    text.remove_prefix(character.size());
  }
  return count;
}

absl::Status AppendText(const LeafJson& input, const LeafJson& target, size_t i, LeafExamples* to) {
  if (!input.is_string()) return BadLeaf("x[", i, "] is no text, which the first example is");
  const auto& text = input.get_ref<const std::string&>();
  for (const char* ending : {".jpg", ".jpeg", ".png"}) {
    if (to->size == 0 && absl::EndsWithIgnoreCase(text, ending)) {
      return BadLeaf("x[0] is the name of an image, as in CelebA", kOtherLeafTasks);
    }
  }
  const int64_t length = AppendCharacters(text, to);
  const int64_t next =
      target.is_string() ? AppendCharacters(target.get_ref<const std::string&>(), to) : 0;
  if (length < 0 || next < 0) return BadLeaf("there are more than 65,535 different characters");
  if (next != 1) {
    return BadLeaf("x[", i, "] is text, but y[", i, "] is not one character", kOtherLeafTasks);
  }
  if (length == 0) return BadLeaf("x[", i, "] is empty");
  if (to->size == 0) to->shape = {length};
  if (length == to->shape[0]) return absl::OkStatus();
  return BadLeaf("x[", i, "] has ", length, " characters, but the first example has ", to->shape[0],
                 kOtherLeafTasks);
}

absl::Status AppendNumbers(const LeafJson& input, const LeafJson& target, size_t i,
                           LeafExamples* to) {
  if (to->size == 0) {
    to->shape = ShapeOfLists(input);
    const LeafJson* first = &input;
    for (size_t axis = 0; axis < to->shape.size(); ++axis) first = &first->front();
    if (first->is_string()) {
      return BadLeaf("x[0] is a list of texts, as in Sent140 and Reddit", kOtherLeafTasks);
    }
  }
  if (!AppendLists(input, to->shape, &to->x)) {
    if (to->size == 0) return BadLeaf("x[0] is no array of numbers", kOtherLeafTasks);
    return BadLeaf("x[", i, "] is no array of numbers of the shape [",
                   absl::StrJoin(to->shape, ", "), "], which the first example has");
  }
  if (!target.is_number()) {
    return BadLeaf("y[", i, "] is of type ", target.type_name(), "; it must be one number");
  }
  to->y.push_back(target.get<double>());
  return absl::OkStatus();
}

absl::Status ReadLeafUser(const LeafJson& data, LeafExamples* to) {
  const auto x = data.find("x"), y = data.find("y");
  if (x == data.end() || y == data.end() || !x->is_array() || !y->is_array()) {
    return BadLeaf("it needs the lists \"x\" and \"y\"");
  }
  if (x->size() != y->size()) {
    return BadLeaf("x has ", x->size(), " examples, but y has ", y->size());
  }
  for (size_t i = 0; i < x->size(); ++i) {
    const LeafJson &input = (*x)[i], &listed = (*y)[i];
    const LeafJson& target = listed.is_array() && listed.size() == 1 ? listed[0] : listed;
    const bool is_text = to->size == 0 ? input.is_string() : !to->text.empty();
    RETURN_IF_ERROR(is_text ? AppendText(input, target, i, to)
                            : AppendNumbers(input, target, i, to));
    ++to->size;
  }
  return absl::OkStatus();
}

absl::Status ReadLeafDocument(const LeafJson& file, LeafExamples* to) {
  const auto users = file.find("users"), data = file.find("user_data");
  if (users == file.end() || data == file.end() || !users->is_array() || !data->is_object()) {
    return BadLeaf("it needs the list \"users\" and the object \"user_data\"");
  }
  const auto counts = file.find("num_samples");
  if (counts != file.end() && (!counts->is_array() || counts->size() != users->size())) {
    return BadLeaf("num_samples must have a number for each of the ", users->size(), " users");
  }
  std::map<std::string, const LeafJson*> unread;
  for (auto entry = data->begin(); entry != data->end(); ++entry) unread[entry.key()] = &*entry;
  for (size_t i = 0; i < users->size(); ++i) {
    const LeafJson& id = (*users)[i];
    if (id.is_structured()) return BadLeaf("users[", i, "] is no name");
    const std::string user = id.is_string() ? id.get<std::string>() : id.dump();
    const std::string title = absl::StrCat("user \"", user, "\"");
    const auto found = unread.find(user);
    if (found == unread.end()) {
      return BadLeaf(title, data->contains(user) ? " is listed twice" : " is not in user_data");
    }
    const int64_t before = to->size;
    RETURN_IF_ERROR(WithContext(ReadLeafUser(*found->second, to), title));
    unread.erase(found);
    const int64_t count = to->size - before;
    // It is no error, because LEAF's split_data.py counts 79 too many in Shakespeare's test files.
    if (to->miscounted.empty() && counts != file.end() && (*counts)[i] != count) {
      to->miscounted =
          absl::StrCat(title, " has ", count, " examples, which is not num_samples[", i, "]");
    }
    if (count > 0) to->users.emplace_back(user, count);
  }
  if (unread.empty()) return absl::OkStatus();
  return BadLeaf("user \"", unread.begin()->first, "\" is in user_data, but not in users");
}

absl::Status ReadLeafFile(const std::string& path, LeafExamples* to) {
  ASSIGN_OR_RETURN(const std::string text, ReadUnpackedText(path));
  try {
    return WithContext(ReadLeafDocument(LeafJson::parse(text), to), path);
  } catch (const LeafJson::exception& error) {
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
  const int64_t before = to->size;
  for (const std::string& file : files) RETURN_IF_ERROR(ReadLeafFile(file, to));
  return to->size > before ? absl::OkStatus() : BadLeaf(path, " has no examples");
}

}  // namespace starling
