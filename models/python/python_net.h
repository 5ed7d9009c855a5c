// A torch.nn.Module of the user's own. Python computes the forward pass, and LibTorch the backward
// pass, without Python.
#ifndef MODELS_PYTHON_PYTHON_NET_H_
#define MODELS_PYTHON_PYTHON_NET_H_

#include "models/model.h"
#include "models/python/python.pb.h"
#include "models/torch/torch_net.h"

namespace starling {

// Throws exceptions, as the `build` of MakeTorchModel may.
TorchNet MakePythonNet(const PythonModelConfig& config, const Model::Context& context);

}  // namespace starling

#endif  // MODELS_PYTHON_PYTHON_NET_H_
