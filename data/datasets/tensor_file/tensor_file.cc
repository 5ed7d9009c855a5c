// Reads arrays that Python has saved as .npy, .npz or .safetensors files, and columns of tables
// (.csv). README.md says what they must hold.
//
// Arrays stay as they are in their files, which are mapped into memory unless they are compressed.
// They are converted when a batch is read.
#include <algorithm>
#include <array>
#include <cstring>
#include <limits>
#include <list>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/files/file_io.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "data/class_coverage.h"
#include "data/dataset.h"
#include "data/datasets/tensor_file/groups.h"
#include "data/datasets/tensor_file/labels.h"
#include "data/datasets/tensor_file/stratified.h"
#include "data/datasets/tensor_file/tensor_file.pb.h"
#include "data/formats/array_store.h"
#include "data/group_notes.h"
#include "data/group_splits.h"

namespace starling {
namespace {

constexpr Split kSplits[] = {Split::kTrain, Split::kValidation, Split::kTest};
constexpr char kLabel[] = "label";
constexpr char kSortedByClass[] =
    "the examples seem to be sorted by class, so validation and test examples come from all "
    "classes alike and not from the end (dataset.config.holdout)";

// Without `classes` in the config. Larger labels are ids by mistake.
constexpr int64_t kMostClasses = int64_t{1} << 24;

absl::Status Wrong(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("dataset \"tensor_file\": ", what));
}

bool IsInteger(DType type) { return type == DType::kI32 || type == DType::kI64; }

// Returns where the array of `split` is, as `field` says, or an empty string if it does not say it.
const std::string& PlaceOf(const TensorFileConfig::Field& field, Split split) {
  if (split == Split::kTrain) return field.train();
  return split == Split::kValidation ? field.validation() : field.test();
}

// The arrays of one field, by split. They all have the same type and, except for their first axis,
// the same shape.
struct Column {
  FieldSpec spec;
  int64_t row = 1;  // elements of one example
  std::array<Buffer, 3> values;
  Buffer whole;  // the training array, before other splits were taken from it

  Buffer& of(Split split) { return values[static_cast<int>(split)]; }
  const Buffer& of(Split split) const { return values[static_cast<int>(split)]; }
};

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
std::string ElementText(const TensorFileConfig::Field& field, const Column& column, Split split,
                        int64_t element) {
  std::string place = PlaceOf(field, split);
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

class TensorFile final : public Dataset {
 public:
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const TensorFileConfig& config,
                                                         const Dataset::Context& context) {
    auto data = std::make_unique<TensorFile>(config);
    data->columns_may_be_classes_ = context.needs_labels && config.target_column_as_classes();
    data->is_part_ = context.is_part;
    data->spec_.numbering.classes = context.numbering.classes;
    RETURN_IF_ERROR(data->Load(config));
    return data;
  }

  explicit TensorFile(const TensorFileConfig& config)
      : store_(config.dir().empty() ? UserPath(".") : UserPath(config.dir())) {
    for (int byte = 0; byte < 256; ++byte) {
      bytes_[byte] = static_cast<float>(config.scale() ? byte / 255.0 : byte);
    }
  }

  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override { return columns_[0].of(split).count / columns_[0].row; }
  uint64_t fingerprint() const override { return fingerprint_; }
  absl::Span<const int32_t> labels(Split split) const override {
    return labels_[static_cast<int>(split)];
  }
  absl::Span<const int64_t> groups() const override { return groups_; }

  absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t,
                    Batch* out) const override {
    RETURN_IF_ERROR(CheckExamples(*this, split, examples));
    out->size = static_cast<int64_t>(examples.size());
    out->fields.resize(columns_.size());
    const std::vector<int64_t>& rows = rows_[static_cast<int>(split)];
    for (size_t i = 0; i < columns_.size(); ++i) {
      const Column& column = columns_[i];
      const Buffer to =
          ReserveField(out, static_cast<int>(i), out->size, column.spec.shape, column.spec.type);
      const Buffer& from = rows.empty() ? column.of(split) : column.whole;
      for (int64_t k = 0; k < out->size; ++k) {
        const int64_t row = rows.empty() ? examples[k] : rows[examples[k]];
        ReadRow(from.Slice(row * column.row, column.row), to.Slice(k * column.row, column.row));
      }
    }
    return absl::OkStatus();
  }

