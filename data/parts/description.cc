#include "data/parts/description.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/buffer.h"
#include "core/state.h"
#include "core/status.h"

namespace starling {
namespace {

using Names = std::vector<std::string>;

template <typename... Words>
absl::Status Mismatch(size_t worker, const Words&... words) {
  return absl::InvalidArgumentError(
      absl::StrCat("the data of workers 0 and ", worker, " do not fit together: ", words...));
}

// Returns "x F32 [4], label I64 []".
std::string FieldsText(const DataPart& part) {
  return absl::StrJoin(part.field(), ", ", [](std::string* out, const DataPart::Field& field) {
    absl::StrAppend(out, field.name(), " ", DTypeName(static_cast<DType>(field.type())), " [",
                    absl::StrJoin(field.shape(), ", "), "]");
  });
}

// Widens `fields` so that they take the examples of `part`, if they can.
bool TakeFields(const DataPart& part, const DataSpec& own, std::vector<FieldSpec>* fields) {
  if (part.field_size() != static_cast<int>(fields->size())) return false;
  for (int i = 0; i < part.field_size(); ++i) {
    const DataPart::Field& theirs = part.field(i);
    FieldSpec& field = (*fields)[i];
    if (static_cast<DType>(theirs.type()) != field.type) return false;
    if (theirs.shape_size() != static_cast<int>(field.shape.size())) return false;
    if (theirs.name() != field.name) {
      // The last value of a user's example is called "label" only where all labels are known.
      if (!own.users_own || (theirs.name() != "label" && field.name != "label")) return false;
      if (field.name == "label") field.name = theirs.name();
    }
    if (i == 0 && part.numbering().end_feature() > 0) continue;  // sparse, so of any width
    for (int axis = 0; axis < theirs.shape_size(); ++axis) {
      if (theirs.shape(axis) < 0) field.shape[axis] = -1;
      if (field.shape[axis] >= 0 && field.shape[axis] != theirs.shape(axis)) return false;
    }
  }
  return true;
}

absl::Status CheckNumberedAlike(const DataPart& first, const DataPart& part, size_t worker) {
  if (first.is_stream() != part.is_stream()) return Mismatch(worker, "only one is a stream");
  const PartNumbering &ours = first.numbering(), &theirs = part.numbering();
  if (ours.class_name().empty() != theirs.class_name().empty()) {
    return Mismatch(worker, "the classes of worker ", ours.class_name().empty() ? worker : 0,
                    " have names, and the other's only numbers; label both in the same way");
  }
  for (const PartNumbering::Convention& one : ours.convention()) {
    for (const PartNumbering::Convention& other : theirs.convention()) {
      if (one.name() != other.name() || one.digest() == other.digest()) continue;
      return Mismatch(worker, "they differ in ", one.name());
    }
  }
  return absl::OkStatus();
}

// Returns all names in `lists`. If one list has them all, it gives the order.
Names United(const std::vector<Names>& lists, bool are_numbers) {
  std::set<std::string> all;
  for (const Names& list : lists) all.insert(list.begin(), list.end());
  for (const Names& list : lists) {
    if (list.size() == all.size()) return list;
  }
  Names names(all.begin(), all.end());
  if (are_numbers) {
    std::stable_sort(names.begin(), names.end(), [](const std::string& a, const std::string& b) {
      return std::strtod(a.c_str(), nullptr) < std::strtod(b.c_str(), nullptr);
    });
  }
  return names;
}

// Returns how many numbers are in use once all `lists` are numbered as `united`, and otherwise 0.
int64_t CountIfRenumbered(const std::vector<Names>& lists, const Names& united) {
  const bool same = std::all_of(lists.begin(), lists.end(),
                                [&united](const Names& list) { return list == united; });
  return same ? 0 : static_cast<int64_t>(united.size());
}

void UniteNumberings(absl::Span<const DataPart> parts, DataSpec* spec) {
  Numbering& common = spec->numbering;
  common.first_feature = parts[0].numbering().first_feature();
  common.end_feature = 0;
  std::vector<Names> classes, tokens;
  for (const DataPart& part : parts) {
    const PartNumbering& numbering = part.numbering();
    classes.emplace_back(numbering.class_name().begin(), numbering.class_name().end());
    tokens.emplace_back(numbering.token().begin(), numbering.token().end());
    common.first_feature = std::min(common.first_feature, numbering.first_feature());
    common.end_feature = std::max(common.end_feature, numbering.end_feature());
  }
  common.classes = United(classes, common.classes_are_numbers);
  common.tokens = United(tokens, /*are_numbers=*/false);
  spec->classes = CountIfRenumbered(classes, common.classes);
  spec->vocabulary = CountIfRenumbered(tokens, common.tokens);
  if (common.end_feature > 0) spec->fields[0].shape = {common.end_feature - common.first_feature};
}

}  // namespace

PartNumbering ToMessage(const Numbering& numbering) {
  PartNumbering message;
  for (const std::string& name : numbering.classes) message.add_class_name(name);
  for (const std::string& token : numbering.tokens) message.add_token(token);
  message.set_classes_are_numbers(numbering.classes_are_numbers);
  message.set_first_feature(numbering.first_feature);
  message.set_end_feature(numbering.end_feature);
  for (const auto& [name, digest] : numbering.conventions) {
    PartNumbering::Convention& convention = *message.add_convention();
    convention.set_name(name);
    convention.set_digest(digest);
  }
  return message;
}

DataPart DescribePart(const Dataset& part, bool with_lengths) {
  const DataSpec& spec = part.spec();
  DataPart described;
  for (const Split split : {Split::kTrain, Split::kValidation, Split::kTest}) {
    described.add_examples(part.size(split));
  }
  for (const FieldSpec& field : spec.fields) {
    DataPart::Field& to = *described.add_field();
    to.set_name(field.name);
    for (const int64_t extent : field.shape) to.add_shape(extent);
    to.set_type(static_cast<int32_t>(field.type));
  }
  described.set_classes(spec.classes);
  described.set_vocabulary(spec.vocabulary);
  described.set_uneven_targets(spec.uneven_targets);
  described.set_is_stream(spec.is_stream);
  *described.mutable_numbering() = ToMessage(spec.numbering);
  // A data set's own fingerprint covers the numbers of classes, and not what they stand for.
  described.set_fingerprint(
      CombineDigests({part.fingerprint(), DigestBytes(described.numbering().SerializeAsString())}));
  if (!with_lengths || spec.is_stream) return described;
  std::map<int64_t, int64_t> counts;
  for (int64_t id = 0; id < part.size(Split::kTrain); ++id) ++counts[part.cost(Split::kTrain, id)];
  int64_t examples = 0;
  for (const auto& [tokens, count] : counts) {
    examples += count;
    DataPart::Length& length = *described.add_length();
    length.set_tokens(tokens);
    length.set_examples(examples);
  }
  return described;
}

absl::StatusOr<DataSpec> CommonSpec(absl::Span<const DataPart> parts, const DataSpec& own) {
  DataSpec spec = own;
  spec.notes.clear();
  spec.fields.resize(parts[0].field_size());
  for (int i = 0; i < parts[0].field_size(); ++i) {
    const DataPart::Field& field = parts[0].field(i);
    spec.fields[i].name = field.name();
    spec.fields[i].shape.assign(field.shape().begin(), field.shape().end());
    spec.fields[i].type = static_cast<DType>(field.type());
  }
  UniteNumberings(parts, &spec);
  bool all_have_classes = true;
  for (size_t worker = 0; worker < parts.size(); ++worker) {
    const DataPart& part = parts[worker];
    if (!TakeFields(part, own, &spec.fields)) {
      const bool one_has_classes = (part.classes() > 0) != (parts[0].classes() > 0);
      const char* advice = part.numbering().end_feature() > 0
                               ? "; for regression set dataset.config.targets to NUMBERS"
                               : "; if the field holds classes, give it the name \"label\"";
      return Mismatch(worker, "an example is ", FieldsText(parts[0]), " at one and ",
                      FieldsText(part), " at the other",
                      one_has_classes && !own.users_own ? advice : "");
    }
    RETURN_IF_ERROR(CheckNumberedAlike(parts[0], part, worker));
    all_have_classes = all_have_classes && part.classes() > 0;
    spec.classes = std::max(spec.classes, part.classes());
    spec.vocabulary = std::max(spec.vocabulary, part.vocabulary());
    spec.uneven_targets = spec.uneven_targets || part.uneven_targets();
  }
  if (!all_have_classes) spec.classes = 0;
  return spec;
}

}  // namespace starling
