// Reads sparse examples in the format of LIBSVM and SVMlight. README.md says what a line holds.
//
// The examples stay sparse in memory, and Read makes dense batches of them.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "core/files/plain_text.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "data/data_directory.h"
#include "data/dataset.h"
#include "data/datasets/libsvm/libsvm.pb.h"
#include "data/formats/growing_array.h"
#include "data/formats/gzip_reader.h"

namespace starling {
namespace {

// The widest file of LIBSVM's collection, kdd2012, has 55 million features.
constexpr int64_t kMostFeatures = int64_t{1} << 28;

// Examples one after the other. Those of example i are the numbers from begins[i] to begins[i + 1].
struct Examples {
  std::vector<double> targets;
  std::vector<int64_t> begins = {0};
  GrowingArray<int32_t> features;
  GrowingArray<double> values;
  std::string first_fraction;  // says where the first label is no whole number; empty if all are
};

absl::StatusOr<std::string> Find(const std::string& path) {
  const std::vector<std::string> places = PlacesOf(path);
  for (const std::string& place : places) {
    std::error_code ignored;
    if (std::filesystem::exists(place, ignored)) return place;
  }
  return absl::NotFoundError(absl::StrCat("there is no ", absl::StrJoin(places, " and no "),
                                          "; https://www.csie.ntu.edu.tw/~cjlin/libsvmtools/"
                                          "datasets has such files"));
}

// Adds the example in `line` to `to`. The error says what is wrong with it.
absl::Status ReadLine(absl::string_view line, Examples* to) {
  int64_t last = -1;
  bool has_target = false;
  for (const absl::string_view word :
       absl::StrSplit(line, absl::ByAnyChar(" \t\r"), absl::SkipEmpty())) {
    double value = 0;
    if (!has_target) {
      if (!absl::SimpleAtod(word, &value) || !std::isfinite(value)) {
        return absl::InvalidArgumentError(
            absl::StrCat("the label is \"", word,
                         "\"; it must be one number, the class or the value to predict"));
      }
      to->targets.push_back(value);
      has_target = true;
      continue;
    }
    if (absl::StartsWith(word, "qid:")) continue;
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(word, absl::MaxSplits(':', 1));
    int64_t feature = 0;
    if (!absl::SimpleAtoi(parts.first, &feature) || feature < 0 ||
        !absl::SimpleAtod(parts.second, &value) || !std::isfinite(value)) {
      return absl::InvalidArgumentError(
          absl::StrCat("there is \"", word, "\"; behind the label stand features, as in 7:0.5"));
    }
    if (feature > kMostFeatures) {
      return absl::InvalidArgumentError(absl::StrCat(
          "there is feature ", feature, ", and the limit is ", kMostFeatures,
          ", because batches and models are dense; number the features that occur from 1"));
    }
    if (feature <= last) {
      return absl::InvalidArgumentError(absl::StrCat("feature ", feature, " follows feature ", last,
                                                     "; their numbers must rise"));
    }
    last = feature;
    to->features.push_back(static_cast<int32_t>(feature));
    to->values.push_back(value);
  }
  to->begins.push_back(static_cast<int64_t>(to->features.size()));
  return absl::OkStatus();
}

// Adds the examples in `lines`, and counts the lines in `number`.
absl::Status ReadLines(const std::string& file, absl::string_view lines, int64_t* number,
                       Examples* to) {
  if (*number == 0) {
    if (IsUtf16(lines)) {
      return absl::InvalidArgumentError(absl::StrCat(file, " is in UTF-16; save it as UTF-8"));
    }
    lines = WithoutByteOrderMark(lines);
  }
  const std::string text = WithLineFeeds(std::string(lines));
  for (absl::string_view line : absl::StrSplit(absl::StripSuffix(text, "\n"), '\n')) {
    ++*number;
    line = line.substr(0, line.find('#'));
    if (line.find_first_not_of(" \t\r") == absl::string_view::npos) continue;
    if (const absl::Status status = ReadLine(line, to); !status.ok()) {
      return WithContext(status, absl::StrCat(file, ":", *number));
    }
    if (const double target = to->targets.back();
        to->first_fraction.empty() && target != std::floor(target)) {
      line = absl::StripLeadingAsciiWhitespace(line);
      to->first_fraction = absl::StrCat(file, ":", *number, " has the label ",
                                        line.substr(0, line.find_first_of(" \t")));
    }
  }
  return absl::OkStatus();
}

absl::Status ReadExamples(const std::string& path, Examples* to) {
  ASSIGN_OR_RETURN(const std::string file, Find(path));
  const size_t before = to->targets.size();
  int64_t number = 0;
  RETURN_IF_ERROR(ReadUnpackedLines(
      file, [&](absl::string_view lines) { return ReadLines(file, lines, &number, to); }));
  if (to->targets.size() > before) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(file, " has no examples"));
}

// Returns whether example i is one of those that share `fraction` of all, evenly spread.
bool IsTaken(int64_t i, double fraction) {
  return std::floor(static_cast<double>(i + 1) * fraction) >
         std::floor(static_cast<double>(i) * fraction);
}

class Libsvm final : public Dataset {
 public:
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const LibsvmConfig& config,
                                                         const Dataset::Context& context) {
    auto data = std::make_unique<Libsvm>();
    RETURN_IF_ERROR(WithContext(data->Load(config, context), "dataset \"libsvm\""));
    return data;
  }

  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override { return static_cast<int64_t>(Of(split).rows.size()); }
  uint64_t fingerprint() const override { return fingerprint_; }
  absl::Span<const int32_t> labels(Split split) const override { return Of(split).labels; }

  absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t,
                    Batch* out) const override {
    RETURN_IF_ERROR(CheckExamples(*this, split, examples));
    const auto count = static_cast<int64_t>(examples.size());
    out->size = count;
    out->fields.resize(spec_.fields.size());
    const auto values =
        ReserveField(out, 0, count, spec_.fields[0].shape, DType::kF64).as<double>();
    const Buffer targets = ReserveField(out, 1, count, {}, spec_.fields[1].type);
    std::fill(values.begin(), values.end(), 0.0);
    for (int64_t i = 0; i < count; ++i) {
      const int64_t row = Of(split).rows[examples[i]];
      double* const example = &values[i * spec_.fields[0].shape[0]];
      for (int64_t k = all_.begins[row]; k < all_.begins[row + 1]; ++k) {
        example[all_.features[k]] = all_.values[k];
      }
      if (is_regression_) {
        targets.as<double>()[i] = all_.targets[row];
      } else {
        targets.as<int64_t>()[i] = Of(split).labels[examples[i]];
      }
    }
    return absl::OkStatus();
  }

 private:
  struct Part {
    std::vector<int64_t> rows;    // in all_
    std::vector<int32_t> labels;  // empty in a regression
  };
  const Part& Of(Split split) const { return parts_[static_cast<int>(split)]; }

  absl::Status Load(const LibsvmConfig& config, const Context& context);
  absl::Status ChooseTask(const LibsvmConfig& config);
  absl::Status Divide(const LibsvmConfig& config, int64_t from_path);
  absl::Status NumberClasses(const LibsvmConfig& config, const Context& context);

  Examples all_;
  Part parts_[3];  // by split
  bool is_regression_ = false;
  DataSpec spec_;
  uint64_t fingerprint_ = 0;
};

absl::Status Libsvm::Load(const LibsvmConfig& config, const Context& context) {
  if (config.path().empty()) {
    return absl::InvalidArgumentError(
        "dataset.config.path is not set; it names a file, such as a9a");
  }
  RETURN_IF_ERROR(ReadExamples(config.path(), &all_));
  const auto from_path = static_cast<int64_t>(all_.targets.size());
  if (!config.test_path().empty()) RETURN_IF_ERROR(ReadExamples(config.test_path(), &all_));
  if (all_.features.empty()) return absl::InvalidArgumentError("no example has a feature");

  // LIBSVM counts features from 1. Some programs count from 0, which shows where one has number 0.
  const auto [first, last] = std::minmax_element(all_.features.begin(), all_.features.end());
  const Numbering& common = context.numbering;
  const int32_t base = *first == 0 || (common.end_feature > 0 && common.first_feature == 0) ? 0 : 1;
  const int64_t width = std::max<int64_t>(*last + 1, common.end_feature) - base;
  spec_.numbering.first_feature = base;
  spec_.numbering.end_feature = base + width;
  for (int32_t& feature : all_.features) feature -= base;
  RETURN_IF_ERROR(ChooseTask(config));
  RETURN_IF_ERROR(Divide(config, from_path));
  spec_.fields = {{"features", {width}, DType::kF64}, {"target", {}, DType::kF64}};
  if (!is_regression_) {
    RETURN_IF_ERROR(NumberClasses(config, context));
    spec_.fields[1] = {"label", {}, DType::kI64};
  }

  const Layout no_layout;
  DigestVisitor digest(&no_layout);
  RETURN_IF_ERROR(digest.Visit("values", AsBuffer(absl::MakeSpan(all_.values))));
  RETURN_IF_ERROR(digest.Visit("features", AsBuffer(absl::MakeSpan(all_.features))));
  RETURN_IF_ERROR(digest.Visit("begins", AsBuffer(absl::MakeSpan(all_.begins))));
  for (Part& part : parts_) {
    RETURN_IF_ERROR(digest.Visit("rows", AsBuffer(absl::MakeSpan(part.rows))));
    RETURN_IF_ERROR(digest.Visit("labels", AsBuffer(absl::MakeSpan(part.labels))));
  }
  if (is_regression_) {
    RETURN_IF_ERROR(digest.Visit("targets", AsBuffer(absl::MakeSpan(all_.targets))));
  }
  fingerprint_ = CombineDigests({digest.digest(), static_cast<uint64_t>(width)});
  return absl::OkStatus();
}

