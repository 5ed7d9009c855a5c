#include "models/starting_weights.h"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/device/host_state.h"
#include "core/files/file_io.h"
#include "core/files/safetensors.h"
#include "core/files/safetensors_parts.h"
#include "core/ops/ops.h"
#include "core/state.h"
#include "core/status.h"
#include "models/exported_types.h"
#include "models/foreign_weights.h"

namespace starling {
namespace {

bool IsFloat(DType type) {
  return type == DType::kF32 || type == DType::kF64 || type == DType::kF16 || type == DType::kBF16;
}

bool AreEqual(const ShapedBuffer& a, const ShapedBuffer& b) {
  return a.shape == b.shape && a.values.type == b.values.type &&
         std::memcmp(a.values.data, b.values.data, a.values.bytes()) == 0;
}

// Returns the first few words, and how many more there are.
std::string FirstOf(const std::vector<std::string>& words, absl::string_view separator) {
  constexpr size_t kMost = 6;
  const size_t shown = std::min(words.size(), kMost);
  return absl::StrCat(
      absl::StrJoin(words.begin(), words.begin() + static_cast<int64_t>(shown), separator),
      shown < words.size() ? absl::StrCat(separator, "and ", words.size() - shown, " more") : "");
}

// Fills all state that it visits with the tensors of a file, and remembers what did not fit.
class Filler final : public StateVisitor {
 public:
  // `other_names` are those of the model (Model::other_names).
  Filler(const TensorMap* tensors, std::map<std::string, std::string> other_names)
      : tensors_(tensors), other_names_(std::move(other_names)) {}

  void FillParameters(const Layout& layout, Buffer x) {
    for (const TensorInfo& tensor : layout.tensors) {
      const Buffer values = x.Slice(tensor.offset, tensor.count);
      if (!Fill(tensor.name, tensor.shape, "parameters/", values)) {
        odd_.push_back(absl::StrCat("it has no \"", tensor.name, "\""));
      }
    }
  }

  absl::Status Visit(absl::string_view name, Buffer state) override {
    return VisitTensor(name, {state.count}, state);
  }
  absl::Status VisitTensor(absl::string_view name, absl::Span<const int64_t> shape,
                           Buffer state) override {
    if (!Fill(std::string(name), shape, "model/", state)) kept_.emplace_back(name);
    return absl::OkStatus();
  }
  absl::Status VisitBytes(absl::string_view name, std::string*) override {
    kept_.emplace_back(name);
    return absl::OkStatus();
  }

  const std::vector<std::string>& odd() const { return odd_; }
  const std::vector<std::string>& kept() const { return kept_; }
  std::vector<std::string> unused() const {
    std::vector<std::string> names;
    for (const auto& [name, tensor] : *tensors_) {
      if (used_.count(name) == 0) names.push_back(name);
    }
    return names;
  }

 private:
  // Returns the tensor that the file has under one of the model's names for it, or null. The file
  // of a worker's whole state has `prefix` in front of the names. If the file has the tensor under
  // several names, all that have the same values count as used.
  const ShapedBuffer* Find(const std::string& name, absl::string_view prefix) {
    std::vector<std::string> names = {name, absl::StrCat(prefix, name)};
    for (const auto& [other, first] : other_names_) {
      if (first == name) names.insert(names.end(), {other, absl::StrCat(prefix, other)});
    }
    const ShapedBuffer* tensor = nullptr;
    for (const std::string& candidate : names) {
      const auto found = tensors_->find(candidate);
      if (found == tensors_->end()) continue;
      if (tensor != nullptr && !AreEqual(*tensor, found->second)) continue;
      used_.insert(candidate);
      tensor = &found->second;
    }
    return tensor;
  }

  // Returns whether the file has the tensor.
  bool Fill(const std::string& name, absl::Span<const int64_t> shape, absl::string_view prefix,
            Buffer state) {
    const ShapedBuffer* found = Find(name, prefix);
    if (found == nullptr) return false;
    const ShapedBuffer& tensor = *found;
    const bool is_number = tensor.values.count == 1 && state.count == 1;
    if (tensor.shape != shape && !is_number) {
      odd_.push_back(absl::StrCat("\"", name, "\" is [", absl::StrJoin(tensor.shape, ", "),
                                  "] there and [", absl::StrJoin(shape, ", "), "] here"));
    } else if (tensor.values.type == state.type) {
      ops::Copy(tensor.values, state);
    } else if (IsFloat(tensor.values.type) && IsFloat(state.type)) {
      ops::Convert(tensor.values, state);
    } else {
      odd_.push_back(absl::StrCat("\"", name, "\" is ", DTypeName(tensor.values.type),
                                  " there and ", DTypeName(state.type), " here"));
    }
    return true;
  }

  const TensorMap* const tensors_;
  const std::map<std::string, std::string> other_names_;
  std::set<std::string> used_;
  std::vector<std::string> odd_, kept_;
};

}  // namespace

absl::StatusOr<std::vector<std::string>> LoadStartingWeights(const std::string& path, Model* model,
                                                             Buffer x) {
  const auto files = OpenSafetensorsParts(UserPath(path));
  if (!files.ok()) return absl::InvalidArgumentError(files.status().message());
  std::vector<Arena> turned;
  TensorMap tensors;
  for (const auto& file : *files) tensors.insert(file->tensors().begin(), file->tensors().end());
  for (const auto& file : *files) tensors.merge(FromExportedTypes(file->others(), &turned));
  tensors = AsInModel(std::move(tensors), model->layout(), &turned);
  Filler filler(&tensors, model->other_names());
  HostState host(&filler);
  ASSIGN_OR_RETURN(const Buffer parameters, host.OnHost(x));
  filler.FillParameters(model->layout(), parameters);
  RETURN_IF_ERROR(model->VisitState(&host));
  RETURN_IF_ERROR(model->VisitFrozen(&host));
  const std::vector<std::string> unused = filler.unused();
  if (!filler.odd().empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        path, " does not fit the model: ", FirstOf(filler.odd(), ", "),
        unused.empty() ? "" : absl::StrCat(". The model has no ", FirstOf(unused, ", "))));
  }
  RETURN_IF_ERROR(host.PutBack());
  std::vector<std::string> notes;
  if (!unused.empty()) {
    notes.push_back(absl::StrCat("the model does not have these tensors of ", path, ": ",
                                 FirstOf(unused, ", ")));
  }
  if (!filler.kept().empty()) {
    notes.push_back(absl::StrCat(path,
                                 " does not have this state, which starts as in a new model: ",
                                 FirstOf(filler.kept(), ", ")));
  }
  return notes;
}

}  // namespace starling
