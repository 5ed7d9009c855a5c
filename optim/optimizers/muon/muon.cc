// Muon (Jordan et al., "Muon: an optimizer for hidden layers in neural networks", 2024; as in
// github.com/KellerJordan/Muon) makes all directions of a matrix equally large in its update, so
// that rare ones are learnt as well. A tensor with more than two axes counts as a matrix whose rows
// belong to the first axis, r x c:
//
//   m <- mu m + (1 - mu) g                         0 at the start
//   O  = NS((1 - mu) g + mu m)                     newton_schulz.h
//   x <- (1 - lr lambda) x - lr max(1, r/c)^(1/2) O
//
// x is already mixed, while g is the gradient at the un-mixed parameters. With `form: MULOCO` it is
// the rule of the local steps in MuLoCo (Therien et al., arXiv 2505.23725; as in
// github.com/bentherien/muloco-1), whose polynomials differ from one to the next:
//
//   m <- mu m + g,   O = NS(m),   x <- (1 - lr lambda) x - lr (r/c)^(1/2) O
//
// Vectors, embeddings and the output layer are the rest, which another optimizer updates.
//
// State: m, in parameter layout, and what the other optimizer keeps of the rest.
#include <fnmatch.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/device/arena.h"
#include "core/device/extensions.h"
#include "core/device/host_detour.h"
#include "core/layout.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/state.h"
#include "core/status.h"
#include "optim/optimizer.h"
#include "optim/optimizers/muon/muon.pb.h"
#include "optim/optimizers/muon/newton_schulz.h"

namespace starling {
namespace {

NewtonSchulz IterationOf(MuonConfig::Form form) {
  using Polynomials = std::vector<NewtonSchulz::Polynomial>;
  if (form == MuonConfig::MUON) return {Polynomials(5, {3.4445, -4.7750, 2.0315}), 1e-7};
  return {{{4.0848, -6.8946, 2.9270},
           {3.9505, -6.3029, 2.6377},
           {3.7418, -5.5913, 2.3037},
           {2.8769, -3.1427, 1.2046},
           {2.8366, -3.0525, 1.2012}},
          1e-8};
}

// Returns the name of the layer that a tensor belongs to: "fc1" for "fc1.weight".
absl::string_view LayerOf(absl::string_view tensor) { return tensor.substr(0, tensor.rfind('.')); }

// Returns whether `pattern` describes the tensor, or a layer around it. "h.1" describes
// "h.1.mlp.weight", but not "h.10.mlp.weight".
bool Describes(const std::string& pattern, const std::string& tensor) {
  return fnmatch(absl::StrCat("*.", pattern, ".*").c_str(), absl::StrCat(".", tensor, ".").c_str(),
                 /*flags=*/0) == 0;
}

// Shows the state of the rest under names that begin with "rest/". The rest has a layout of its
// own, which nobody else knows, so state in that layout is shown tensor by tensor.
class RestVisitor final : public StateVisitor {
 public:
  RestVisitor(const Layout& rest, StateVisitor* visitor)
      : rest_(rest), visitor_("rest/", visitor) {}

  absl::Status Visit(absl::string_view name, Buffer state) override {
    if (state.count != rest_.size) return visitor_.Visit(name, state);
    for (const TensorInfo& tensor : rest_.tensors) {
      RETURN_IF_ERROR(visitor_.VisitTensor(absl::StrCat(name, "/", tensor.name), tensor.shape,
                                           state.Slice(tensor.offset, tensor.count)));
    }
    return absl::OkStatus();
  }
  absl::Status VisitTensor(absl::string_view name, absl::Span<const int64_t> shape,
                           Buffer state) override {
    return visitor_.VisitTensor(name, shape, state);
  }
  absl::Status VisitBytes(absl::string_view name, std::string* state) override {
    return visitor_.VisitBytes(name, state);
  }

 private:
  const Layout& rest_;
  PrefixVisitor visitor_;
};

class Muon final : public Optimizer {
 public:
  static absl::StatusOr<std::unique_ptr<Optimizer>> Create(const MuonConfig& config,
                                                           const Context& context) {
    ASSIGN_OR_RETURN(auto rest, Registry<Optimizer>::Global().Create(config.rest(), context));
    return std::make_unique<Muon>(config, std::move(rest));
  }

  Muon(const MuonConfig& config, std::unique_ptr<Optimizer> rest)
      : config_(config), rest_(std::move(rest)), newton_schulz_(IterationOf(config.form())) {}

