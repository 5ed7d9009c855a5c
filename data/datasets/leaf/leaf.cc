// Federated data in the JSON format of LEAF, with the users as groups. README.md has the options.
//
// Source: Caldas et al., "LEAF: A Benchmark for Federated Settings", 2018.
#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "data/data_directory.h"
#include "data/dataset.h"
#include "data/datasets/leaf/leaf.pb.h"
#include "data/datasets/leaf/leaf_files.h"
#include "data/group_notes.h"
#include "data/group_splits.h"

namespace starling {
namespace {

using built_in::LeafConfig;

absl::StatusOr<std::string> FindLeafPath(const std::string& path) {
  const std::vector<std::string> places = PlacesOf(path);
  for (const std::string& place : places) {
    std::error_code ignored;
    if (std::filesystem::exists(place, ignored)) return place;
  }
  return absl::NotFoundError(absl::StrCat("there is no ", absl::StrJoin(places, " and no ")));
}

class Leaf final : public Dataset {
 public:
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const LeafConfig& config,
                                                         const Dataset::Context& context) {
    auto data = std::make_unique<Leaf>();
    RETURN_IF_ERROR(WithContext(data->Load(config, context), "dataset \"leaf\""));
    return data;
  }

  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override {
    return static_cast<int64_t>(rows_[static_cast<int>(split)].size());
  }
  uint64_t fingerprint() const override { return fingerprint_; }
  absl::Span<const int32_t> labels(Split split) const override {
    return labels_[static_cast<int>(split)];
  }
  absl::Span<const int64_t> groups() const override { return groups_in(Split::kTrain); }
  absl::Span<const int64_t> groups_in(Split split) const override {
    return groups_[static_cast<int>(split)];
  }
  int64_t cost(Split, int64_t) const override { return is_text() ? width_ : 1; }

  absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t,
                    Batch* out) const override {
    RETURN_IF_ERROR(CheckExamples(*this, split, examples));
    out->size = static_cast<int64_t>(examples.size());
    out->fields.resize(2);
    if (is_text()) {
      ReadText(split, examples, out);
      return absl::OkStatus();
    }
    const auto x = ReserveField(out, 0, out->size, spec_.fields[0].shape, DType::kF32).as<float>();
    const Buffer y = ReserveField(out, 1, out->size, {}, spec_.fields[1].type);
    for (int64_t i = 0; i < out->size; ++i) {
      const int64_t row = rows_[static_cast<int>(split)][examples[i]];
      std::copy_n(&all_.x[row * width_], width_, x.begin() + i * width_);
      if (spec_.classes > 0) {
        y.as<int64_t>()[i] = static_cast<int64_t>(all_.y[row]);
      } else {
        y.as<double>()[i] = all_.y[row];
      }
    }
    return absl::OkStatus();
  }

 private:
  bool is_text() const { return !all_.text.empty(); }
  void ReadText(Split split, absl::Span<const int64_t> examples, Batch* out) const;
  absl::Status Load(const LeafConfig& config, const Dataset::Context& context);
  absl::Status NumberCharacters(const LeafConfig& config, const Dataset::Context& context);
  absl::Status FindFields(const LeafConfig& config);
  absl::Status Divide(const LeafConfig& config, int64_t pooled);

  LeafExamples all_;
  int64_t width_ = 0;              // numbers or characters in one x
  std::vector<int64_t> token_of_;  // by the number of a character in all_.text
  RowsBySplit rows_;
  std::array<std::vector<int32_t>, 3> labels_;  // by split
  std::array<std::vector<int64_t>, 3> groups_;  // by split
  DataSpec spec_;
  uint64_t fingerprint_ = 0;
};

// As in LEAF, only the character that follows x is a target.
void Leaf::ReadText(Split split, absl::Span<const int64_t> examples, Batch* out) const {
  const auto tokens = ReserveField(out, 0, out->size, {width_}, DType::kI64).as<int64_t>();
  const auto targets = ReserveField(out, 1, out->size, {width_}, DType::kI64).as<int64_t>();
  std::fill(targets.begin(), targets.end(), kNoTarget);
  for (int64_t i = 0; i < out->size; ++i) {
    const uint16_t* text = &all_.text[rows_[static_cast<int>(split)][examples[i]] * (width_ + 1)];
    for (int64_t k = 0; k < width_; ++k) tokens[i * width_ + k] = token_of_[text[k]];
    targets[(i + 1) * width_ - 1] = token_of_[text[width_]];
  }
}

