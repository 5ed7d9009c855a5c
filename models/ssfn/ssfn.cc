// SSFN, the self size-estimating feed-forward network with given sizes. Most of its weights are
// random and stay so. Learned are the output matrices O_0, ..., O_L only:
//
//   y_0 = x
//   y_{l+1} = relu([u; -u; z / |z|]),  u = O_l y_l,  z = R_{l+1} y_l
//   prediction O_L y_L, loss |t - O_L y_L|^2, where t is 1 for the label and 0 elsewhere
//
// O_1, ..., O_L start as [I, -I, 0], with which O_l y_l is u again, to the bit. So a network whose
// last layers are not trained yet predicts what its last trained layer does.
//
// With drop_unused_nodes, layer l has only the nodes up to the last nonzero column of O_l, and z is
// divided by |relu(z)|. A node that is never active then has no effect, whether it is there or not.
//
// The layers can be learned one after the other by least squares (Model::Layer), or all together by
// gradients.
#include <cmath>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/memory/fit.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "models/classification.h"
#include "models/model.h"
#include "models/ssfn/ssfn.pb.h"
#include "models/torch/torch_model.h"

namespace starling {
namespace {

class Net final : public torch::nn::Module {
 public:
  Net(const ClassificationSpec& data, const SsfnConfig& config, uint64_t seed)
      : classes_(data.classes), drops_(config.drop_unused_nodes()) {
    int64_t inputs = data.size;
    for (int64_t layer = 0; layer <= config.layers(); ++layer) {
      if (layer > 0) {
        random_.push_back(fixed_->register_buffer(
            absl::StrCat("random", layer), RandomMatrix(config.nodes(), inputs, seed, layer)));
        inputs = 2 * classes_ + config.nodes();
      }
      outputs_.push_back(
          register_parameter(absl::StrCat("output", layer), torch::zeros({classes_, inputs})));
    }
  }

  // Returns y_layer of the examples x, one in each row, without the nodes that are dropped. A layer
  // that is `to_solve` and uses no node yet has all of them.
  torch::Tensor Features(const torch::Tensor& x, int64_t layer, bool to_solve) const {
    torch::Tensor y = x.dim() == 1 ? x.unsqueeze(1) : x.flatten(1);
    for (int64_t l = 0; l < layer; ++l) {
      int64_t nodes = NodesOf(l + 1);
      if (nodes == 0 && to_solve && l + 1 == layer) nodes = random_[l].size(0);
      const torch::Tensor u = Apply(outputs_[l], y);
      torch::Tensor z = Apply(random_[l].narrow(0, 0, nodes), y);
      if (drops_) z = torch::relu(z);
      // An example of zeros has a z of zeros, which stays what it is.
      const torch::Tensor norm = z.norm(2, /*dim=*/1, /*keepdim=*/true).clamp_min(1e-12);
      y = torch::relu(torch::cat({u, -u, z / norm}, 1));
    }
    return y;
  }

  LayerExamples Examples(const std::vector<torch::Tensor>& fields, int64_t layer) const {
    torch::Tensor y = Features(fields[0], layer, /*to_solve=*/true);
    const int64_t dropped = outputs_[layer].size(1) - y.size(1);
    if (dropped > 0) y = torch::constant_pad_nd(y, {0, dropped});
    return {y, Targets(fields[1], y)};
  }

  torch::Tensor Targets(const torch::Tensor& labels, const torch::Tensor& like) const {
    return torch::one_hot(labels, classes_).to(like.scalar_type());
  }

  TorchOutput Losses(const std::vector<torch::Tensor>& fields) const {
    const torch::Tensor& labels = fields[1];
    const torch::Tensor y =
        Features(fields[0], static_cast<int64_t>(random_.size()), /*to_solve=*/false);
    const torch::Tensor prediction = InFullPrecision(Apply(outputs_.back(), y));
    TorchOutput output;
    output.losses = (prediction - Targets(labels, prediction)).square().sum(1);
    if (torch::GradMode::is_enabled()) return output;
    output.correct = prediction.argmax(1).eq(labels);
    output.outputs = prediction;
    output.targets = labels;
    return output;
  }

