// Presents a user's examples as the built-in classifiers take them: one array of floats and a
// label.
#ifndef DATA_FEATURE_VIEW_H_
#define DATA_FEATURE_VIEW_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/status.h"
#include "data/dataset.h"

namespace starling {

// An array of bytes becomes byte / 255, and named columns of single numbers become one vector.
class FeatureView final : public Dataset {
 public:
  // Returns `data` itself if it has neither form.
  static std::shared_ptr<const Dataset> Of(std::shared_ptr<const Dataset> data) {
    const DataSpec& spec = data->spec();
    if (spec.classes < 2 || !(HasBytes(spec) || HasColumns(spec))) return data;
    return std::shared_ptr<const Dataset>(new FeatureView(std::move(data)));
  }

  const DataSpec& spec() const override { return spec_; }
  int64_t size(Split split) const override { return data_->size(split); }
  uint64_t fingerprint() const override { return data_->fingerprint(); }
  absl::Span<const int32_t> labels(Split split) const override { return data_->labels(split); }
  absl::Span<const int64_t> groups() const override { return data_->groups(); }
  absl::Span<const int64_t> groups_in(Split split) const override {
    return data_->groups_in(split);
  }

  absl::Status Read(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                    Batch* out) const override {
    Batch given;
    RETURN_IF_ERROR(data_->Read(split, examples, stream, &given));
    out->size = given.size;
    out->fields.resize(2);
    const bool has_bytes = HasBytes(data_->spec());
    const auto shape = has_bytes ? absl::MakeConstSpan(given.fields[0].shape).subspan(1)
                                 : absl::MakeConstSpan(spec_.fields[0].shape);
    const auto features = ReserveField(out, 0, given.size, shape, DType::kF32).as<float>();
    const size_t columns = given.fields.size() - 1;
    const double divisor = has_bytes ? 255 : 1;
    for (size_t column = 0; column < columns; ++column) {
      const auto write = [&](auto values) {
        for (size_t i = 0; i < values.size(); ++i) {
          features[i * columns + column] =
              static_cast<float>(static_cast<double>(values[i]) / divisor);
        }
      };
      const Buffer field = given.fields[column].buffer();
      if (field.type == DType::kI64) write(field.as<int64_t>());
      if (field.type == DType::kF32) write(field.as<float>());
      if (field.type == DType::kF64) write(field.as<double>());
    }
    const auto classes = given.fields.back().buffer().as<int64_t>();
    std::copy(classes.begin(), classes.end(),
              ReserveField(out, 1, given.size, {}, DType::kI64).as<int64_t>().begin());
    return absl::OkStatus();
  }

 private:
  static bool HasBytes(const DataSpec& spec) {
    return spec.fields.size() == 2 && spec.fields[0].given_type == "uint8";
  }
  static bool HasColumns(const DataSpec& spec) {
    return spec.has_keys && spec.fields.size() > 2 &&
           std::all_of(spec.fields.begin(), spec.fields.end(),
                       [](const FieldSpec& field) { return field.shape.empty(); });
  }

  explicit FeatureView(std::shared_ptr<const Dataset> data)
      : data_(std::move(data)), spec_(data_->spec()) {
    FieldSpec features = {"features", spec_.fields[0].shape, DType::kF32};
    if (HasBytes(spec_)) {
      spec_.notes.push_back(
          absl::StrCat("the model gets the bytes of ", spec_.fields[0].name, " divided by 255"));
    } else {
      std::vector<std::string> names(spec_.fields.size() - 1);
      for (size_t f = 0; f < names.size(); ++f) names[f] = spec_.fields[f].name;
      features.shape = {static_cast<int64_t>(names.size())};
      // An id or the real target among them would spoil the result.
      spec_.notes.push_back(absl::StrCat(
          "the class is the column \"label\" or else the last one, and the features are ",
          absl::StrJoin(names, ", ")));
    }
    spec_.fields = {features, spec_.fields.back()};
  }

  const std::shared_ptr<const Dataset> data_;
  DataSpec spec_;
};

}  // namespace starling

#endif  // DATA_FEATURE_VIEW_H_
