#include "models/torch/stacked_pass.h"

#include <algorithm>
#include <cstdint>
#include <stdexcept>

#include "absl/strings/str_cat.h"
#include "models/torch/tensors.h"
#include "models/torch/user_net.h"
#include "torch/csrc/autograd/autograd.h"

namespace starling {
namespace {

// Returns one tensor of every worker as a view of `vectors`, which is [workers, layout.size].
torch::Tensor TensorOfAll(const torch::Tensor& vectors, const TensorInfo& info) {
  std::vector<int64_t> shape = info.shape;
  shape.insert(shape.begin(), vectors.size(0));
  return vectors.narrow(1, info.offset, info.count).view(shape);
}

// Copies the rows of the workers that take part. The others may be using theirs.
void CopyRows(const torch::Tensor& from, const torch::Tensor& to,
              absl::Span<const StackedWorker> workers) {
  for (size_t begin = 0, end; begin < workers.size(); begin = end + 1) {
    for (end = begin; end < workers.size() && workers[end].model != nullptr;) ++end;
    if (end == begin) continue;
    const auto first = static_cast<int64_t>(begin), count = static_cast<int64_t>(end - begin);
    const torch::Tensor rows = to.narrow(0, first, count);
    from.defined() ? rows.copy_(from.narrow(0, first, count)) : rows.zero_();
  }
}

// Returns the mean loss of each worker, and notes what it is the mean of.
torch::Tensor MeanLosses(const std::vector<TorchOutput>& outputs, int64_t examples,
                         absl::Span<StackedWorker> workers) {
  if (outputs[0].losses.dim() == 2) {
    for (StackedWorker& worker : workers) worker.forwarded.targets = outputs[0].losses.size(1);
    return InFullPrecision(outputs[0].losses).mean(1);
  }
  std::vector<torch::Tensor> means;
  for (size_t w = 0; w < workers.size(); ++w) {
    const TorchOutput& output = outputs[w];
    workers[w].forwarded.weight = output.weight;
    workers[w].forwarded.targets = output.weight > 0 ? examples : output.losses.numel();
    means.push_back(InFullPrecision(output.losses).mean());
  }
  return torch::stack(means);
}

}  // namespace

std::string WhyNotStacked(const StageNet& stage, const std::vector<torch::Tensor>& parameters) {
  const UserNet* const user = stage.net().user.get();
  if (user == nullptr) return ModelTraits().why_not_stacked;
  if (std::string why = user->WhyNotStacked(); !why.empty()) return why;
  const PassFindings& findings = stage.findings();
  if (!findings.changed_parameters.empty()) {
    return absl::StrCat("forward changes the parameter \"", findings.changed_parameters[0], "\"");
  }
  if (!findings.reshaped.empty()) {
    return absl::StrCat("forward changes the shape of the buffer \"",
                        findings.reshaped.begin()->first, "\"");
  }
  const bool is_plain = std::all_of(parameters.begin(), parameters.end(), [&](const auto& tensor) {
    return !tensor.is_complex() && tensor.element_size() > 2;
  });
  return is_plain ? "" : "the module trains 16-bit or complex parameters";
}

void ComputeStackedPass(const StageNet& stage, const Layout& layout,
                        const std::vector<torch::Tensor>& parameters,
                        const std::vector<StackedInput>& inputs, absl::Span<StackedWorker> workers,
                        const StackedVectors& vectors) {
  const auto count = static_cast<int64_t>(workers.size());
  UserNet* const user = stage.net().user.get();
  // Those who take no part compute on the batch and the buffers of the first one who does.
  size_t first = 0;
  while (workers[first].model == nullptr) ++first;
  const auto source = [&](size_t w) { return workers[w].model == nullptr ? first : w; };

  UserNet::Stack stack;
  for (size_t w = 0; w < workers.size(); ++w) {
    const StackedWorker& worker = workers[source(w)];
    stack.workers.push_back({worker.batch, inputs[source(w)].fields, worker.stream});
  }
  const torch::Tensor x = View(vectors.x, {count, layout.size});
  stack.own = parameters;
  for (const TensorInfo& info : layout.tensors) {
    stack.stacked.push_back(TensorOfAll(x, info).detach().requires_grad_());
  }
  const std::vector<torch::Tensor> leaves = stack.stacked;
  for (size_t b = 0; b < inputs[first].buffers.size(); ++b) {
    std::vector<torch::Tensor> of_all;
    of_all.reserve(workers.size());
    for (size_t w = 0; w < workers.size(); ++w) of_all.push_back(inputs[source(w)].buffers[b]);
    stack.own.push_back(inputs[first].buffers[b]);
    stack.stacked.push_back(torch::stack(of_all));
  }

  const torch::Tensor losses = stage.Run(/*training=*/true, [&] {
    return MeanLosses(user->Stacked(&stack), workers[first].batch->size, workers);
  });
  const std::vector<torch::Tensor> gradients =
      torch::autograd::grad({losses}, leaves, {torch::ones_like(losses)}, /*retain_graph=*/false,
                            /*create_graph=*/false, /*allow_unused=*/true);

  const torch::NoGradGuard no_grad;
  const torch::Tensor g = View(vectors.g, {count, layout.size});
  for (size_t i = 0; i < gradients.size(); ++i) {
    const torch::Tensor dense = gradients[i].defined() ? gradients[i].to_dense() : gradients[i];
    CopyRows(dense, TensorOfAll(g, layout.tensors[i]), workers);
  }
  CopyRows(losses, View(vectors.losses, {count}), workers);
  for (int64_t w = 0; w < count; ++w) {
    if (workers[w].model == nullptr) continue;
    // Without targets a user's gradient may be 0 / 0.
    if (workers[w].forwarded.targets == 0) g[w].zero_();
    for (size_t b = 0; b < inputs[w].buffers.size(); ++b) {
      const torch::Tensor& own = inputs[w].buffers[b];
      const torch::Tensor values = stack.stacked[leaves.size() + b][w];
      if (values.sizes() != own.sizes()) {
        throw std::invalid_argument("forward changes the shape of a buffer");
      }
      own.copy_(values);
    }
  }
}

}  // namespace starling