 private:
  // Multiplies each row of y, which may lack its last nodes, by the matrix.
  static torch::Tensor Apply(const torch::Tensor& matrix, const torch::Tensor& y) {
    return torch::mm(y, (y.size(1) < matrix.size(1) ? matrix.narrow(1, 0, y.size(1)) : matrix).t());
  }

  // Returns the random nodes of a hidden layer. Gradients must reach all of them.
  int64_t NodesOf(int64_t layer) const {
    const int64_t all = random_[layer - 1].size(0);
    if (!drops_ || torch::GradMode::is_enabled()) return all;
    const torch::Tensor used = outputs_[layer].narrow(1, 2 * classes_, all).ne(0).any(0).nonzero();
    return used.numel() == 0 ? 0 : used.max().item<int64_t>() + 1;
  }

  // Returns R_layer, whose elements are uniform in [-1, 1) and the same on all workers.
  static torch::Tensor RandomMatrix(int64_t rows, int64_t columns, uint64_t seed, int64_t layer) {
    torch::Tensor matrix = torch::empty({rows, columns});
    Random random(StreamKey(seed, Purpose::kInitialization, /*worker=*/0, layer));
    float* const values = matrix.data_ptr<float>();
    for (int64_t i = 0; i < matrix.numel(); ++i) {
      values[i] = static_cast<float>(2 * random.Uniform() - 1);
    }
    return matrix;
  }

  const int64_t classes_;
  const bool drops_;
  // Its name tells that workers need not average what it has (models/fixed_state.h).
  const std::shared_ptr<torch::nn::Module> fixed_ =
      register_module("fixed", std::make_shared<torch::nn::Module>());
  std::vector<torch::Tensor> outputs_;  // O_0, ..., O_L
  std::vector<torch::Tensor> random_;   // R_1, ..., R_L
};

struct Ssfn {
  static absl::StatusOr<std::unique_ptr<Model>> Create(const SsfnConfig& config,
                                                       const Model::Context& context) {
    ASSIGN_OR_RETURN(const auto data, ClassificationOf("ssfn", *context.data));
    // Nearly all of its numbers are in the random matrices, which have no gradients.
    const int64_t columns =
        config.layers() == 0
            ? 0
            : data.size + (config.layers() - 1) * (2 * data.classes + config.nodes());
    RETURN_IF_ERROR(CheckFitsInMemory(
        absl::StrCat("model \"ssfn\" with ", config.nodes(), " nodes"),
        sizeof(float) * static_cast<double>(config.nodes()) * static_cast<double>(columns)));
    return MakeTorchModel("ssfn", context, [&] {
      const auto module = std::make_shared<Net>(data, config, context.seed);
      const Net* const net = module.get();
      TorchNet made;
      made.module = module;
      made.forward = [net](const std::vector<torch::Tensor>& fields, uint64_t) {
        return net->Losses(fields);
      };
      made.starting = [](const TensorInfo& tensor) {
        StartingDistribution start;
        if (tensor.name == "output0") {
          // As PyTorch's linear layers. With zeros, gradients would never reach this matrix.
          start.bound = 1 / std::sqrt(static_cast<double>(tensor.shape[1]));
        } else {
          start.passes_on = true;
        }
        return std::optional(start);
      };
      for (int64_t layer = 0; layer <= config.layers(); ++layer) {
        made.layers.push_back(absl::StrCat("output", layer));
      }
      made.layer_examples = [net](const std::vector<torch::Tensor>& fields, int64_t layer) {
        return net->Examples(fields, layer);
      };
      return made;
    });
  }
};

STARLING_REGISTER_PLUGIN(Model, Ssfn, SsfnConfig,
                         PluginFacts{"ssfn",
                                     "random layers with learned output matrices, which dssfn can "
                                     "train without gradients",
                                     /*source=*/
                                     "Liang, Javid, Skoglund, Chatterjee, arXiv "
                                     "2009.13982",
                                     /*aliases=*/{},
                                     /*limits=*/"pipeline.stages: 1"});

}  // namespace
}  // namespace starling