 private:
  // The examples of the training arrays.
  struct Pool {
    std::vector<int32_t> labels;        // empty without classes
    std::array<int64_t, 3> sizes = {};  // of the splits that come from there
  };

  absl::Status Load(const TensorFileConfig& config);
  bool MayBeLabel(const TensorFileConfig& config, const TensorFileConfig::Field& field) const;
  absl::StatusOr<std::array<Buffer, 3>> NumberClassNames(const TensorFileConfig::Field& field);
  absl::Status LoadColumn(const TensorFileConfig& config, const TensorFileConfig::Field& field);
  absl::Status CheckSplits(const TensorFileConfig& config) const;
  absl::Status SplitTrainingArrays(const TensorFileConfig& config);
  absl::Status ReadLabels(const TensorFileConfig& config);
  void MapSignsToClasses(Column* column);
  absl::Status CountTokens(const TensorFileConfig& config);
  absl::Status HoldOut(const TensorFileConfig& config);
  absl::StatusOr<RowsBySplit> Stratify(const TensorFileConfig& config, const Pool& pool);
  absl::StatusOr<RowsBySplit> SplitByGroups(const TensorFileConfig& config, const Pool& pool);
  void ReadRow(const Buffer& from, const Buffer& to) const;

  ArrayStore store_;
  std::list<Arena> label_memory_;  // labels that were no integers
  int64_t one_hot_classes_ = 0;
  bool columns_may_be_classes_ = false;
  bool is_part_ = false;
  std::array<float, 256> bytes_;  // what an unsigned byte becomes
  std::vector<Column> columns_;
  std::array<std::vector<int32_t>, 3> labels_;  // by split
  std::vector<int64_t> groups_;                 // of the training split
  std::array<std::vector<int64_t>, 3> rows_;  // in Column::whole, of splits that HoldOut has chosen
  DataSpec spec_;
  uint64_t fingerprint_ = 0;
};

void TensorFile::ReadRow(const Buffer& from, const Buffer& to) const {
  const auto convert = [](auto values, auto out) {
    std::copy(values.begin(), values.end(), out.begin());
  };
  if (from.type == to.type) {
    if (from.count > 0) std::memcpy(to.data, from.data, static_cast<size_t>(from.bytes()));
  } else if (from.type == DType::kI32) {
    convert(from.as<int32_t>(), to.as<int64_t>());
  } else if (to.type == DType::kI64) {
    convert(from.as<uint8_t>(), to.as<int64_t>());
  } else {
    const auto values = from.as<uint8_t>();
    std::transform(values.begin(), values.end(), to.as<float>().begin(),
                   [this](uint8_t byte) { return bytes_[byte]; });
  }
}