absl::Status Leaf::Load(const LeafConfig& config, const Dataset::Context& context) {
  if (config.path().empty()) {
    return absl::InvalidArgumentError(
        "dataset.config.path is not set; it names a JSON file or a directory, such as "
        "femnist/data");
  }
  ASSIGN_OR_RETURN(std::string train, FindLeafPath(config.path()));
  std::string test;
  if (std::error_code ignored; std::filesystem::is_directory(train + "/train", ignored)) {
    if (std::filesystem::is_directory(train + "/test", ignored)) test = train + "/test";
    for (const char* folder : {"/val", "/valid", "/validation"}) {
      if (!std::filesystem::is_directory(train + folder, ignored)) continue;
      spec_.notes.push_back(absl::StrCat(
          train, folder, " is not read; validation_share of the training files is held out"));
    }
    train += "/train";
  }
  if (!config.test_path().empty()) {
    ASSIGN_OR_RETURN(test, FindLeafPath(config.test_path()));
  }
  RETURN_IF_ERROR(ReadLeafExamples(train, &all_));
  const int64_t pooled = all_.size;
  if (!test.empty()) RETURN_IF_ERROR(ReadLeafExamples(test, &all_));
  if (!all_.miscounted.empty()) {
    spec_.notes.push_back(all_.miscounted + "; the lists x and y are read as they are");
  }
  RETURN_IF_ERROR(is_text() ? NumberCharacters(config, context) : FindFields(config));
  RETURN_IF_ERROR(Divide(config, pooled));

  const Layout no_layout;
  DigestVisitor digest(&no_layout);
  RETURN_IF_ERROR(digest.Visit("x", AsBuffer(absl::MakeSpan(all_.x))));
  RETURN_IF_ERROR(digest.Visit("y", AsBuffer(absl::MakeSpan(all_.y))));
  for (std::vector<int64_t>& groups : groups_) {
    RETURN_IF_ERROR(digest.Visit("groups", AsBuffer(absl::MakeSpan(groups))));
  }
  RETURN_IF_ERROR(digest.Visit("tokens", AsBuffer(absl::MakeSpan(token_of_))));
  std::vector<uint64_t> parts(spec_.fields[0].shape.begin(), spec_.fields[0].shape.end());
  for (std::vector<int64_t>& rows : rows_) {
    RETURN_IF_ERROR(digest.Visit("rows", AsBuffer(absl::MakeSpan(rows))));
    parts.push_back(rows.size());
  }
  parts.push_back(DigestBytes(
      {reinterpret_cast<const char*>(all_.text.data()), all_.text.size() * sizeof(uint16_t)}));
  parts.insert(parts.end(), {static_cast<uint64_t>(spec_.classes), digest.digest()});
  fingerprint_ = CombineDigests(parts);
  return absl::OkStatus();
}

absl::Status Leaf::NumberCharacters(const LeafConfig& config, const Dataset::Context& context) {
  if (!config.shape().empty() || config.regression()) {
    return absl::InvalidArgumentError("x is text, which takes neither shape nor regression");
  }
  std::set<std::string> sorted(context.numbering.tokens.begin(), context.numbering.tokens.end());
  for (const auto& [character, number] : all_.characters) sorted.insert(character);
  token_of_.resize(all_.characters.size());
  for (const std::string& character : sorted) {
    const auto found = all_.characters.find(character);
    if (found != all_.characters.end()) token_of_[found->second] = spec_.vocabulary;
    spec_.numbering.tokens.push_back(character);
    ++spec_.vocabulary;
  }
  width_ = all_.shape[0];
  spec_.fields = {{"tokens", {width_}, DType::kI64}, {"targets", {width_}, DType::kI64}};
  spec_.uneven_targets = true;
  spec_.notes.push_back(absl::StrCat("x is text of ", width_, " characters, and y is the next; ",
                                     spec_.vocabulary, " different ones are the tokens"));
  return absl::OkStatus();
}

