#include "experiments/record/checkpoints/average_of_files.h"

#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "core/buffer.h"
#include "core/ops/ops.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr char kParameters[] = "parameters/", kModel[] = "model/";

absl::string_view PrefixIn(const SafetensorsFile& file) {
  return file.metadata().count(kEstimateWeight) > 0 ? kEstimate : "";
}

struct Term {
  const SafetensorsFile* file;
  Buffer values;
  double weight;
};

absl::StatusOr<std::vector<Term>> TermsOf(const WorkerFiles& files, const std::string& name,
                                          const ShapedBuffer& like) {
  std::vector<Term> terms;
  for (const auto& file : files) {
    const TensorMap& tensors = file->tensors();
    double weight = 1;
    auto found = tensors.find(absl::StrCat(PrefixIn(*file), kParameters, name));
    if (found == tensors.end()) {
      found = tensors.find(absl::StrCat(PrefixIn(*file), kModel, name));
      if (found == tensors.end()) continue;  // It is in another stage.
    } else if (!PrefixIn(*file).empty() &&
               !absl::SimpleAtod(file->metadata().at(kEstimateWeight), &weight)) {
      return absl::DataLossError("the weight in a worker's file is no number");
    }
    // Serialized state differs in length between workers, and only one worker's is taken.
    const bool are_bytes =
        like.values.type == DType::kByte && found->second.values.type == DType::kByte;
    if (are_bytes && found->second.shape != like.shape) continue;
    if (found->second.shape != like.shape || found->second.values.type != like.values.type) {
      return absl::DataLossError(
          absl::StrCat("the workers' files differ in the shape or type of \"", name, "\""));
    }
    terms.push_back({file.get(), found->second.values, weight});
  }
  if (terms.empty()) return absl::DataLossError(absl::StrCat("no worker has \"", name, "\""));
  return terms;
}

}  // namespace

TensorMap TermsIn(const SafetensorsFile& file) {
  TensorMap terms;
  for (const auto& [stored, tensor] : file.tensors()) {
    absl::string_view name = stored;
    if (absl::ConsumePrefix(&name, PrefixIn(file)) &&
        (absl::ConsumePrefix(&name, kParameters) || absl::ConsumePrefix(&name, kModel))) {
      terms[std::string(name)] = tensor;
    }
  }
  return terms;
}

absl::Status AverageOfFiles(const WorkerFiles& files, const TensorMap& average) {
  constexpr int64_t kPiece = 1 << 18;
  const Arena sums(kPiece, DType::kF64);
  for (const auto& [name, tensor] : average) {
    const Buffer out = tensor.values;
    ASSIGN_OR_RETURN(const std::vector<Term> terms, TermsOf(files, name, tensor));
    if (out.type != DType::kF64 && !IsNarrower(out.type, DType::kF64)) {
      ops::Copy(terms[0].values, out);
      continue;
    }
    for (int64_t begin = 0; begin < out.count; begin += kPiece) {
      const int64_t count = std::min(kPiece, out.count - begin);
      const Buffer sum = sums.buffer().Slice(0, count);
      ops::Zero(sum);
      double weights = 0;
      for (const Term& term : terms) {
        ops::WeightedSum({{1, sum}, {1, term.values.Slice(begin, count)}}, sum);
        weights += term.weight;
        term.file->ReleasePages();
      }
      ops::Scale(1 / weights, sum);
      ops::Convert(sum, out.Slice(begin, count));
    }
  }
  return absl::OkStatus();
}

}  // namespace starling
