#include "data/cifar_images.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/random/random.h"
#include "core/state.h"
#include "core/status.h"
#include "data/data_directory.h"

namespace starling {
namespace {

constexpr int64_t kColours = 3, kSide = 32, kCropPadding = 4, kPixels = kColours * kSide * kSide;

// Returns the directory with the files, which may be the archive's folder in the one named.
absl::StatusOr<std::string> FindCifarFiles(const CifarEdition& edition, const std::string& dir) {
  ASSIGN_OR_RETURN(
      const std::string directory,
      FindDataDirectory(edition.name, dir, {edition.folders, /*elsewhere=*/"", edition.download}));
  const auto has = [&](const std::string& name) {
    std::error_code ignored;
    return std::filesystem::exists(absl::StrCat(directory, "/", name), ignored);
  };
  const std::string& first = edition.train_files[0];
  if (has(first + ".bin")) return directory;
  if (has(edition.folders.back())) return absl::StrCat(directory, "/", edition.folders.back());
  if (!has(first) && !has(edition.python_folder)) return directory;
  return absl::NotFoundError(absl::StrCat("dataset \"", edition.name, "\": ", directory,
                                          " holds the version for Python, which is not read; ",
                                          edition.download));
}

// Appends the images of a file, and label number `chosen` of each.
absl::Status ReadRecords(const std::string& path, const std::vector<int>& classes, size_t chosen,
                         std::vector<uint8_t>* pixels, std::vector<int32_t>* labels) {
  ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path));
  const size_t record = classes.size() + kPixels;
  if (bytes.empty() || bytes.size() % record != 0) {
    return absl::DataLossError(absl::StrCat(path, " holds ", bytes.size(),
                                            " bytes; it must hold records of ", record,
                                            " bytes, at least one"));
  }
  pixels->reserve(pixels->size() + bytes.size());
  for (size_t number = 0; number < bytes.size() / record; ++number) {
    const auto* const begin = reinterpret_cast<const uint8_t*>(bytes.data()) + number * record;
    for (size_t i = 0; i < classes.size(); ++i) {
      if (begin[i] < classes[i]) continue;
      const char* const kind = classes.size() == 1 ? "" : i == 0 ? "coarse " : "fine ";
      return absl::DataLossError(absl::StrCat(path, ": ", kind, "label ", number, " is ",
                                              static_cast<int>(begin[i]), "; ", kind,
                                              "labels are 0 to ", classes[i] - 1));
    }
    labels->push_back(begin[chosen]);
    pixels->insert(pixels->end(), begin + classes.size(), begin + record);
  }
  return absl::OkStatus();
}

class CifarImages final : public Dataset {
 public:
  CifarImages(const CifarEdition& edition, const CifarOptions& options)
      : normalize_(options.normalize), augment_(options.augment) {
    spec_.fields = {{"image", {kColours, kSide, kSide}, DType::kF32}, {"label", {}, DType::kI64}};
    spec_.classes = edition.classes[options.label];
    for (int64_t colour = 0; colour < kColours; ++colour) {
      for (int pixel = 0; pixel < 256; ++pixel) {
        const double value = pixel / 255.0;
        values_[colour][pixel] = static_cast<float>(
            normalize_ ? (value - edition.mean[colour]) / edition.deviation[colour] : value);
      }
    }
  }

  absl::Status Load(const CifarEdition& edition, const CifarOptions& options) {
    ASSIGN_OR_RETURN(const std::string directory, FindCifarFiles(edition, options.dir));
    for (const std::string& file : edition.train_files) {
      RETURN_IF_ERROR(ReadRecords(absl::StrCat(directory, "/", file, ".bin"), edition.classes,
                                  options.label, &train_pixels_, &train_labels_));
    }
    RETURN_IF_ERROR(ReadRecords(absl::StrCat(directory, "/", edition.test_file, ".bin"),
                                edition.classes, options.label, &test_pixels_, &test_labels_));
    const auto images = static_cast<int64_t>(train_labels_.size());
    if (options.validation_examples >= images) {
      return absl::InvalidArgumentError(absl::StrCat(
          "dataset \"", edition.name, "\": validation_examples is ", options.validation_examples,
          "; it must be less than the ", images, " training images in ", directory));
    }
    train_size_ = images - options.validation_examples;
    ComputeFingerprint();
    return absl::OkStatus();
  }

  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override { return static_cast<int64_t>(labels(split).size()); }

