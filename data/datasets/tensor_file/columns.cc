#include "data/datasets/tensor_file/columns.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/status.h"
#include "data/datasets/tensor_file/labels.h"

namespace starling {
namespace {

constexpr Split kSplits[] = {Split::kTrain, Split::kValidation, Split::kTest};
constexpr char kLabel[] = "label";

// Without `classes` in the config. Larger labels are ids by mistake.
constexpr int64_t kMostClasses = int64_t{1} << 24;

bool IsInteger(DType type) { return type == DType::kI32 || type == DType::kI64; }

// Returns the numbers of `from` as integers.
std::vector<int64_t> Integers(const Buffer& from) {
  std::vector<int64_t> values(from.count);
  const auto copy = [&](auto span) { std::copy(span.begin(), span.end(), values.begin()); };
  if (from.type == DType::kI32) copy(from.as<int32_t>());
  if (from.type == DType::kI64) copy(from.as<int64_t>());
  if (from.type == DType::kByte) copy(from.as<uint8_t>());
  return values;
}

// Returns where an element of a split stands in the user's file, as Python writes it. An example is
// "y.npy[12, 3]".
std::string ElementText(const TensorFileConfig::Field& field, const TensorColumn& column,
                        Split split, int64_t element) {
  std::string place = PlaceOfSplit(field, split);
  if (place.empty()) {
    // The split is a later part of the training array.
    place = field.train();
    element += (static_cast<const char*>(column.of(split).data) -
                static_cast<const char*>(column.of(Split::kTrain).data)) /
               SizeOf(column.of(split).type);
  }
  std::vector<int64_t> indexes;
  int64_t size = column.row;
  for (int64_t extent : column.spec.shape) {
    indexes.push_back(element / size);
    element %= size;
    size /= extent;
  }
  indexes.push_back(element);
  return absl::StrCat(place, "[", absl::StrJoin(indexes, ", "), "]");
}

}  // namespace

absl::Status TensorFileError(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("dataset \"tensor_file\": ", what));
}

const std::string& PlaceOfSplit(const TensorFileConfig::Field& field, Split split) {
  if (split == Split::kTrain) return field.train();
  return split == Split::kValidation ? field.validation() : field.test();
}

TensorColumns::TensorColumns(const TensorFileConfig& config, const Dataset::Context& context,
                             ArrayStore* store, DataSpec* spec)
    : columns_may_be_classes_(context.needs_labels && config.target_column_as_classes()),
      is_part_(context.is_part),
      store_(store),
      spec_(spec) {
  spec_->numbering.classes = context.numbering.classes;
}

absl::Status TensorColumns::Load(const TensorFileConfig& config) {
  if (config.field().empty()) {
    return TensorFileError(
        "dataset.config.field is not set; every field of the examples needs one, such as "
        "field { name: \"image\" train: \"train.npz:x\" }");
  }
  for (const auto& field : config.field()) {
    RETURN_IF_ERROR(
        WithContext(LoadColumn(config, field),
                    absl::StrCat("dataset \"tensor_file\": field \"", field.name(), "\"")));
  }
  for (const TensorColumn& column : columns_) spec_->fields.push_back(column.spec);
  return CheckSplits(config);
}

void TensorColumns::MapSigns(const TensorFileConfig& config) {
  for (TensorColumn& column : columns_) {
    if (column.spec.name == kLabel && config.classes() <= 2) MapSignsToClasses(&column);
    column.whole = column.of(Split::kTrain);
  }
}

void TensorColumns::Cut(Split split, int64_t begin, int64_t count) {
  for (TensorColumn& column : columns_) {
    column.of(split) = column.whole.Slice(begin * column.row, count * column.row);
  }
}

// Returns whether `field` holds the labels if its values are fit for that. Other names than "label"
// are understood if no field is called so.
bool TensorColumns::MayBeLabel(const TensorFileConfig& config,
                               const TensorFileConfig::Field& field) const {
  if (field.name() == kLabel) return true;
  return !config.labels_as_given() && MayMeanLabels(field.name()) &&
         std::none_of(config.field().begin(), config.field().end(),
                      [](const auto& other) { return other.name() == kLabel; }) &&
         std::none_of(columns_.begin(), columns_.end(),
                      [](const TensorColumn& other) { return other.spec.name == kLabel; });
}

// Returns the labels by split if `field` has the names of classes, and otherwise empty buffers.
absl::StatusOr<std::array<Buffer, 3>> TensorColumns::NumberClassNames(
    const TensorFileConfig::Field& field) {
  std::array<std::vector<std::string>, 3> names;
  std::array<Buffer, 3> labels;
  WordNumbers classes;
  classes.Add(spec_->numbering.classes);
  for (Split split : kSplits) {
    const std::string& place = PlaceOfSplit(field, split);
    if (place.empty()) continue;
    std::vector<std::string>& words = names[static_cast<int>(split)];
    ASSIGN_OR_RETURN(words, store_->Words(place));
    if (names[0].empty()) return labels;
    if (words.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat(field.train(), " has the names of classes, but ", place, " has none"));
    }
    classes.Add(words);
  }
  for (size_t i = 0; i < names.size(); ++i) {
    labels[i] = label_memory_.emplace_back(classes.NumbersOf(names[i])).buffer();
  }
  spec_->numbering.classes = classes.words();
  spec_->notes.push_back(absl::StrCat("the classes of ", field.train(), " are ", classes.Text()));
  return labels;
}