  double lr() const override { return config_.lr(); }
  bool needs_no_kernels() const override { return true; }

  std::string Note(const Layout& layout) const override {
    int matrices = 0;
    std::vector<std::string> spared;
    for (const TensorInfo& tensor : layout.tensors) {
      if (tensor.shape.size() < 2) continue;
      ++matrices;
      if (!IsMuons(tensor, layout)) spared.push_back(tensor.name);
    }
    return absl::StrCat("optimizer \"muon\" updates ", matrices - spared.size(), " of ", matrices,
                        " matrices; \"", config_.rest().name(), "\" updates everything else",
                        spared.empty() ? "" : ", such as ", absl::StrJoin(spared, ", "));
  }

  absl::Status SetGroups(absl::Span<const ParamGroup> groups) override {
    RETURN_IF_ERROR(CheckGroupValues(groups, lr()));
    groups_.assign(groups.begin(), groups.end());
    return WithContext(rest_->SetGroups(groups), "rest");
  }

  absl::Status Start(const Layout& layout, DType type, Place place) override {
    std::vector<TensorInfo> rest;
    int64_t rest_size = 0, most_elements = 0, longest_side = 0;
    parts_.clear();
    for (size_t t = 0; t < layout.tensors.size(); ++t) {
      const TensorInfo& tensor = layout.tensors[t];
      const bool is_last = t + 1 == layout.tensors.size();
      const int64_t end = is_last ? layout.size : layout.tensors[t + 1].offset;
      const Range range{tensor.offset, end - tensor.offset};
      if (IsMuons(tensor, layout)) {
        const int64_t rows = tensor.shape[0], columns = tensor.count / rows;
        const ParamGroup* group = GroupOf(groups_, tensor.name);
        double weight_decay = tensor.decay ? config_.weight_decay() : 0;
        if (group != nullptr) weight_decay = group->weight_decay.value_or(weight_decay);
        parts_.push_back(
            {range, /*rest_offset=*/0, rows, columns, weight_decay, LrFactor(group, lr())});
        most_elements = std::max(most_elements, tensor.count);
        longest_side = std::max(longest_side, std::min(rows, columns));
        continue;
      }
      const bool begins = parts_.empty() || parts_.back().rows > 0;
      if (begins) parts_.push_back({{range.offset, 0}, rest_size});
      parts_.back().range.count += range.count;
      rest_size += range.count;
      rest.push_back(tensor);
    }
    rest_layout_ = MakeLayout(std::move(rest), /*bucket_bytes=*/1, /*element_bytes=*/1);
    rest_on_host_ = place == Place::kDevice && !RestRunsOnDevice();
    RETURN_IF_ERROR(rest_->Start(rest_layout_, type, rest_on_host_ ? Place::kHost : place));
    ASSIGN_OR_RETURN(momentum_, MakeArena(layout.size, type, place));
    ASSIGN_OR_RETURN(direction_, MakeArena(most_elements, type, place));
    return newton_schulz_.Reserve(most_elements, longest_side, type, place);
  }

  void BeginStep() override { rest_->BeginStep(); }

  absl::Status Update(const UpdateArgs& args) override {
    const int64_t begin = args.offset, end = begin + args.x.count;
    auto part = std::partition_point(parts_.begin(), parts_.end(), [begin](const Part& p) {
      return p.range.offset + p.range.count <= begin;
    });
    for (; part != parts_.end() && part->range.offset < end; ++part) {
      const int64_t from = std::max(begin, part->range.offset);
      const int64_t to = std::min(end, part->range.offset + part->range.count);
      const auto cut = [&](const Buffer& buffer) { return buffer.Slice(from - begin, to - from); };
      UpdateArgs own = args;
      own.offset = from;
      own.x = cut(args.x);
      own.gradient = cut(args.gradient);
      if (args.copy_to.count > 0) own.copy_to = cut(args.copy_to);
      mix_.clear();
      for (const Source& source : args.mix) mix_.push_back({source.weight, cut(source.values)});
      own.mix = mix_;
      if (part->rows > 0) {
        own.lr *= part->lr_factor;
        UpdateMatrix(*part, own);
        continue;
      }
      own.offset = part->rest_offset + from - part->range.offset;
      own.lr = args.lr / lr() * rest_->lr();
      RETURN_IF_ERROR(rest_on_host_ ? UpdateRestOnHost(own) : rest_->Update(own));
    }
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(visitor->Visit("momentum", momentum_.buffer()));
    RestVisitor of_rest(rest_layout_, visitor);
    return rest_->VisitState(&of_rest);
  }

