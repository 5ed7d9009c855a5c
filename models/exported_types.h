// Converts between the types in which a model shows its tensors and those that state_dict() has
// (ModelTraits::exported_types).
#ifndef MODELS_EXPORTED_TYPES_H_
#define MODELS_EXPORTED_TYPES_H_

#include <map>
#include <string>
#include <vector>

#include "core/buffer.h"
#include "core/files/safetensors.h"

namespace starling {

// Gives the tensors that `types` names these types. Those of a type that DType lacks move to the
// result. `memory` keeps what had to be converted.
std::map<std::string, OtherTensor> ToExportedTypes(const std::map<std::string, std::string>& types,
                                                   TensorMap* tensors, std::vector<Arena>* memory);

// Returns tensors of a file as models show them: complex numbers as pairs of reals, and other types
// as their bytes.
TensorMap FromExportedTypes(const std::map<std::string, OtherTensor>& others,
                            std::vector<Arena>* memory);

}  // namespace starling

#endif  // MODELS_EXPORTED_TYPES_H_
