// The pass that several workers make as one. stacked.py has the part under vmap.
#include <pybind11/stl.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <stdexcept>
#include <vector>

#include "models/python/python_user.h"
#include "models/python/users_file.h"
#include "models/torch/reductions.h"
#include "models/torch/stacked_tensors.h"
#include "models/torch/threads.h"
#include "torch/version.h"

namespace starling {

namespace py = pybind11;

py::object PythonUser::StackedBatch(const Stack& stack) const {
  if (stack.workers[0].batch->object != nullptr) {
    py::list batches;
    for (const Stack::Worker& worker : stack.workers) {
      batches.append(*static_cast<const py::object*>(worker.batch->object.get()));
    }
    return HandedObject(stacked_pass_->attr("batch")(batches));
  }
  py::list fields;
  std::vector<torch::Tensor> of_all;
  for (size_t f = 0; f < field_names_.size(); ++f) {
    of_all.clear();
    for (const Stack::Worker& worker : stack.workers) of_all.push_back(worker.fields[f]);
    fields.append(ToPython(torch::stack(of_all)));
  }
  return Named(fields);
}

std::vector<TorchOutput> PythonUser::Stacked(Stack* stack) {
  const int workers = static_cast<int>(stack->workers.size());
  torch::Tensor logits, labels;
  UserLosses::Result result;
  std::optional<Reductions> reductions;
  // Under vmap. The layers of a torch.nn.Sequential have streams of their own, as in CallLayers.
  const auto compute = [&](const py::object& given, const py::object& begin_layer) {
    const py::object pair = layers_.empty() ? caller_->attr("logits")(given, way.other_call)
                                            : caller_->attr("only_input")(given);
    if (pair.is_none()) {
      reductions.emplace([&] { result = OwnLoss(given); });
      return;
    }
    py::object x = pair[py::int_(0)];
    for (int layer = 0; layer < layers(); ++layer) {
      begin_layer(layer);
      for (const py::handle module : *layers_[layer]) x = module(x);
    }
    logits = FromPython(x, "what forward returns");
    labels = FromPython(pair[py::int_(1)], "the labels");
  };
  const auto list = [](const std::vector<torch::Tensor>& tensors) {
    py::list objects;
    for (const torch::Tensor& tensor : tensors) objects.append(ToPython(tensor));
    return objects;
  };
  const bool draws = std::any_of(runners_.begin(), runners_.end(),
                                 [](const Runner& runner) { return runner.training.draws(); });
  if (draws) stacked_code_.TakeTurns();
  const std::function<void()> pass = [&] {
    ComputeOnThreads(threads);
    if (stacked_pass_ == nullptr) {
      stacked_pass_ = Keep(ImportOfModel("stacked").attr("Pass")(*net_, list(stack->own)));
    }
    std::optional<std::vector<uint64_t>> streams;
    if (draws) streams.emplace();
    for (int w = 0; draws && w < workers; ++w) streams->push_back(stack->workers[w].stream);
    const py::dict replaced = stacked_pass_->attr("run")(
        list(stack->stacked), StackedBatch(*stack), streams,
        of_files_ == nullptr ? py::none() : *of_files_, py::cpp_function(compute));
    for (const auto& [number, buffer] : replaced) {
      stack->stacked[number.cast<size_t>()] = OfAllWorkers(FromPython(buffer, "a buffer"), workers);
    }
  };
  // In torch 1.13 only one thread at a time may be inside vmap.
  const uint64_t stream = stack->workers[0].stream;
  ThrowUnlessOk(TORCH_VERSION_MAJOR < 2 ? stacked_code_.RunAlone(stream, pass)
                                        : stacked_code_.Run(stream, pass));
  if (!draws && stacked_code_.draws()) {
    throw std::invalid_argument("it draws random numbers, but did not in its first pass");
  }
  if (!reductions) return losses.OfStackedLogits(logits, labels, workers);
  return losses.OfStacked(result, *reductions, stack->workers[0].batch->size, workers);
}

}  // namespace starling
