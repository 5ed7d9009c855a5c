// The user's Python module as a UserNet. python_net.cc has its passes, python_stack.cc those that
// several workers make as one, and python_stages.cc those of a traced module's stages.
#ifndef MODELS_PYTHON_PYTHON_USER_H_
#define MODELS_PYTHON_PYTHON_USER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/python/interpreter.h"
#include "models/python/python.pb.h"
#include "models/python/python_tensors.h"
#include "models/torch/user_net.h"

namespace starling {

// The class is hidden because pybind11's types are.
class __attribute__((visibility("hidden"))) PythonUser final : public UserNet {
 public:
  // Called inside RunPython.
  PythonUser(const PythonModelConfig& config, const Model::Context& context);

  const std::shared_ptr<PythonTensors>& tensors() const { return tensors_; }
  int layers() const { return static_cast<int>(layers_.size()); }

  TorchOutput Losses(const std::vector<torch::Tensor>& fields, uint64_t stream);
  torch::Tensor Layer(int layer, torch::Tensor x, uint64_t stream);
  void EndTrainingPass();

  bool has_other_call() const override { return layers_.empty(); }
  bool is_traced() const override { return stages_ > 1 && layers_.empty(); }
  int64_t Trace(const std::vector<torch::Tensor>& fields) override;
  TorchOutput TracedLayers(Range layers, const std::vector<torch::Tensor>& fields,
                           uint64_t stream) override;
  std::function<void()> Remember() override;
  absl::Status VisitExtraState(StateVisitor* visitor) override;
  std::string WhyNotStacked() const override { return why_not_stacked_; }
  std::vector<TorchOutput> Stacked(Stack* stack) override;

 private:
  // Runs the forward pass of one layer, or of the whole net.
  struct Runner {
    RepeatedPython training, evaluation;
  };

  void MakeNet(const PythonModelConfig& config, const Model::Context& context);
  void Materialize(const Batch& examples);  // the parameters of lazy layers
  pybind11::object BatchOf(const std::vector<torch::Tensor>& fields) const;
  pybind11::object HandedObject(const pybind11::handle& object) const;
  pybind11::object Named(const pybind11::list& fields) const;
  pybind11::object StackedBatch(const Stack& stack) const;
  UserLosses::Result OwnLoss(const pybind11::object& given) const;
  TorchOutput Call(const pybind11::object& given);
  TorchOutput CallLayers(const std::vector<torch::Tensor>& fields, uint64_t stream);
  void Run(int layer, uint64_t stream, const std::function<void()>& body);
  void TakeNotes();
  absl::Status VisitCounters(StateVisitor* visitor);

  const int stages_;
  const bool is_double_, has_keys_, has_tuples_;
  const bool saves_counters_;
  const torch::Device device_;
  const std::string device_name_ = device_.str();
  std::vector<std::string> field_names_;
  KeptPython net_, template_, caller_, calls_;
  KeptPython convert_;    // gives a tensor of a batch the device and the type for the module
  KeptPython of_files_;   // their generators; null if there are none
  KeptPython extra_;      // null if there is no extra state
  KeptPython counters_;   // an attributes.Counters; null if the first pass changes no number
  KeptPython numbers_;    // that its modules have as attributes; null after the first pass
  KeptPython histories_;  // the same for their lists and plain tensors
  std::vector<KeptPython> layers_;  // lists of modules, if the net is a torch.nn.Sequential
  std::vector<Runner> runners_;     // one per layer, or one for the net
  std::shared_ptr<PythonTensors> tensors_;
  std::string why_not_stacked_;
  KeptPython name_;    // equal for workers whose nets and losses are made alike
  KeptPython traced_;  // a stages.Layers, if the net is traced
  int64_t traced_layers_ = 0;
  KeptPython stacked_pass_;  // a stacked.Pass, once it is needed
  RepeatedPython stacked_code_;
  // The tensors of the extra state. A visitor may keep references beyond the next visit.
  std::map<std::string, torch::Tensor> shown_;
};

}  // namespace starling

#endif  // MODELS_PYTHON_PYTHON_USER_H_