  uint64_t fingerprint() const override { return fingerprint_; }

  absl::Span<const int32_t> labels(Split split) const override {
    if (split == Split::kTest) return test_labels_;
    const auto both = absl::MakeConstSpan(train_labels_);
    return split == Split::kTrain ? both.first(train_size_) : both.subspan(train_size_);
  }

  absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                    Batch* out) const override {
    RETURN_IF_ERROR(CheckExamples(*this, split, examples));
    const auto count = static_cast<int64_t>(examples.size());
    out->size = count;
    out->fields.resize(spec_.fields.size());
    const auto images = ReserveField(out, 0, count, spec_.fields[0].shape, DType::kF32).as<float>();
    const auto batch_labels = ReserveField(out, 1, count, {}, DType::kI64).as<int64_t>();
    const auto split_labels = labels(split);
    const uint8_t* first = split == Split::kTest ? test_pixels_.data() : train_pixels_.data();
    if (split == Split::kValidation) first += train_size_ * kPixels;
    for (int64_t i = 0; i < count; ++i) {
      View view;
      if (split == Split::kTrain && augment_) {
        Random random(StreamKey(stream, Purpose::kAugmentation, /*worker=*/0, examples[i]));
        view.down = random.Below(2 * kCropPadding + 1) - kCropPadding;
        view.right = random.Below(2 * kCropPadding + 1) - kCropPadding;
        view.mirrored = random.Below(2) == 1;
      }
      Write(first + examples[i] * kPixels, view, images.data() + i * kPixels);
      batch_labels[i] = split_labels[examples[i]];
    }
    return absl::OkStatus();
  }

 private:
  // The part of the padded image that is read: it begins so many pixels further down and to the
  // right.
  struct View {
    int64_t down = 0, right = 0;
    bool mirrored = false;
  };

  void Write(const uint8_t* pixels, const View& view, float* to) const {
    for (int64_t colour = 0; colour < kColours; ++colour) {
      const float* values = values_[colour];
      for (int64_t row = 0; row < kSide; ++row) {
        const int64_t y = row + view.down;
        for (int64_t column = 0; column < kSide; ++column) {
          const int64_t x = (view.mirrored ? kSide - 1 - column : column) + view.right;
          const bool inside = y >= 0 && y < kSide && x >= 0 && x < kSide;
          *to++ = values[inside ? pixels[(colour * kSide + y) * kSide + x] : 0];
        }
      }
    }
  }

  void ComputeFingerprint() {
    const Layout no_layout;
    DigestVisitor digest(&no_layout);
    CHECK_OK(digest.Visit("train pixels", AsBuffer(absl::MakeSpan(train_pixels_))));
    CHECK_OK(digest.Visit("train labels", AsBuffer(absl::MakeSpan(train_labels_))));
    CHECK_OK(digest.Visit("test pixels", AsBuffer(absl::MakeSpan(test_pixels_))));
    CHECK_OK(digest.Visit("test labels", AsBuffer(absl::MakeSpan(test_labels_))));
    fingerprint_ = CombineDigests({digest.digest(), static_cast<uint64_t>(train_size_),
                                   normalize_ ? 1u : 0u, augment_ ? 1u : 0u});
  }

  const bool normalize_, augment_;
  std::vector<uint8_t> train_pixels_, test_pixels_;  // validation is the end of the training files
  std::vector<int32_t> train_labels_, test_labels_;
  int64_t train_size_ = 0;
  uint64_t fingerprint_ = 0;
  DataSpec spec_;
  float values_[kColours][256];
};

}  // namespace

absl::StatusOr<std::unique_ptr<Dataset>> ReadCifar(const CifarEdition& edition,
                                                   const CifarOptions& options) {
  auto data = std::make_unique<CifarImages>(edition, options);
  RETURN_IF_ERROR(data->Load(edition, options));
  return data;
}

}  // namespace starling
