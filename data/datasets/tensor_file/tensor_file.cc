// Reads arrays that Python has saved as .npy, .npz or .safetensors files, and columns of tables
// (.csv). README.md says what they must hold.
//
// Arrays stay as they are in their files, which are mapped into memory unless they are compressed.
// They are converted when a batch is read.
#include <algorithm>
#include <array>
#include <cstring>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "data/dataset.h"
#include "data/datasets/tensor_file/columns.h"
#include "data/datasets/tensor_file/groups.h"
#include "data/datasets/tensor_file/holdout.h"
#include "data/datasets/tensor_file/tensor_file.pb.h"
#include "data/formats/array_store.h"
#include "data/group_notes.h"
#include "data/group_numbers.h"
#include "data/group_splits.h"

namespace starling {
namespace {

constexpr Split kSplits[] = {Split::kTrain, Split::kValidation, Split::kTest};

const std::string& GroupByOf(const TensorFileConfig& config, Split split) {
  if (split == Split::kTrain) return config.group_by();
  return split == Split::kValidation ? config.validation_group_by() : config.test_group_by();
}

class TensorFile final : public Dataset {
 public:
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const TensorFileConfig& config,
                                                         const Dataset::Context& context) {
    auto data = std::make_unique<TensorFile>(config, context);
    RETURN_IF_ERROR(data->Load(config));
    return data;
  }

  TensorFile(const TensorFileConfig& config, const Dataset::Context& context)
      : store_(config.dir().empty() ? UserPath(".") : UserPath(config.dir())),
        columns_(config, context, &store_, &spec_) {
    for (int byte = 0; byte < 256; ++byte) {
      bytes_[byte] = static_cast<float>(config.scale() ? byte / 255.0 : byte);
    }
  }

  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override { return columns_.size(split); }
  uint64_t fingerprint() const override { return fingerprint_; }
  absl::Span<const int32_t> labels(Split split) const override {
    return labels_[static_cast<int>(split)];
  }
  absl::Span<const int64_t> groups() const override { return groups_in(Split::kTrain); }
  absl::Span<const int64_t> groups_in(Split split) const override {
    return groups_[static_cast<int>(split)];
  }

  absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t,
                    Batch* out) const override {
    RETURN_IF_ERROR(CheckExamples(*this, split, examples));
    out->size = static_cast<int64_t>(examples.size());
    out->fields.resize(columns_.all().size());
    const std::vector<int64_t>& rows = rows_[static_cast<int>(split)];
    for (size_t i = 0; i < columns_.all().size(); ++i) {
      const TensorColumn& column = columns_.all()[i];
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
  absl::Status Load(const TensorFileConfig& config);
  absl::StatusOr<NamedGroups> LoadGroups(const TensorFileConfig& config);
  absl::Status Divide(const TensorFileConfig& config, absl::Span<const int64_t> all_groups);
  absl::Status ComputeFingerprint(const TensorFileConfig& config);
  void ReadRow(const Buffer& from, const Buffer& to) const;

  ArrayStore store_;
  DataSpec spec_;
  TensorColumns columns_;
  std::array<float, 256> bytes_;                // what an unsigned byte becomes
  std::array<std::vector<int32_t>, 3> labels_;  // by split
  std::array<std::vector<int64_t>, 3> groups_;  // by split
  RowsBySplit rows_;  // in TensorColumn::whole, of splits that HoldoutRows has chosen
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
  RETURN_IF_ERROR(columns_.Load(config));
  ASSIGN_OR_RETURN(const NamedGroups all, LoadGroups(config));
  store_.CloseTables();
  if (!store_.totals_row().empty()) {
    const std::string found =
        absl::StrCat(store_.totals_row(), ": this row has the totals of the others");
    if (!config.totals_as_example()) {
      return absl::InvalidArgumentError(absl::StrCat(
          "dataset \"tensor_file\": ", found, "; remove it, or move it up if it is an example"));
    }
    spec_.notes.push_back(absl::StrCat(found, ", but this run reads it as an example"));
  }
  for (const auto& [range, names] : store_.ranges()) {
    spec_.numbering.conventions[absl::StrCat("the columns ", range)] = DigestBytes(names);
  }
  spec_.notes.insert(spec_.notes.end(), store_.notes().begin(), store_.notes().end());
  columns_.MapSigns(config);
  RETURN_IF_ERROR(Divide(config, all.of_example));
  for (std::string& note : NotesOnGroups(config.group_by(), all.of_example, groups(), all.names)) {
    spec_.notes.push_back(std::move(note));
  }
  return ComputeFingerprint(config);
}

// Returns the groups of the training arrays, and keeps those of the other arrays.
absl::StatusOr<NamedGroups> TensorFile::LoadGroups(const TensorFileConfig& config) {
  NamedGroups train;
  for (Split split : kSplits) {
    const std::string& place = GroupByOf(config, split);
    if (place.empty()) continue;
    const bool is_train = split == Split::kTrain;
    const std::string field = is_train ? "group_by" : absl::StrCat(SplitName(split), "_group_by");
    if (config.group_by().empty() || PlaceOfSplit(config.field(0), split).empty()) {
      return TensorFileError(
          absl::StrCat(field, " needs group_by, and fields with ", SplitName(split), " arrays"));
    }
    NamedGroups found;
    auto numbers = ReadGroups(place, size(split), &store_, &found.names);
    RETURN_IF_ERROR(WithContext(numbers.status(), "dataset \"tensor_file\": " + field));
    found.of_example = *std::move(numbers);
    if (is_train) {
      train = std::move(found);
    } else {
      groups_[static_cast<int>(split)] = NumberedAsIn(train, found, place, &spec_.notes);
    }
  }
  return train;
}

// Takes the splits that have no arrays of their own from the training arrays.
absl::Status TensorFile::Divide(const TensorFileConfig& config,
                                absl::Span<const int64_t> all_groups) {
  std::vector<int> cut;
  for (Split split : kSplits) {
    if (split == Split::kTrain || PlaceOfSplit(config.field(0), split).empty()) {
      cut.push_back(static_cast<int>(split));
    }
  }
  HoldoutPool pool;
  pool.groups = all_groups;
  ASSIGN_OR_RETURN(pool.sizes, HoldoutSizes(config, size(Split::kTrain)));
  int64_t begin = 0;
  for (const int split : cut) {
    columns_.Cut(kSplits[split], begin, pool.sizes[split]);
    begin += pool.sizes[split];
  }
  RETURN_IF_ERROR(columns_.ReadLabels(config, &labels_));
  RETURN_IF_ERROR(columns_.CountTokens(config));
  for (const int split : cut) {
    pool.labels.insert(pool.labels.end(), labels_[split].begin(), labels_[split].end());
  }
  ASSIGN_OR_RETURN(rows_, HoldoutRows(config, pool, &spec_.notes));
  const bool in_order = rows_[0].empty();
  begin = 0;
  for (const int split : cut) {
    const int64_t count = in_order ? pool.sizes[split] : static_cast<int64_t>(rows_[split].size());
    // Read goes through rows_. The slices give the sizes, and all values to the fingerprint.
    columns_.Cut(kSplits[split], begin, count);
    labels_[split].clear();
    for (int64_t i = 0; i < count; ++i) {
      const int64_t row = in_order ? begin + i : rows_[split][i];
      if (!pool.labels.empty()) labels_[split].push_back(pool.labels[row]);
      if (!all_groups.empty()) groups_[split].push_back(all_groups[row]);
    }
    begin += count;
  }
  return absl::OkStatus();
}

absl::Status TensorFile::ComputeFingerprint(const TensorFileConfig& config) {
  const Layout no_layout;
  DigestVisitor digest(&no_layout);
  std::vector<uint64_t> parts = {config.scale() ? 1u : 0u, static_cast<uint64_t>(spec_.classes),
                                 static_cast<uint64_t>(spec_.vocabulary)};
  for (Split split : kSplits) {
    parts.push_back(static_cast<uint64_t>(size(split)));
    for (const TensorColumn& column : columns_.all()) {
      RETURN_IF_ERROR(
          digest.Visit(absl::StrCat(column.spec.name, "/", SplitName(split)), column.of(split)));
    }
  }
  for (const TensorColumn& column : columns_.all()) {
    for (int64_t extent : column.spec.shape) parts.push_back(static_cast<uint64_t>(extent));
  }
  parts.push_back(digest.digest());
  parts.insert(parts.end(), groups().begin(), groups().end());
  // Groups that are cut from the training arrays stay out, as stored runs have it.
  for (Split split : {Split::kValidation, Split::kTest}) {
    if (GroupByOf(config, split).empty()) continue;
    parts.insert(parts.end(), groups_in(split).begin(), groups_in(split).end());
  }
  for (const std::vector<int64_t>& rows : rows_)
    parts.insert(parts.end(), rows.begin(), rows.end());
  fingerprint_ = CombineDigests(parts);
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
