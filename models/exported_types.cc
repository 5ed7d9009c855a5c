#include "models/exported_types.h"

#include <cstdint>
#include <utility>

#include "core/ops/ops.h"

namespace starling {

std::map<std::string, OtherTensor> ToExportedTypes(const std::map<std::string, std::string>& types,
                                                   TensorMap* tensors, std::vector<Arena>* memory) {
  std::map<std::string, OtherTensor> others;
  for (const auto& [name, type] : types) {
    const auto found = tensors->find(name);
    if (found == tensors->end()) continue;
    ShapedBuffer& tensor = found->second;
    const DType parts = type == "BF16"  ? DType::kBF16
                        : type == "F16" ? DType::kF16
                        : type == "C64" ? DType::kF32
                                        : DType::kByte;
    if (tensor.values.type != parts && parts != DType::kByte) {
      const Buffer converted = memory->emplace_back(tensor.values.count, parts).buffer();
      ops::Convert(tensor.values, converted);
      tensor.values = converted;
    }
    if (SizeOf(parts) == 2) continue;
    if ((type == "C64" || type == "I16") && !tensor.shape.empty()) tensor.shape.pop_back();
    others[name] = {
        type,
        std::move(tensor.shape),
        {static_cast<const char*>(tensor.values.data), static_cast<size_t>(tensor.values.bytes())}};
    tensors->erase(found);
  }
  return others;
}

TensorMap FromExportedTypes(const std::map<std::string, OtherTensor>& others,
                            std::vector<Arena>* memory) {
  TensorMap tensors;
  for (const auto& [name, other] : others) {
    const DType type = other.dtype == "C64" ? DType::kF32 : DType::kByte;
    const int64_t count = static_cast<int64_t>(other.elements.size()) / SizeOf(type);
    int64_t elements = 1;
    for (const int64_t extent : other.shape) elements *= extent;
    if (count < elements) continue;  // of less than a byte each
    ShapedBuffer& tensor = tensors[name];
    tensor.shape = other.shape;
    if (count > elements) tensor.shape.push_back(count / elements);
    tensor.values = memory->emplace_back(count, type).buffer();
    other.elements.copy(static_cast<char*>(tensor.values.data), other.elements.size());
  }
  return tensors;
}

}  // namespace starling
