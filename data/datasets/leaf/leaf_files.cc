#include "data/datasets/leaf/leaf_files.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <filesystem>
#include <istream>
#include <limits>
#include <map>
#include <system_error>
#include <utility>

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
bool AppendLists(const LeafJson& value, absl::Span<const int64_t> shape, GrowingArray<float>* to) {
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

// The examples of a user, counted from the first of their file.
struct UserRows {
  int64_t first = 0;
  int64_t count = 0;
  bool is_listed = false;
};
using RowsByUser = std::map<std::string, UserRows>;

// Parses a file, and returns it with an empty user_data. Each user's examples go into `to` as soon
// as they are complete, because a tree of JSON takes four times their memory.
absl::StatusOr<LeafJson> ParseLeafFile(const std::string& path, RowsByUser* rows,
                                       LeafExamples* to) {
  using Event = LeafJson::parse_event_t;
  const int64_t before = to->size;
  std::string section;
  std::string user;
  absl::Status mistake;
  const auto take_user = [&](const LeafJson& data) {
    const int64_t first = to->size;
    const std::string title = absl::StrCat("user \"", user, "\"");
    RETURN_IF_ERROR(WithContext(ReadLeafUser(data, to), title));
    const bool is_new = rows->emplace(user, UserRows{first - before, to->size - first}).second;
    return is_new ? absl::OkStatus() : BadLeaf(title, " stands twice in user_data");
  };
  const auto keeps = [&](int depth, Event event, const LeafJson& parsed) {
    if (depth > 2) return true;
    if (event == Event::key) (depth == 1 ? section : user) = parsed.get<std::string>();
    if (event != Event::object_end || depth != 2 || section != "user_data") return true;
    if (mistake.ok()) mistake = take_user(parsed);
    return false;
  };

  UnpackedTextBuffer text(path);
  std::istream stream(&text);
  try {
    LeafJson file = LeafJson::parse(stream, keeps);
    RETURN_IF_ERROR(text.status());
    RETURN_IF_ERROR(WithContext(mistake, path));
    return file;
  } catch (const LeafJson::exception& error) {
    RETURN_IF_ERROR(text.status());
    // The message begins with the exception's id, and may end with any bytes of the file.
    absl::string_view what = error.what();
    what = what.substr(0, what.find("; last read"));
    return BadLeaf(path, " is no JSON in UTF-8: ", what.substr(what.find(' ') + 1));
  }
}

// Appends the file's users to those of `to`, and returns their rows in the order of its list.
absl::StatusOr<std::vector<int64_t>> ListLeafUsers(const LeafJson& file, RowsByUser rows,
                                                   LeafExamples* to) {
  const auto users = file.find("users"), data = file.find("user_data");
  if (users == file.end() || data == file.end() || !users->is_array() || !data->is_object()) {
    return BadLeaf("it needs the list \"users\" and the object \"user_data\"");
  }
  if (!data->empty()) {
    return BadLeaf("user \"", data->begin().key(), "\": it needs the lists \"x\" and \"y\"");
  }
  const auto counts = file.find("num_samples");
  if (counts != file.end() && (!counts->is_array() || counts->size() != users->size())) {
    return BadLeaf("num_samples must have a number for each of the ", users->size(), " users");
  }
  std::vector<int64_t> order;
  for (size_t i = 0; i < users->size(); ++i) {
    const LeafJson& id = (*users)[i];
    if (id.is_structured()) return BadLeaf("users[", i, "] is no name");
    const std::string user = id.is_string() ? id.get<std::string>() : id.dump();
    const std::string title = absl::StrCat("user \"", user, "\"");
    const auto found = rows.find(user);
    if (found == rows.end()) return BadLeaf(title, " is not in user_data");
    if (std::exchange(found->second.is_listed, true)) return BadLeaf(title, " is listed twice");
    const int64_t count = found->second.count;
    for (int64_t row = 0; row < count; ++row) order.push_back(found->second.first + row);
    // It is no error, because LEAF's split_data.py counts 79 too many in Shakespeare's test files.
    if (to->miscounted.empty() && counts != file.end() && (*counts)[i] != count) {
      to->miscounted =
          absl::StrCat(title, " has ", count, " examples, which is not num_samples[", i, "]");
    }
    if (count > 0) to->users.emplace_back(user, count);
  }
  for (const auto& [user, own] : rows) {
    if (!own.is_listed) return BadLeaf("user \"", user, "\" is in user_data, but not in users");
  }
  return order;
}

// Of the last of the `examples` in `values`, moves number order[i] to place i.
template <typename T>
void ReorderLastExamples(std::vector<int64_t> order, int64_t examples, absl::Span<T> values) {
  const size_t width = values.size() / examples;
  T* const rows = values.data() + values.size() - order.size() * width;
  for (int64_t start = 0; start < static_cast<int64_t>(order.size()); ++start) {
    int64_t place = start;
    while (order[place] != start) {
      const int64_t source = std::exchange(order[place], place);
      std::swap_ranges(rows + place * width, rows + (place + 1) * width, rows + source * width);
      place = source;
    }
    order[place] = place;
  }
}

absl::Status ReadLeafFile(const std::string& path, LeafExamples* to) {
  RowsByUser rows;
  ASSIGN_OR_RETURN(const LeafJson file, ParseLeafFile(path, &rows, to));
  const auto order = ListLeafUsers(file, std::move(rows), to);
  RETURN_IF_ERROR(WithContext(order.status(), path));
  if (order->empty()) return absl::OkStatus();
  ReorderLastExamples(*order, to->size, absl::MakeSpan(to->x));
  ReorderLastExamples(*order, to->size, absl::MakeSpan(to->y));
  ReorderLastExamples(*order, to->size, absl::MakeSpan(to->text));
  return absl::OkStatus();
}

// The dataset's fingerprint thus does not depend on the order of user_data.
void NumberByFirstOccurrence(LeafExamples* examples) {
  std::vector<int> renumbered(examples->characters.size(), -1);
  int next = 0;
  for (uint16_t& number : examples->text) {
    if (renumbered[number] < 0) renumbered[number] = next++;
    number = static_cast<uint16_t>(renumbered[number]);
  }
  for (auto& [character, number] : examples->characters) {
    number = static_cast<uint16_t>(renumbered[number]);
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
  NumberByFirstOccurrence(to);
  return to->size > before ? absl::OkStatus() : BadLeaf(path, " has no examples");
}

}  // namespace starling