 private:
  // A matrix, or adjacent tensors of the rest.
  struct Part {
    Range range;              // in the layout, padding included
    int64_t rest_offset = 0;  // where tensors of the rest begin in the rest's layout
    int64_t rows = 0;         // 0 for the rest
    int64_t columns = 0;
    double weight_decay = 0;
    double lr_factor = 1;
  };

  bool RestRunsOnDevice() const {
    if (DeviceAs<RunsNamedRules>() != nullptr) return rest_->needs_no_kernels();
    return !rest_->host_only() && DeviceAs<LaunchesKernels>() != nullptr;
  }

  // If the model does not say, the output layer stands first in the layout, because the backward
  // pass completes its gradients first. A stage that hands on what it computes has none.
  bool IsOutput(const TensorInfo& tensor, const Layout& layout) const {
    if (tensor.is_output && !config_.output_by_order()) return *tensor.is_output;
    return layout.outputs == 0 && LayerOf(tensor.name) == LayerOf(layout.tensors[0].name);
  }

  // Returns whether Muon updates the tensor itself.
  bool IsMuons(const TensorInfo& tensor, const Layout& layout) const {
    if (tensor.shape.size() < 2 || tensor.count == 0) return false;
    if (config_.spare_output() && IsOutput(tensor, layout)) return false;
    return std::none_of(
        config_.spare().begin(), config_.spare().end(),
        [&](const std::string& pattern) { return Describes(pattern, tensor.name); });
  }

  void UpdateMatrix(const Part& part, const UpdateArgs& args) {
    const int64_t count = part.rows * part.columns;
    const Buffer x = args.x.Slice(0, count), g = args.gradient.Slice(0, count);
    const Buffer m = momentum_.buffer().Slice(args.offset, count);
    const Buffer direction = direction_.buffer().Slice(0, count);
    const double mu = config_.momentum();
    const double shape = static_cast<double>(part.rows) / static_cast<double>(part.columns);
    const bool is_muloco = config_.form() == MuonConfig::MULOCO;

    const Source mean[] = {{mu, m}, {is_muloco ? 1 : 1 - mu, g}};
    ops::WeightedSum(mean, m);
    if (is_muloco) {
      ops::Copy(m, direction);
    } else {
      const Source ahead[] = {{1 - mu, g}, {mu, m}};
      ops::WeightedSum(ahead, direction);
    }
    newton_schulz_.Run(direction, part.rows, part.columns);

    if (!args.mix.empty()) ops::WeightedSum(args.mix, args.x);
    if (part.weight_decay != 0) ops::Scale(1 - args.lr * args.decay_scale * part.weight_decay, x);
    ops::Axpy(-args.lr * std::sqrt(is_muloco ? shape : std::max(1.0, shape)), direction, x);
    if (args.copy_to.count > 0) ops::Convert(args.x, args.copy_to);
  }

  absl::Status UpdateRestOnHost(const UpdateArgs& args) {
    if (!args.mix.empty()) ops::WeightedSum(args.mix, args.x);
    const auto update = [&](absl::Span<const Buffer> host) {
      UpdateArgs own = args;
      own.x = host[0];
      own.gradient = host[1];
      own.mix = {};
      own.copy_to = {};
      return rest_->Update(own);
    };
    using Access = HostDetour::Access;
    RETURN_IF_ERROR(
        detour_.Run({{args.x, Access::kReadWrite}, {args.gradient, Access::kRead}}, update));
    if (args.copy_to.count > 0) ops::Convert(args.x, args.copy_to);
    return absl::OkStatus();
  }

  const MuonConfig config_;
  const std::unique_ptr<Optimizer> rest_;
  std::vector<ParamGroup> groups_;
  Layout rest_layout_;       // of the tensors that `rest_` updates
  std::vector<Part> parts_;  // in order; they cover the layout
  NewtonSchulz newton_schulz_;
  Arena momentum_;
  Arena direction_;            // of one matrix at a time
  std::vector<Source> mix_;    // of one part at a time
  bool rest_on_host_ = false;  // on a GPU for which `rest_` has no kernels
  HostDetour detour_;
};

STARLING_REGISTER_PLUGIN(Optimizer, Muon, MuonConfig,
                         PluginFacts{"muon",
                                     "orthogonalized momentum for matrices, AdamW for the rest",
                                     "Jordan et al., 2024; MuLoCo: arXiv 2505.23725"});

}  // namespace
}  // namespace starling