absl::Status TensorColumns::LoadColumn(const TensorFileConfig& config,
                                       const TensorFileConfig::Field& field) {
  if (field.name().empty()) return absl::InvalidArgumentError("it has no name");
  for (const TensorColumn& other : columns_) {
    if (other.spec.name == field.name()) return absl::InvalidArgumentError("it stands there twice");
  }
  if (field.train().empty()) {
    return absl::InvalidArgumentError(
        "it has no train; that is where the array of the training examples lies");
  }
  TensorColumn column;
  DType type = DType::kF32;
  const bool may_be_label = MayBeLabel(config, field);
  std::array<Buffer, 3> named;
  if (may_be_label) {
    ASSIGN_OR_RETURN(named, NumberClassNames(field));
  }
  bool is_label = false;
  for (Split split : kSplits) {
    const std::string& place = PlaceOfSplit(field, split);
    if (place.empty()) continue;
    const Buffer& numbered = named[static_cast<int>(split)];
    ShapedBuffer array = {{numbered.count}, numbered};
    if (numbered.count == 0) {
      // Float32 would round a column of ids before anything can say that they are no labels.
      const DType table_type = field.name() == kLabel ? DType::kF64 : DType::kF32;
      ASSIGN_OR_RETURN(array, store_->Get(place, table_type));
    }
    if (array.shape.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat(place, " is a single number; its first axis must be the examples"));
    }
    if (split == Split::kTrain && may_be_label) {
      is_label = MeansLabels(field.name(), array) ||
                 (columns_may_be_classes_ && ArrayStore::IsTable(place) && LooksLikeClasses(array));
    }
    if (is_label) {
      const auto labels = LabelsIn(array, &label_memory_);
      if (!labels.ok()) {
        return absl::InvalidArgumentError(absl::StrCat(
            "labels are one integer per example; ", place, " has ", labels.status().message(),
            " (give the field another name if it is none)"));
      }
      array = {{array.shape[0]}, labels->values};
      one_hot_classes_ = std::max(one_hot_classes_, labels->classes);
    }
    array.shape.erase(array.shape.begin());
    if (split == Split::kTrain) {
      column.spec.shape = array.shape;
      type = array.values.type;
    } else if (!is_label && (array.shape != column.spec.shape || array.values.type != type)) {
      return absl::InvalidArgumentError(
          absl::StrCat("an example in ", place, " is ", DTypeName(array.values.type), " [",
                       absl::StrJoin(array.shape, ", "), "], but one in ", field.train(), " is ",
                       DTypeName(type), " [", absl::StrJoin(column.spec.shape, ", "), "]"));
    }
    column.of(split) = array.values;
  }
  for (int64_t extent : column.spec.shape) column.row *= extent;
  if (column.of(Split::kTrain).count == 0) {
    return absl::InvalidArgumentError(absl::StrCat(field.train(), " has no elements"));
  }
  column.spec.name = is_label ? kLabel : field.name();
  column.spec.type = type;
  if (type == DType::kByte) column.spec.type = DType::kF32;
  if (IsInteger(type) || is_label) column.spec.type = DType::kI64;
  columns_.push_back(std::move(column));
  return absl::OkStatus();
}

absl::Status TensorColumns::CheckSplits(const TensorFileConfig& config) const {
  for (Split split : kSplits) {
    const bool named = !PlaceOfSplit(config.field(0), split).empty();
    for (int i = 1; i < config.field_size(); ++i) {
      const std::string& place = PlaceOfSplit(config.field(i), split);
      if (place.empty() == named) {
        return TensorFileError(absl::StrCat("field \"", config.field(named ? i : 0).name(),
                                            "\" has no ", SplitName(split), " array, but field \"",
                                            config.field(named ? 0 : i).name(), "\" has one"));
      }
      const int64_t rows = columns_[i].of(split).count / columns_[i].row;
      if (rows == size(split)) continue;
      return TensorFileError(absl::StrCat(place, " holds ", rows, " examples, but ",
                                          PlaceOfSplit(config.field(0), split), " holds ",
                                          size(split)));
    }
  }
  return absl::OkStatus();
}

