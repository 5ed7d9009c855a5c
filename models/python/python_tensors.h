// Shows the tensors of a Python module as those of a torch::nn::Module.
//
// A tensor of Python's and one of C++ are one object. So when TorchModel gives a parameter other
// memory, Python sees it. All functions but train and KeepBuffers are called inside RunPython.
#ifndef MODELS_PYTHON_PYTHON_TENSORS_H_
#define MODELS_PYTHON_PYTHON_TENSORS_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/python/interpreter.h"
#include "models/torch/shared_tensors.h"
#include "torch/nn/module.h"

namespace starling {

pybind11::object ToPython(const torch::Tensor& tensor);

// Throws std::invalid_argument, which names `what`, if `object` is no tensor.
torch::Tensor FromPython(pybind11::handle object, const std::string& what);

void ThrowUnlessOk(const absl::Status& status);

// Parameters with requires_grad = False are buffers here, because no optimizer changes them.
// The class is hidden because pybind11's types are.
class __attribute__((visibility("hidden"))) PythonTensors final : public torch::nn::Module {
 public:
  // `entries` are those of modules.entries(net).
  PythonTensors(KeptPython net, const pybind11::handle& entries);

  void train(bool on) override;

  const std::map<std::string, std::string>& other_names() const { return shared_.other_names(); }
  std::set<std::string> unexported, frozen, unset;  // as in TorchNet and UserNet

  // A pass may set a buffer anew: self.mean = 0.9 * self.mean + 0.1 * x.mean(). The module gets the
  // tensor back that the model knows, whose old values autograd may still need. After the backward
  // pass KeepBuffers writes the new ones into it.
  void HandOutBuffers() const;
  void TakeBackBuffers(bool passes_overlap);
  void KeepBuffers();
  void ForgetPass();

 private:
  struct Tracked {
    KeptPython owner;  // the module's dictionary `_buffers`
    std::string key, name;
    torch::Tensor tensor;
    torch::Tensor next;     // what the last training pass has set in its place, or undefined
    bool is_cache = false;  // not exported, and grown since: the module looks after it alone
  };

  // Returns the submodule that the dots in `name` lead to, and leaves the last part in `name`.
  torch::nn::Module* OwnerOf(std::string* name);

  const KeptPython net_;
  SharedTensors shared_;
  std::vector<Tracked> tracked_;
  std::map<std::string, torch::nn::Module*> children_by_path_;
};

}  // namespace starling

#endif  // MODELS_PYTHON_PYTHON_TENSORS_H_
