// The scalars of Adam and its relatives (Kingma and Ba, "Adam: a method for stochastic
// optimization", ICLR 2015; decoupled decay: Loshchilov and Hutter, ICLR 2019). The arithmetic on
// elements is in adam_rule-inl.h:
//
//   x <- shrink x                        shrink = 1 - lr lambda (decoupled decay) or 1
//   g <- g + l2 x                        l2 = lambda (decay as part of the loss) or 0
//   m' = beta1 m + (1 - beta1) g
//   v' = beta2 v + (1 - beta2) g g
//   x <- x - lr / (1 - beta1^k) * m' / (sqrt(v') / sqrt(1 - beta2^k) + eps)
//
// k counts how often m and v have been updated: once a step in Adam, once a window in AccumAdam.
// The order of operations is that of PyTorch's Adam, so results agree with it up to rounding.
#ifndef OPTIM_OPTIMIZERS_ADAM_RULE_H_
#define OPTIM_OPTIMIZERS_ADAM_RULE_H_

#include <cstdint>
#include <vector>

namespace starling {

struct AdamConstants {
  double beta1, beta2, eps;
  bool decoupled;  // whether weight decay shrinks x itself instead of adding to the gradient
};

// The factors that make up for moments that start at zero.
struct AdamCorrection {
  double first = 1;        // 1 / (1 - beta1^k)
  double root_second = 1;  // 1 / sqrt(1 - beta2^k)
};

// The numbers that a pass over memory needs.
struct AdamStep {
  double beta1, beta2, eps;
  double shrink, l2;
  double step_size;    // lr / (1 - beta1^k)
  double root_second;  // 1 / sqrt(1 - beta2^k)
};

// Returns the correction after k >= 1 updates of the moments. Powers are computed by multiplication
// alone, so that every C library gives the same bits.
AdamCorrection CorrectionAt(const AdamConstants& constants, int64_t k);

AdamStep MakeAdamStep(const AdamConstants& constants, const AdamCorrection& correction, double lr,
                      double weight_decay);

inline std::vector<double> NumbersOf(const AdamStep& step) {
  return {step.beta1, step.beta2, step.eps, step.shrink, step.l2, step.step_size, step.root_second};
}

// Undoes NumbersOf.
inline AdamStep AdamStepOf(const double* n) { return {n[0], n[1], n[2], n[3], n[4], n[5], n[6]}; }

// Returns the constants of a resolved config that has these fields.
template <typename Config>
AdamConstants AdamConstantsOf(const Config& config, bool decoupled) {
  return {config.beta1(), config.beta2(), config.eps(), decoupled};
}

}  // namespace starling

#endif  // OPTIM_OPTIMIZERS_ADAM_RULE_H_
