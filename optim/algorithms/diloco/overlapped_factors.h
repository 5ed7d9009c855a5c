// The rules from which overlapped_diloco takes its factors. README.md has their reasons.
#ifndef OPTIM_ALGORITHMS_DILOCO_OVERLAPPED_FACTORS_H_
#define OPTIM_ALGORITHMS_DILOCO_OVERLAPPED_FACTORS_H_

#include <cstdint>

#include "optim/algorithms/diloco/overlapped.pb.h"

namespace starling {

// What the factors of an exchange depend on.
struct OverlapSetting {
  double workers = 1;  // with weights, their sum over the largest
  double interval = 1;
  double steps_in_flight = 1;
  bool inner_is_sgd = false;
  bool weights_are_edited = false;  // between steps
  bool has_16_bit_weights = false;
  bool has_mostly_embeddings = false;
  bool has_stretched_messages = false;
  bool has_unbiased_messages = false;  // compressed, and without error feedback
  int64_t rate_halvings = 0;           // of SGD, after instability (stability_watch.h)
};

// The factors of an exchange, and that on the learning rate until the next one.
struct OverlapFactors {
  double progress_scale = 1;   // c
  double own_share = 1;        // k
  double lr_scale = 1;         // f
  double momentum = 0;         // mu
  double memory_exponent = 1;  // on mixing.memory
};

// The factors on the inner optimizer's update.
struct InnerFactors {
  double lr = 1;
  double decay = 1;  // on decoupled weight decay
};

OverlapFactors FactorsFor(const built_in::OverlappedDilocoConfig& config,
                          const OverlapSetting& setting);

// Takes f from FactorsFor, and the outer momentum on which the workers have agreed.
InnerFactors InnerFactorsFor(const built_in::OverlappedDilocoConfig& config,
                             const OverlapSetting& setting, double lr_scale, double momentum);

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_OVERLAPPED_FACTORS_H_