void TensorColumns::MapSignsToClasses(TensorColumn* column) {
  std::array<std::vector<int64_t>, 3> labels;
  std::array<bool, 2> occurs = {};
  for (Split split : kSplits) {
    labels[static_cast<int>(split)] = Integers(column->of(split));
    for (int64_t& label : labels[static_cast<int>(split)]) {
      if (label != -1 && label != 1) return;
      label = (label + 1) / 2;
      occurs[label] = true;
    }
  }
  if (!occurs[0] || (!occurs[1] && !is_part_)) return;
  for (Split split : kSplits) {
    Buffer& to = column->of(split);
    to = label_memory_.emplace_back(to.count, DType::kI64).buffer();
    const std::vector<int64_t>& from = labels[static_cast<int>(split)];
    std::copy(from.begin(), from.end(), to.as<int64_t>().begin());
  }
  spec_->notes.emplace_back("the labels -1 and +1 are the classes 0 and 1");
}

absl::Status TensorColumns::ReadLabels(const TensorFileConfig& config,
                                       std::array<std::vector<int32_t>, 3>* labels) {
  const auto column =
      std::find_if(columns_.begin(), columns_.end(),
                   [](const TensorColumn& candidate) { return candidate.spec.name == kLabel; });
  if (column == columns_.end()) {
    if (config.classes() == 0) return absl::OkStatus();
    return TensorFileError(
        absl::StrCat("classes is ", config.classes(), ", but no field is called \"", kLabel, "\""));
  }
  const std::string& name = config.field(static_cast<int>(column - columns_.begin())).name();
  const std::string if_numbers =
      name == kLabel ? ""
                     : absl::StrCat("; if ", name,
                                    " is a number to predict and no class, save it as a "
                                    "floating-point number, or give the field another name");
  int64_t classes = config.classes() > 0 ? config.classes() : one_hot_classes_;
  int64_t lowest = INT64_MAX;
  for (Split split : kSplits) {
    for (int64_t label : Integers(column->of(split))) {
      lowest = std::min(lowest, label);
      if (config.classes() == 0) classes = std::max(classes, std::min(label, INT64_MAX - 1) + 1);
      if (label < 0 || label >= classes || label > std::numeric_limits<int32_t>::max()) {
        return TensorFileError(absl::StrCat(
            "a ", SplitName(split), " label is ", label, "; labels are integers from 0 to ",
            config.classes() == 0 ? "2147483647" : absl::StrCat(classes - 1), if_numbers));
      }
      (*labels)[static_cast<int>(split)].push_back(static_cast<int32_t>(label));
    }
  }
  if (config.classes() == 0 && classes > kMostClasses) {
    return TensorFileError(absl::StrCat("the largest label is ", classes - 1, ", and the limit is ",
                                        kMostClasses, " classes; does field \"", name,
                                        "\" hold ids?"));
  }
  if (lowest > 0 && config.classes() == 0 && one_hot_classes_ == 0 && !config.labels_as_given() &&
      !is_part_) {
    return TensorFileError(absl::StrCat(
        "the lowest label is ", lowest, ", but classes count from 0; save label - ", lowest,
        ", or set dataset.config.classes to ", classes, " to keep the numbers", if_numbers));
  }
  spec_->classes = classes;
  return absl::OkStatus();
}

absl::Status TensorColumns::CountTokens(const TensorFileConfig& config) {
  if (spec_->classes > 0 && config.vocabulary() == 0) return absl::OkStatus();
  spec_->vocabulary = config.vocabulary();
  bool tokens = false;
  for (size_t i = 0; i < columns_.size(); ++i) {
    const TensorColumn& column = columns_[i];
    if (column.spec.type != DType::kI64 || column.spec.name == kLabel) continue;
    tokens = true;
    const bool targets = i > 0 && i + 1 == columns_.size();
    for (Split split : kSplits) {
      const std::vector<int64_t> values = Integers(column.of(split));
      for (size_t k = 0; k < values.size(); ++k) {
        const int64_t token = values[k];
        if (targets && token == kNoTarget) {
          spec_->uneven_targets = true;
          continue;
        }
        if (config.vocabulary() == 0) {
          spec_->vocabulary = std::max(spec_->vocabulary, std::min(token, INT64_MAX - 1) + 1);
        }
        if (token >= 0 && token < spec_->vocabulary) continue;
        // Without a given vocabulary the largest token is not known yet.
        const std::string most = config.vocabulary() == 0 && token < 0
                                     ? "or larger"
                                     : absl::StrCat("to ", spec_->vocabulary - 1);
        return TensorFileError(absl::StrCat(
            "field \"", column.spec.name, "\" has a token ", token, " in the ", SplitName(split),
            " split; tokens are 0 ", most,
            targets ? absl::StrCat(", and ", kNoTarget, " where there is no target") : "", "; see ",
            ElementText(config.field(static_cast<int>(i)), column, split,
                        static_cast<int64_t>(k))));
      }
    }
  }
  if (!tokens && config.vocabulary() > 0) {
    return TensorFileError(absl::StrCat("vocabulary is ", config.vocabulary(),
                                        ", but no field has integers that are no labels"));
  }
  return absl::OkStatus();
}

}  // namespace starling
