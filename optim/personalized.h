// Personalization: some parameters stay with their worker, as a local head does in FedPer
// (Arivazhagan et al., 2019) and batch norm in FedBN (Li et al., ICLR 2021).
#ifndef OPTIM_PERSONALIZED_H_
#define OPTIM_PERSONALIZED_H_

#include <memory>
#include <string>
#include <vector>

#include "optim/algorithm.h"
#include "optim/optimizer.h"

namespace starling {

// Returns `algorithm` for the tensors that none of `patterns` matches (param_groups.h). It sees a
// model without the others, so it cannot send them. Those are updated by `local_optimizer`, which
// is not owned. There must be tensors of both kinds.
//
// Shared and local tensors alternate in the model's memory, so each kind works on a packed copy of
// its parameters and gradients.
std::unique_ptr<Algorithm> Personalize(std::unique_ptr<Algorithm> algorithm,
                                       std::vector<std::string> patterns,
                                       Optimizer* local_optimizer);

}  // namespace starling

#endif  // OPTIM_PERSONALIZED_H_
