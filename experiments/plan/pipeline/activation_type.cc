#include "experiments/plan/pipeline/activation_type.h"

namespace starling {

DType ActivationType(const Experiment& config, DType parameters) {
  const Pipeline::Precision precision = config.pipeline().precision();
  if (precision == Pipeline::BF16) return DType::kBF16;
  if (precision == Pipeline::F16) return DType::kF16;
  const Mixing::Precision mixed = config.mixing().precision();
  const bool is_narrow =
      config.train().autocast() == Train::BF16 || mixed == Mixing::BF16 || mixed == Mixing::F16;
  return precision == Pipeline::AUTO && is_narrow ? DType::kBF16 : parameters;
}

}  // namespace starling