absl::Status Leaf::FindFields(const LeafConfig& config) {
  width_ = static_cast<int64_t>(all_.x.size() / all_.y.size());
  std::vector<int64_t> shape = all_.shape;
  if (!config.shape().empty()) {
    shape.assign(config.shape().begin(), config.shape().end());
    double numbers = 1;
    for (const int64_t extent : shape) numbers *= static_cast<double>(extent);
    if (numbers != static_cast<double>(width_)) {
      return absl::InvalidArgumentError(absl::StrCat("shape is [", absl::StrJoin(shape, ", "),
                                                     "], but an example has ", width_, " numbers"));
    }
  }
  spec_.fields = {{"x", shape, DType::kF32}, {"target", {}, DType::kF64}};
  if (config.regression()) return absl::OkStatus();
  const auto fraction =
      std::find_if(all_.y.begin(), all_.y.end(), [](double y) { return y != std::floor(y); });
  if (fraction != all_.y.end()) {
    spec_.notes.push_back(
        absl::StrCat("one y is ", *fraction, ", so all are numbers to predict and no classes"));
    return absl::OkStatus();
  }
  constexpr double kClassLimit = 1 << 24;
  const auto [lowest, highest] = std::minmax_element(all_.y.begin(), all_.y.end());
  if (*lowest < 0 || *highest >= kClassLimit) {
    return absl::InvalidArgumentError(
        absl::StrCat("y goes from ", *lowest, " to ", *highest,
                     ", but classes count from 0, below 2^24; for numbers to predict set "
                     "dataset.config.regression"));
  }
  spec_.classes = static_cast<int64_t>(*highest) + 1;
  spec_.fields[1] = {"label", {}, DType::kI64};
  return absl::OkStatus();
}

// The first `pooled` examples are those of the training files, and the others are for testing.
absl::Status Leaf::Divide(const LeafConfig& config, int64_t pooled) {
  std::vector<std::string> names;
  std::map<std::string, int64_t> numbers;
  std::vector<int64_t> all_users;
  for (const auto& [name, count] : all_.users) {
    const auto [number, is_new] = numbers.emplace(name, numbers.size());
    if (is_new && static_cast<int64_t>(all_users.size()) < pooled) names.push_back(name);
    all_users.insert(all_users.end(), count, number->second);
  }
  const auto users = absl::MakeConstSpan(all_users).first(pooled);
  std::vector<int32_t> classes;
  if (spec_.classes > 0) classes.assign(all_.y.begin(), all_.y.end());
  const int64_t total = all_.size;
  const double test_share = total > pooled ? 0 : config.test_share();
  if (config.validation_share() + test_share >= 1) {
    return absl::InvalidArgumentError("validation_share and test_share leave nothing to train on");
  }
  if (config.hold_out_users()) {
    ASSIGN_OR_RETURN(rows_, SplitBetweenGroups(users, config.validation_share(), test_share,
                                               /*from_end=*/false));
  } else {
    const auto validation =
        static_cast<int64_t>(config.validation_share() * static_cast<double>(pooled));
    const auto test = static_cast<int64_t>(test_share * static_cast<double>(pooled));
    const auto known = absl::MakeConstSpan(classes).subspan(0, pooled);
    rows_ = SplitAtEndsOfGroups(users, validation, test);
    if (EndsOfGroupsAreBiased(rows_, users, known)) {
      rows_ = SplitEvenlyInGroups(users, known, validation, test);
    }
  }
  for (int64_t row = pooled; row < total; ++row) rows_[2].push_back(row);
  for (size_t split = 0; split < rows_.size(); ++split) {
    for (const int64_t row : rows_[split]) {
      if (!classes.empty()) labels_[split].push_back(classes[row]);
      groups_[split].push_back(all_users[row]);
    }
  }
  for (std::string& note : NotesOnGroups("the list of users", users, groups(), names)) {
    spec_.notes.push_back(std::move(note));
  }
  return absl::OkStatus();
}

STARLING_REGISTER_PLUGIN(Dataset, Leaf, LeafConfig,
                         PluginFacts{"leaf",
                                     "federated data in LEAF's JSON format, with their users",
                                     "Caldas et al., LEAF, 2018"});

}  // namespace
}  // namespace starling
