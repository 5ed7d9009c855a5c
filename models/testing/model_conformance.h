// The tests that every model must pass. A plug-in's own test lists its configs, with data to try
// them on:
//
//   std::vector<ModelCase> Cases() {
//     return {{"Default", "mlp", "", LabelledSpec({5}, 3)}};
//   }
//   INSTANTIATE_TEST_SUITE_P(Mlp, ModelConformance, testing::ValuesIn(Cases()), ModelCaseName);
//
// They check what models/model.h promises:
//
//  * the layout covers the arena, and cutting it into buckets moves nothing,
//  * starting values depend on the stream alone,
//  * gradients agree with finite differences, are written and not added, and are final when their
//    bucket is reported,
//  * binding leaves other arenas alone, and evaluation changes nothing,
//  * bits depend on neither thread nor address,
//  * results in mixed precision are near those in full precision, if the model supports it,
//  * its stages compute together, bit by bit, what the whole model computes, if it can be cut.
//
// They are for models that treat every example alike in training and in evaluation, with one
// worker, so without dropout. Two of them leave out models with batch norm.
#ifndef MODELS_TESTING_MODEL_CONFORMANCE_H_
#define MODELS_TESTING_MODEL_CONFORMANCE_H_

#include <cstdint>
#include <memory>
#include <string>

#include "core/buffer.h"
#include "data/dataset.h"
#include "gtest/gtest.h"
#include "models/model.h"

namespace starling {

struct ModelCase {
  std::string name;    // of the test, in letters and digits
  std::string plugin;  // registered name
  std::string config;  // the plug-in's config message in text format
  DataSpec data;
  bool couples_examples = false;  // an example's loss depends on its batch (batch norm)
  int stages = 1;                 // into which the model can be cut at most
  bool starts_as_built = false;   // with the same values for every stream
};

inline std::string ModelCaseName(const testing::TestParamInfo<ModelCase>& info) {
  return info.param.name;
}

class ModelConformance : public testing::TestWithParam<ModelCase> {
 protected:
  ModelConformance();

  // Returns a new instance of the model. CHECK-fails on errors.
  std::unique_ptr<Model> Make(DType type = DType::kF32, int64_t bucket_bytes = 25 << 20) const;

  const Batch batch_;  // four made-up examples
};

}  // namespace starling

#endif  // MODELS_TESTING_MODEL_CONFORMANCE_H_