absl::Status TensorFile::Load(const TensorFileConfig& config) {
  if (config.field().empty()) {
    return Wrong(
        "dataset.config.field is not set; every field of the examples needs one, such as "
        "field { name: \"image\" train: \"train.npz:x\" }");
  }
  for (const auto& field : config.field()) {
    RETURN_IF_ERROR(
        WithContext(LoadColumn(config, field),
                    absl::StrCat("dataset \"tensor_file\": field \"", field.name(), "\"")));
  }
  RETURN_IF_ERROR(CheckSplits(config));
  std::vector<std::string> group_names;
  if (!config.group_by().empty()) {
    auto groups = ReadGroups(config.group_by(), size(Split::kTrain), &store_, &group_names);
    RETURN_IF_ERROR(WithContext(groups.status(), "dataset \"tensor_file\": group_by"));
    groups_ = *std::move(groups);
  }
  store_.CloseTables();
  for (const auto& [range, names] : store_.ranges()) {
    spec_.numbering.conventions[absl::StrCat("the columns ", range)] = DigestBytes(names);
  }
  spec_.notes.insert(spec_.notes.end(), store_.notes().begin(), store_.notes().end());
  for (Column& column : columns_) {
    if (column.spec.name == kLabel && config.classes() <= 2) MapSignsToClasses(&column);
    column.whole = column.of(Split::kTrain);
  }
  RETURN_IF_ERROR(SplitTrainingArrays(config));
  for (const Column& column : columns_) spec_.fields.push_back(column.spec);
  RETURN_IF_ERROR(ReadLabels(config));
  RETURN_IF_ERROR(CountTokens(config));
  const std::vector<int64_t> all_groups = groups_;
  RETURN_IF_ERROR(HoldOut(config));
  if (!groups_.empty()) groups_.resize(size(Split::kTrain));
  for (std::string& note : NotesOnGroups(config.group_by(), all_groups, groups_, group_names)) {
    spec_.notes.push_back(std::move(note));
  }

  const Layout no_layout;
  DigestVisitor digest(&no_layout);
  std::vector<uint64_t> parts = {config.scale() ? 1u : 0u, static_cast<uint64_t>(spec_.classes),
                                 static_cast<uint64_t>(spec_.vocabulary)};
  for (Split split : kSplits) {
    parts.push_back(static_cast<uint64_t>(size(split)));
    for (const Column& column : columns_) {
      RETURN_IF_ERROR(
          digest.Visit(absl::StrCat(column.spec.name, "/", SplitName(split)), column.of(split)));
    }
  }
  for (const Column& column : columns_) {
    for (int64_t extent : column.spec.shape) parts.push_back(static_cast<uint64_t>(extent));
  }
  parts.push_back(digest.digest());
  parts.insert(parts.end(), groups_.begin(), groups_.end());
  for (const std::vector<int64_t>& rows : rows_)
    parts.insert(parts.end(), rows.begin(), rows.end());
  fingerprint_ = CombineDigests(parts);
  return absl::OkStatus();
}

// Returns whether `field` holds the labels if its values are fit for that. Other names than "label"
// are understood if no field is called so.
bool TensorFile::MayBeLabel(const TensorFileConfig& config,
                            const TensorFileConfig::Field& field) const {
  if (field.name() == kLabel) return true;
  return !config.labels_as_given() && MayMeanLabels(field.name()) &&
         std::none_of(config.field().begin(), config.field().end(),
                      [](const auto& other) { return other.name() == kLabel; }) &&
         std::none_of(columns_.begin(), columns_.end(),
                      [](const Column& other) { return other.spec.name == kLabel; });
}

