#include "models/torch/output_layers.h"

#include <algorithm>
#include <initializer_list>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "torch/csrc/autograd/function.h"
#include "torch/csrc/autograd/variable.h"

namespace starling {
namespace {

using torch::autograd::Node;
using Nodes = std::set<const Node*>;

bool IsNodeOneOf(const Node* node, std::initializer_list<const char*> prefixes) {
  const std::string name = node->name();
  return std::any_of(prefixes.begin(), prefixes.end(),
                     [&](const char* prefix) { return absl::StartsWith(name, prefix); });
}

// Products with a vector are left out, because spectral norm makes weights with them.
bool IsProduct(const Node* node) {
  return IsNodeOneOf(node, {"Addmm", "Mm", "Bmm", "Baddbmm", "Linear", "Trilinear", "Convolution",
                            "Embedding", "CudnnRnn", "MkldnnRnn"});
}

// Visits each node at or below `pending` once. `descend` says whether to go on to its inputs.
template <typename Descend>
Nodes Walk(std::vector<const Node*> pending, const Descend& descend) {
  Nodes seen;
  while (!pending.empty()) {
    const Node* node = pending.back();
    pending.pop_back();
    if (node == nullptr || !seen.insert(node).second || !descend(node)) continue;
    for (const auto& edge : node->next_edges()) pending.push_back(edge.function.get());
  }
  return seen;
}

// Returns the leaves that an operand is computed from, or nothing if it is a layer's result.
std::optional<Nodes> WeightsOf(const Node* operand) {
  Nodes leaves;
  bool is_result = false;
  Walk({operand}, [&](const Node* node) {
    is_result = is_result || IsProduct(node);
    if (node->num_outputs() == 0) leaves.insert(node);
    return !is_result;
  });
  return is_result ? std::nullopt : std::make_optional(std::move(leaves));
}

// Returns the trained weights of a layer, which are none if it is frozen, or nothing if the node is
// no layer. A constant on the left, such as an adjacency matrix, makes no layer.
std::optional<Nodes> LayerAt(const Node* node) {
  if (!IsProduct(node) && !IsNodeOneOf(node, {"Mv", "Addmv"})) return std::nullopt;
  Nodes weights;
  for (const auto& edge : node->next_edges()) {
    for (const Node* leaf : WeightsOf(edge.function.get()).value_or(Nodes())) {
      if (!weights.insert(leaf).second) return Nodes();  // a penalty on W W^T
    }
  }
  if (weights.empty() && node->next_edges().back().is_valid()) return std::nullopt;
  return weights;
}

// Whether at most one axis is longer than 1.
bool IsScale(const torch::Tensor& tensor) {
  const auto sizes = tensor.sizes();
  return std::count_if(sizes.begin(), sizes.end(), [](int64_t size) { return size > 1; }) <= 1;
}

}  // namespace

std::optional<std::vector<bool>> FindOutputLayers(const torch::Tensor& loss,
                                                  const std::vector<torch::Tensor>& parameters) {
  std::vector<std::pair<const Node*, Nodes>> layers;
  bool is_opaque = false;
  const Nodes near_loss = Walk({loss.grad_fn().get()}, [&](const Node* node) {
    is_opaque = is_opaque || absl::StrContains(node->name(), "Checkpoint") ||
                absl::StrContains(node->name(), "DifferentiableGraph");
    std::optional<Nodes> weights = LayerAt(node);
    if (weights) layers.emplace_back(node, *weights);
    return !weights;
  });
  if (is_opaque || layers.empty()) return std::nullopt;

  // A residual connection or a penalty on activations leads to hidden layers as well.
  std::vector<const Node*> inputs;
  for (const auto& [node, weights] : layers) {
    if (weights.empty()) continue;
    for (const auto& edge : node->next_edges()) inputs.push_back(edge.function.get());
  }
  const Nodes hidden = Walk(std::move(inputs), [](const Node*) { return true; });
  Nodes outputs;
  for (const auto& [node, weights] : layers) {
    if (hidden.count(node) == 0) outputs.insert(weights.begin(), weights.end());
  }

  std::vector<bool> is_output;
  is_output.reserve(parameters.size());
  for (const torch::Tensor& parameter : parameters) {
    const auto leaf = torch::autograd::impl::try_get_grad_accumulator(parameter);
    is_output.push_back(outputs.count(leaf.get()) > 0 ||
                        (near_loss.count(leaf.get()) > 0 && IsScale(parameter)));
  }
  return is_output;
}

}  // namespace starling
