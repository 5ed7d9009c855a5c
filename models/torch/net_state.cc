#include "models/torch/net_state.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <mutex>
#include <stdexcept>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "models/torch/tensors.h"

namespace starling {
namespace {

bool IsNarrow(torch::ScalarType type) {
  return type == torch::kFloat16 || type == torch::kBFloat16;
}

// Shows complex numbers as pairs of reals, and other types that DType lacks as their bytes.
absl::Status VisitAsItLies(const std::string& name, torch::Tensor tensor, Place place,
                           StateVisitor* visitor) {
  if (tensor.is_complex()) tensor = torch::view_as_real(tensor);
  std::vector<int64_t> shape = tensor.sizes().vec();
  const std::optional<DType> type = DTypeFor(tensor.scalar_type());
  const int64_t parts = type ? 1 : tensor.element_size();
  if (parts > 1) shape.push_back(parts);
  return visitor->VisitTensor(
      name, shape, {tensor.data_ptr(), tensor.numel() * parts, type.value_or(DType::kByte), place});
}

absl::string_view BytesOf(const torch::Tensor& tensor) {
  return {static_cast<const char*>(tensor.data_ptr()), tensor.nbytes()};
}

uint64_t MarkOf(const torch::Tensor& tensor) {
  constexpr size_t kSample = 64;  // bytes
  uint64_t parts[5] = {reinterpret_cast<uintptr_t>(tensor.data_ptr()),
                       static_cast<uint64_t>(tensor._version())};
  if (tensor.is_cpu() && tensor.is_contiguous()) {
    const absl::string_view bytes = BytesOf(tensor);
    const size_t last = bytes.size() - std::min(bytes.size(), kSample);
    for (size_t i = 0; i < 3; ++i) parts[2 + i] = DigestBytes(bytes.substr(last * i / 2, kSample));
  }
  return CombineDigests(parts);
}

}  // namespace

std::string ExportedType(torch::ScalarType type) {
  const std::pair<absl::string_view, const char*> names[] = {
      {"Half", "F16"},          {"BFloat16", "BF16"},       {"Bool", "BOOL"},
      {"Char", "I8"},           {"Short", "I16"},           {"ComplexFloat", "C64"},
      {"ComplexDouble", "C64"}, {"Float8_e5m2", "F8_E5M2"}, {"Float8_e4m3fn", "F8_E4M3"}};
  for (const auto& [of_torch, name] : names) {
    if (of_torch == c10::toString(type)) return name;
  }
  return "";
}

void NetState::Add(std::string name, const torch::Tensor& tensor, const torch::Tensor& settled) {
  const torch::Tensor& later = settled.defined() ? settled : tensor;
  entries_.push_back({std::move(name), tensor, tensor.sizes().vec(), later.sizes().vec(),
                      later.scalar_type(), torch::Tensor()});
}

void NetState::CheckShapes() const {
  for (const Entry& entry : entries_) {
    const torch::IntArrayRef now = entry.tensor.sizes();
    if (now.equals(entry.shape) || now.equals(entry.first_shape)) continue;
    throw std::invalid_argument(
        absl::StrCat("forward changes the shape of the buffer \"", entry.name, "\" from [",
                     absl::StrJoin(entry.shape, ", "), "] to [", absl::StrJoin(now, ", "),
                     "], so workers could neither average nor resume it; register a cache with "
                     "persistent=False"));
  }
}

std::vector<torch::Tensor> NetState::tensors() const {
  std::vector<torch::Tensor> tensors;
  tensors.reserve(entries_.size());
  for (const Entry& entry : entries_) tensors.push_back(entry.tensor);
  return tensors;
}

absl::Status NetState::Visit(StateVisitor* visitor, Place place) {
  const torch::NoGradGuard no_grad;
  for (Entry& entry : entries_) {
    const torch::Tensor& tensor = entry.tensor;
    const bool is_settled = tensor.sizes().equals(entry.shape) && tensor.dtype() == entry.type;
    if (is_settled && !IsNarrow(entry.type) && tensor.is_contiguous()) {
      if (auto status = VisitAsItLies(entry.name, tensor, place, visitor); !status.ok()) {
        return status;
      }
      continue;
    }
    if (!entry.shown.defined()) {
      entry.shown = torch::empty(entry.shape, IsNarrow(entry.type) ? torch::kFloat32 : entry.type);
    }
    // A tensor that has not got its shape yet gets it only if the visitor loads values.
    constexpr char kUntouched = 0x5a;
    if (is_settled) {
      entry.shown.copy_(tensor);
    } else if (entry.shown.numel() > 0) {
      std::memset(entry.shown.data_ptr(), kUntouched, entry.shown.nbytes());
    }
    if (auto status = VisitAsItLies(entry.name, entry.shown, Place::kHost, visitor); !status.ok()) {
      return status;
    }
    if (is_settled) {
      tensor.copy_(entry.shown);
    } else if (BytesOf(entry.shown).find_first_not_of(kUntouched) != absl::string_view::npos) {
      tensor.set_data(entry.shown.to(tensor.device(), entry.type, false, /*copy=*/true));
    }
  }
  return absl::OkStatus();
}

void FrozenWeights::Add(const std::string& name, const torch::Tensor& tensor,
                        const Model::Context& context) {
  const std::string& init_from = context.init_from;
  if (!tensor.is_contiguous()) tensor.set_data(tensor.contiguous());
  Entry& entry = entries_.emplace_back();
  entry.name = name;
  entry.tensor = tensor;
  if (context.place == Place::kDevice) return;  // each worker has a GPU of its own
  using Key =
      std::tuple<std::string, std::string, std::vector<int64_t>, torch::ScalarType, uint64_t>;
  static auto* const mutex = new std::mutex;
  static auto* const known = new std::map<Key, std::weak_ptr<const torch::Tensor>>;
  const Key key(init_from, name, tensor.sizes().vec(), tensor.scalar_type(),
                DigestBytes(BytesOf(tensor)));
  const std::lock_guard<std::mutex> lock(*mutex);
  std::weak_ptr<const torch::Tensor>& first = (*known)[key];
  entry.shared = first.lock();
  if (entry.shared == nullptr) {
    // init_from must not overwrite a module that the user's file keeps for later runs.
    first = entry.shared = std::make_shared<torch::Tensor>(
        init_from.empty() ? tensor.variable_data() : tensor.detach().clone());
  }
  tensor.set_data(*entry.shared);
}

absl::Status FrozenWeights::Visit(StateVisitor* visitor, Place place) {
  is_marked_ = false;
  for (const Entry& entry : entries_) {
    const absl::Status status = VisitAsItLies(entry.name, entry.tensor, place, visitor);
    if (!status.ok()) return status;
  }
  return absl::OkStatus();
}

int64_t FrozenWeights::elements() const {
  int64_t count = 0;
  for (const Entry& entry : entries_) count += entry.tensor.numel();
  return count;
}

void FrozenWeights::CheckUnchanged() {
  for (Entry& entry : entries_) {
    if (entry.tensor.requires_grad()) {
      throw std::invalid_argument(
          absl::StrCat("forward unfreezes \"", entry.name,
                       "\"; let it require a gradient from the start, and detach it until then"));
    }
    const uint64_t before = std::exchange(entry.mark, MarkOf(entry.tensor));
    if (!is_marked_ || entry.mark == before) continue;
    throw std::invalid_argument(
        absl::StrCat("forward changes \"", entry.name,
                     "\", which counts as frozen because the first pass did not; set "
                     "model.config.share_frozen to false"));
  }
  is_marked_ = true;
}

}  // namespace starling