absl::Status Libsvm::ChooseTask(const LibsvmConfig& config) {
  is_regression_ = config.targets() == LibsvmConfig::NUMBERS;
  if (is_regression_ || all_.first_fraction.empty()) return absl::OkStatus();
  if (config.targets() == LibsvmConfig::CLASSES) {
    return absl::InvalidArgumentError(absl::StrCat(
        all_.first_fraction,
        ", but classes are whole numbers; for regression set dataset.config.targets to "
        "NUMBERS"));
  }
  is_regression_ = true;
  spec_.notes.push_back(absl::StrCat(
      all_.first_fraction,
      ", so the labels are numbers to predict and no classes (dataset.config.targets)"));
  return absl::OkStatus();
}

absl::Status Libsvm::NumberClasses(const LibsvmConfig& config, const Context& context) {
  std::map<double, int32_t> classes;  // by label
  for (const double target : all_.targets) classes[target] = 0;
  for (const std::string& name : context.numbering.classes) {
    if (double target = 0; absl::SimpleAtod(name, &target)) classes[target] = 0;
  }
  spec_.numbering.classes_are_numbers = true;
  for (auto& [target, number] : classes) {
    number = static_cast<int32_t>(spec_.classes++);
    spec_.numbering.classes.push_back(absl::StrFormat("%.0f", target == 0 ? 0.0 : target));
  }
  if (classes.size() < 2 && !context.is_part) {
    return absl::InvalidArgumentError(absl::StrCat("all examples have the label ", all_.targets[0],
                                                   "; there must be two classes"));
  }
  for (Part& part : parts_) {
    for (const int64_t row : part.rows) part.labels.push_back(classes[all_.targets[row]]);
  }
  const auto keeps_value = [](const auto& entry) { return entry.first == entry.second; };
  if (std::all_of(classes.begin(), classes.end(), keeps_value)) return absl::OkStatus();
  std::vector<std::string> labels = spec_.numbering.classes;
  if (labels.size() > 10) {
    labels.erase(labels.begin() + 4, labels.end() - 1);
    labels[3] = "...";
  }
  spec_.notes.push_back(absl::StrCat(
      "the labels ", absl::StrJoin(labels, ", "), " become the classes 0 to ", spec_.classes - 1,
      config.targets() == LibsvmConfig::AUTO
          ? "; if they are numbers to predict, set dataset.config.targets to NUMBERS"
          : ""));
  return absl::OkStatus();
}

// Gives every example its split. The first `from_path` of them are those of config.path.
absl::Status Libsvm::Divide(const LibsvmConfig& config, int64_t from_path) {
  int64_t learned = 0;  // examples that are not for testing
  for (int64_t row = 0; row < static_cast<int64_t>(all_.targets.size()); ++row) {
    Split split = Split::kTrain;
    if (row >= from_path || (config.test_path().empty() && IsTaken(row, config.test_fraction()))) {
      split = Split::kTest;
    } else if (IsTaken(learned++, config.validation_fraction())) {
      split = Split::kValidation;
    }
    parts_[static_cast<int>(split)].rows.push_back(row);
  }
  if (size(Split::kTrain) > 0) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "validation_fraction ", config.validation_fraction(), " and test_fraction ",
      config.test_fraction(), " leave nothing of ", from_path, " examples to train on"));
}

STARLING_REGISTER_PLUGIN(Dataset, Libsvm, LibsvmConfig,
                         PluginFacts{"libsvm",
                                     "sparse examples in LIBSVM's format, such as a9a, rcv1 and "
                                     "mushrooms",
                                     /*source=*/"",
                                     /*aliases=*/{"svmlight"},
                                     /*limits=*/""});

}  // namespace
}  // namespace starling