// Returns the labels by split if `field` has the names of classes, and otherwise empty buffers.
absl::StatusOr<std::array<Buffer, 3>> TensorFile::NumberClassNames(
    const TensorFileConfig::Field& field) {
  std::array<std::vector<std::string>, 3> names;
  std::array<Buffer, 3> labels;
  WordNumbers classes;
  classes.Add(spec_.numbering.classes);
  for (Split split : kSplits) {
    const std::string& place = PlaceOf(field, split);
    if (place.empty()) continue;
    std::vector<std::string>& words = names[static_cast<int>(split)];
    ASSIGN_OR_RETURN(words, store_.Words(place));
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
  spec_.numbering.classes = classes.words();
  spec_.notes.push_back(absl::StrCat("the classes of ", field.train(), " are ", classes.Text()));
  return labels;
}

absl::Status TensorFile::LoadColumn(const TensorFileConfig& config,
                                    const TensorFileConfig::Field& field) {
  if (field.name().empty()) return absl::InvalidArgumentError("it has no name");
  for (const Column& other : columns_) {
    if (other.spec.name == field.name()) return absl::InvalidArgumentError("it stands there twice");
  }
  if (field.train().empty()) {
    return absl::InvalidArgumentError(
        "it has no train; that is where the array of the training examples lies");
  }
  Column column;
  DType type = DType::kF32;
  const bool may_be_label = MayBeLabel(config, field);
  std::array<Buffer, 3> named;
  if (may_be_label) {
    ASSIGN_OR_RETURN(named, NumberClassNames(field));
  }
  bool is_label = false;
  for (Split split : kSplits) {
    const std::string& place = PlaceOf(field, split);
    if (place.empty()) continue;
    const Buffer& numbered = named[static_cast<int>(split)];
    ShapedBuffer array = {{numbered.count}, numbered};
    if (numbered.count == 0) {
      // Float32 would round a column of ids before anything can say that they are no labels.
      const DType table_type = field.name() == kLabel ? DType::kF64 : DType::kF32;
      ASSIGN_OR_RETURN(array, store_.Get(place, table_type));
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

absl::Status TensorFile::CheckSplits(const TensorFileConfig& config) const {
  for (Split split : kSplits) {
    const bool named = !PlaceOf(config.field(0), split).empty();
    for (int i = 1; i < config.field_size(); ++i) {
      const std::string& place = PlaceOf(config.field(i), split);
      if (place.empty() == named) {
        return Wrong(absl::StrCat("field \"", config.field(named ? i : 0).name(), "\" has no ",
                                  SplitName(split), " array, but field \"",
                                  config.field(named ? 0 : i).name(), "\" has one"));
      }
      const int64_t rows = columns_[i].of(split).count / columns_[i].row;
      if (rows == size(split)) continue;
      return Wrong(absl::StrCat(place, " holds ", rows, " examples, but ",
                                PlaceOf(config.field(0), split), " holds ", size(split)));
    }
  }
  return absl::OkStatus();
}

absl::Status TensorFile::SplitTrainingArrays(const TensorFileConfig& config) {
  const int64_t total = size(Split::kTrain);
  int64_t end = total;
  for (Split split : {Split::kTest, Split::kValidation}) {
    if (!PlaceOf(config.field(0), split).empty()) continue;
    const double share = split == Split::kTest ? config.test_share() : config.validation_share();
    const auto count = static_cast<int64_t>(share * static_cast<double>(total));
    end -= count;
    if (end < 1) {
      return Wrong(absl::StrCat("validation_share ", config.validation_share(), " and test_share ",
                                config.test_share(), " leave nothing of ", total,
                                " examples to train on"));
    }
    for (Column& column : columns_) {
      column.of(split) = column.of(Split::kTrain).Slice(end * column.row, count * column.row);
    }
  }
  for (Column& column : columns_) {
    column.of(Split::kTrain) = column.of(Split::kTrain).Slice(0, end * column.row);
  }
  return absl::OkStatus();
}

// Turns labels that are -1 and +1, as for SVMs, into 0 and 1.
void TensorFile::MapSignsToClasses(Column* column) {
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
  spec_.notes.emplace_back("the labels -1 and +1 are the classes 0 and 1");
}

// Divides the training arrays anew if the config, their groups or their order ask for that.
absl::Status TensorFile::HoldOut(const TensorFileConfig& config) {
  if (groups_.empty() && config.group_holdout() == TensorFileConfig::WHOLE) {
    return Wrong("group_holdout is WHOLE, but group_by is not set");
  }
  Pool pool;
  std::vector<Split> cut;
  for (Split split : kSplits) {
    if (split != Split::kTrain && !PlaceOf(config.field(0), split).empty()) continue;
    cut.push_back(split);
    pool.labels.insert(pool.labels.end(), labels(split).begin(), labels(split).end());
    pool.sizes[static_cast<int>(split)] = size(split);
  }
  const bool heeds_groups = !groups_.empty() && config.group_holdout() != TensorFileConfig::IGNORE;
  ASSIGN_OR_RETURN(rows_, heeds_groups ? SplitByGroups(config, pool) : Stratify(config, pool));
  if (rows_[0].empty()) return absl::OkStatus();
  int64_t begin = 0;
  for (Split split : cut) {
    const std::vector<int64_t>& rows = rows_[static_cast<int>(split)];
    // Read goes through rows_. The slices give the sizes, and all values to the fingerprint.
    const auto count = static_cast<int64_t>(rows.size());
    for (Column& column : columns_) {
      column.of(split) = column.whole.Slice(begin * column.row, count * column.row);
    }
    begin += count;
    if (pool.labels.empty()) continue;
    std::vector<int32_t>& chosen = labels_[static_cast<int>(split)];
    chosen.clear();
    for (const int64_t row : rows) chosen.push_back(pool.labels[row]);
  }
  // Rows rise, so none is overwritten before it is read.
  for (size_t i = 0; i < rows_[0].size() && !groups_.empty(); ++i)
    groups_[i] = groups_[rows_[0][i]];
  return absl::OkStatus();
}

// This and SplitByGroups return no rows if the splits stay as SplitTrainingArrays has cut them.
absl::StatusOr<RowsBySplit> TensorFile::Stratify(const TensorFileConfig& config, const Pool& pool) {
  if (config.holdout() == TensorFileConfig::END) return RowsBySplit();
  const bool asked = config.holdout() == TensorFileConfig::STRATIFIED;
  if (spec_.classes == 0) {
    if (asked) return Wrong("holdout is STRATIFIED, but no field has labels");
    return RowsBySplit();
  }
  const auto train = labels(Split::kTrain);
  const auto held_out = absl::MakeConstSpan(pool.labels).subspan(pool.sizes[0]);
  const bool sorted = !ClassesMissedByDesign(held_out, train).empty() ||
                      !ClassesMissedByDesign(train, held_out).empty();
  if (held_out.empty() || !(asked || sorted)) return RowsBySplit();
  if (!asked) spec_.notes.emplace_back(kSortedByClass);
  return StratifiedSplits(pool.labels, pool.sizes[1], pool.sizes[2]);
}

absl::StatusOr<RowsBySplit> TensorFile::SplitByGroups(const TensorFileConfig& config,
                                                      const Pool& pool) {
  const TensorFileConfig::Holdout holdout = config.holdout();
  if (config.group_holdout() == TensorFileConfig::WHOLE) {
    if (holdout == TensorFileConfig::STRATIFIED) {
      return Wrong("group_holdout WHOLE divides no group, so holdout cannot be STRATIFIED");
    }
    const TensorFileConfig::Field& field = config.field(0);
    auto splits = SplitBetweenGroups(
        groups_, field.validation().empty() ? config.validation_share() : 0,
        field.test().empty() ? config.test_share() : 0, holdout == TensorFileConfig::END);
    if (splits.ok()) return splits;
    return Wrong(absl::StrCat(splits.status().message(),
                              "; lower validation_share or test_share, or set group_holdout to "
                              "WITHIN"));
  }
  const int64_t validation = pool.sizes[1], test = pool.sizes[2];
  if (validation + test == 0) return RowsBySplit();
  RowsBySplit splits = SplitAtEndsOfGroups(groups_, validation, test);
  const bool sorted =
      holdout == TensorFileConfig::AUTO && EndsOfGroupsAreBiased(splits, groups_, pool.labels);
  if (sorted) spec_.notes.emplace_back(kSortedByClass);
  if (sorted || holdout == TensorFileConfig::STRATIFIED) {
    splits = SplitEvenlyInGroups(groups_, pool.labels, validation, test);
  }
  if (const auto held = static_cast<int64_t>(splits[1].size() + splits[2].size());
      held < validation + test) {
    spec_.notes.push_back(absl::StrCat(
        "every group keeps a training example, so ", held, " examples are held out and not ",
        validation + test, "; dataset.config.group_holdout: WHOLE holds out whole groups"));
  }
  return splits;
}

absl::Status TensorFile::ReadLabels(const TensorFileConfig& config) {
  const auto column = std::find_if(columns_.begin(), columns_.end(), [](const Column& candidate) {
    return candidate.spec.name == kLabel;
  });
  if (column == columns_.end()) {
    if (config.classes() == 0) return absl::OkStatus();
    return Wrong(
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
        return Wrong(absl::StrCat(
            "a ", SplitName(split), " label is ", label, "; labels are integers from 0 to ",
            config.classes() == 0 ? "2147483647" : absl::StrCat(classes - 1), if_numbers));
      }
      labels_[static_cast<int>(split)].push_back(static_cast<int32_t>(label));
    }
  }
  if (config.classes() == 0 && classes > kMostClasses) {
    return Wrong(absl::StrCat("the largest label is ", classes - 1, ", and the limit is ",
                              kMostClasses, " classes; does field \"", name, "\" hold ids?"));
  }
  if (lowest > 0 && config.classes() == 0 && one_hot_classes_ == 0 && !config.labels_as_given() &&
      !is_part_) {
    return Wrong(absl::StrCat(
        "the lowest label is ", lowest, ", but classes count from 0; save label - ", lowest,
        ", or set dataset.config.classes to ", classes, " to keep the numbers", if_numbers));
  }
  spec_.classes = classes;
  return absl::OkStatus();
}

absl::Status TensorFile::CountTokens(const TensorFileConfig& config) {
  if (spec_.classes > 0 && config.vocabulary() == 0) return absl::OkStatus();
  spec_.vocabulary = config.vocabulary();
  bool tokens = false;
  for (size_t i = 0; i < columns_.size(); ++i) {
    const Column& column = columns_[i];
    if (column.spec.type != DType::kI64 || column.spec.name == kLabel) continue;
    tokens = true;
    const bool targets = i > 0 && i + 1 == columns_.size();
    for (Split split : kSplits) {
      const std::vector<int64_t> values = Integers(column.of(split));
      for (size_t k = 0; k < values.size(); ++k) {
        const int64_t token = values[k];
        if (targets && token == kNoTarget) {
          spec_.uneven_targets = true;
          continue;
        }
        if (config.vocabulary() == 0) {
          spec_.vocabulary = std::max(spec_.vocabulary, std::min(token, INT64_MAX - 1) + 1);
        }
        if (token >= 0 && token < spec_.vocabulary) continue;
        // Without a given vocabulary the largest token is not known yet.
        const std::string most = config.vocabulary() == 0 && token < 0
                                     ? "or larger"
                                     : absl::StrCat("to ", spec_.vocabulary - 1);
        return Wrong(absl::StrCat(
            "field \"", column.spec.name, "\" has a token ", token, " in the ", SplitName(split),
            " split; tokens are 0 ", most,
            targets ? absl::StrCat(", and ", kNoTarget, " where there is no target") : "", "; see ",
            ElementText(config.field(static_cast<int>(i)), column, split,
                        static_cast<int64_t>(k))));
      }
    }
  }
  if (!tokens && config.vocabulary() > 0) {
    return Wrong(absl::StrCat("vocabulary is ", config.vocabulary(),
                              ", but no field has integers that are no labels"));
  }
  return absl::OkStatus();
}

STARLING_REGISTER_PLUGIN(Dataset, TensorFile, TensorFileConfig,
                         PluginFacts{"tensor_file",
                                     "arrays that Python has saved (.npy, .npz, .safetensors), and "
                                     "tables (.csv)",
                                     /*source=*/"",
                                     /*aliases=*/{},
                                     /*limits=*/""});

}  // namespace
}  // namespace starling
