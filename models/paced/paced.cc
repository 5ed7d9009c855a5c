// A model that waits instead of computing. Its passes take the time that the config says, but use
// no processor. So measurements show communication, and not how workers compete for cores.
#include <algorithm>
#include <cmath>
#include <cstring>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/clock.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "models/model.h"
#include "models/paced/paced.pb.h"

namespace starling {
namespace {

// Values repeat after so many elements of a tensor. The pattern stays in the fastest cache, so that
// a pass reads and writes each bucket only once.
constexpr int64_t kPattern = 1024;

// Draws kPattern numbers from N(0, 1).
void DrawPattern(uint64_t stream, Buffer pattern) {
  Random random(stream);
  for (int64_t i = 0; i < kPattern; ++i) {
    const double value = random.Normal();
    if (pattern.type == DType::kF32) {
      pattern.as<float>()[i] = static_cast<float>(value);
    } else {
      pattern.as<double>()[i] = value;
    }
  }
}

// Calls visit(values, pattern) with slices of equal length, for one part of a tensor after the
// other.
template <typename Visit>
void ForEachPart(Buffer tensor, Buffer pattern, const Visit& visit) {
  for (int64_t offset = 0; offset < tensor.count; offset += kPattern) {
    const int64_t count = std::min(kPattern, tensor.count - offset);
    visit(tensor.Slice(offset, count), pattern.Slice(0, count));
  }
}

// Returns 1/2 sum_k (x_k - c_k)^2 over one tensor.
double HalfSquaredDistance(Buffer tensor, Buffer centre) {
  double sum = 0;
  ForEachPart(tensor, centre, [&](Buffer x, Buffer c) { sum += ops::SquaredDistance(x, c); });
  return 0.5 * sum;
}

// Returns the double at the beginning of `values`, whatever their type.
double FirstDouble(Buffer values) {
  double number = 0;
  std::memcpy(&number, values.data, sizeof(number));
  return number;
}

class Paced final : public Model {
 public:
  static absl::StatusOr<std::unique_ptr<Model>> Create(const PacedConfig& config,
                                                       const Model::Context& context) {
    RETURN_IF_ERROR(CheckComputesPlainly("paced", context));
    if (config.tensors() > config.parameters()) {
      return absl::InvalidArgumentError(
          absl::StrCat("model \"paced\": tensors is ", config.tensors(), " and parameters is ",
                       config.parameters(), "; a tensor holds at least one parameter"));
    }
    if (context.stages > config.tensors()) {
      return absl::InvalidArgumentError(
          absl::StrCat("model \"paced\": tensors is ", config.tensors(), ", too few for ",
                       context.stages, " stages; each stage has at least one"));
    }
    if (context.shares > 1) {
      return absl::InvalidArgumentError(
          absl::StrCat("model \"paced\" has no hidden units that could be dealt to ",
                       context.shares, " workers"));
    }
    return std::make_unique<Paced>(config, context);
  }

  Paced(const PacedConfig& config, const Model::Context& context)
      : dtype_(context.dtype),
        seed_(context.seed),
        workers_(context.workers),
        stage_(context.stage),
        stages_(context.stages),
        jitter_(config.jitter()),
        clock_(context.clock),
        centre_(kPattern, dtype_) {
    const Range part = LayersOfStage(config.tensors(), stage_, context);
    std::vector<TensorInfo> tensors;
    int64_t begin = 0, own = 0;
    for (int64_t i = 0; i < config.tensors(); ++i) {
      // This avoids a product that would overflow.
      const int64_t end = begin + (config.parameters() - begin) / (config.tensors() - i);
      if (i >= part.offset && i < part.offset + part.count) {
        TensorInfo info;
        info.name = absl::StrCat("x", i);
        info.shape = {end - begin};
        info.number = static_cast<int>(i);
        tensors.push_back(std::move(info));
        own += end - begin;
      }
      begin = end;
    }
    const double share = static_cast<double>(own) / static_cast<double>(config.parameters());
    forward_seconds_ = 1e-3 * config.forward_ms() * share;
    backward_seconds_ = 1e-3 * config.backward_ms() * share;
    layout_ = MakeLayout(std::move(tensors), context.bucket_bytes, SizeOf(dtype_));
    layout_.stage = stage_;
    layout_.whole_size = config.parameters();
    const double passed = std::max(1e6 * config.activation_mb(), double{sizeof(double)});
    const int64_t numbers = std::llround(passed / static_cast<double>(SizeOf(dtype_)));
    if (stage_ > 0) layout_.inputs = numbers;
    if (!is_last()) layout_.outputs = numbers;
    DrawPattern(CentreStream(context.worker), centre_.buffer());
  }

  const Layout& layout() const override { return layout_; }
  bool host_only() const override { return true; }

  absl::Status Initialize(uint64_t stream, Buffer x) override {
    RETURN_IF_ERROR(Check("x", x));
    Arena pattern(kPattern, dtype_);
    DrawPattern(stream, pattern.buffer());
    ops::Zero(x);
    for (const TensorInfo& tensor : layout_.tensors) {
      ForEachPart(x.Slice(tensor.offset, tensor.count), pattern.buffer(),
                  [](Buffer part, Buffer values) { ops::Copy(values, part); });
    }
    return absl::OkStatus();
  }

  absl::Status Bind(Buffer x, Buffer g) override {
    RETURN_IF_ERROR(Check("x", x));
    if (g.count != 0) RETURN_IF_ERROR(Check("g", g));
    x_ = x;
    g_ = g;
    return absl::OkStatus();
  }

  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer input, uint64_t stream,
                                    int pass) override {
    if (g_.count == 0) {
      return absl::FailedPreconditionError(
          "model \"paced\": no gradients are bound; Bind(x, g) comes before Forward");
    }
    // All stages get the same stream for a batch, but they are different workers.
    if (stage_ > 0) stream = StreamKey(stream, Purpose::kCompute, stage_, /*step=*/0);
    const double pace = jitter_ > 0 ? std::max(0.0, 1 + jitter_ * Random(stream).Normal()) : 1;
    passes_[pass] = {pace, batch.size};
    const double due = Begin() + pace * forward_seconds_;
    loss_ = stage_ == 0 ? 0 : FirstDouble(input);
    for (const TensorInfo& tensor : layout_.tensors) {
      loss_ += HalfSquaredDistance(x_.Slice(tensor.offset, tensor.count), centre_.buffer());
    }
    clock_->SleepUntil(due);
    late_ = clock_->NowSeconds() - due;
    if (!is_last()) {
      return Forwarded{HandOn(loss_, layout_.outputs * batch.size, &activations_), /*targets=*/0};
    }
    return Forwarded{AsBuffer(absl::MakeSpan(&loss_, 1)), batch.size};
  }

  absl::StatusOr<Buffer> Backward(int pass, Buffer gradient, const BucketReady& ready) override {
    const Pass forwarded = passes_.at(pass);
    const double scale = gradient.count == 0 ? 1 : FirstDouble(gradient);
    // The time at which the work done so far should end. Late wake-ups and writing the gradient are
    // part of the modelled time, so they do not add up. The time that `ready` takes is added.
    double due = Begin();
    auto tensor = layout_.tensors.begin();
    for (size_t b = 0; b < layout_.buckets.size(); ++b) {
      const Range& bucket = layout_.buckets[b];
      for (; tensor != layout_.tensors.end() && tensor->offset < bucket.offset + bucket.count;
           ++tensor) {
        Differentiate(*tensor, scale);
      }
      const double share = static_cast<double>(bucket.count) / static_cast<double>(layout_.size);
      due += forwarded.pace * backward_seconds_ * share;
      clock_->SleepUntil(due);
      const double handed_over = clock_->NowSeconds();
      RETURN_IF_ERROR(ready(static_cast<int>(b)));
      due += clock_->NowSeconds() - handed_over;
    }
    if (stage_ == 0) return Buffer();
    return HandOn(scale, layout_.inputs * forwarded.examples, &gradients_);
  }

  // Evaluation takes no modelled time.
  absl::StatusOr<Buffer> Evaluate(const Batch& batch, Buffer input, MetricSums* sums) override {
    if (x_.count == 0) {
      return absl::FailedPreconditionError(
          "model \"paced\": no parameters are bound; Bind comes before Evaluate");
    }
    if (optimum_.empty()) FindOptimum();
    double distance = stage_ == 0 ? 0 : FirstDouble(input);
    for (const TensorInfo& tensor : layout_.tensors) {
      distance += HalfSquaredDistance(x_.Slice(tensor.offset, tensor.count), optimum_.buffer());
    }
    if (!is_last()) return HandOn(distance, layout_.outputs * batch.size, &activations_);
    sums->loss += static_cast<double>(batch.size) * distance;
    sums->targets += batch.size;
    return Buffer();
  }

  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

 private:
  struct Pass {
    double pace = 1;  // how many times as long as usual it takes
    int64_t examples = 0;
  };

  bool is_last() const { return stage_ == stages_ - 1; }

  // Returns when the work that begins now should have begun. If the forward pass before it ended
  // late, that was earlier.
  double Begin() { return clock_->NowSeconds() - std::exchange(late_, 0); }

  // Returns `count` elements for another stage, in `memory`. They begin with `number`: the loss of
  // all stages so far or, on the way back, the factor of the gradient. Nobody reads the others.
  Buffer HandOn(double number, int64_t count, Arena* memory) const {
    if (memory->count() != count) *memory = Arena(count, dtype_);
    std::memcpy(memory->buffer().data, &number, sizeof(number));
    return memory->buffer();
  }

  absl::Status Check(absl::string_view what, const Buffer& arena) const {
    return CheckArena("paced", what, layout_, dtype_, arena);
  }

  uint64_t CentreStream(int worker) const {
    return StreamKey(seed_, Purpose::kSynthetic, worker, 0);
  }

  // Writes the gradient of one tensor, which is scale * (x - c).
  void Differentiate(const TensorInfo& tensor, double scale) {
    const Buffer g = g_.Slice(tensor.offset, tensor.count);
    for (int64_t offset = 0; offset < tensor.count; offset += kPattern) {
      const int64_t count = std::min(kPattern, tensor.count - offset);
      const Source terms[] = {{scale, x_.Slice(tensor.offset + offset, count)},
                              {-scale, centre_.buffer().Slice(0, count)}};
      ops::WeightedSum(terms, g.Slice(offset, count));
    }
  }

  // Computes the optimum, which is the mean of all workers' centres.
  void FindOptimum() {
    optimum_ = Arena(kPattern, dtype_);
    Arena centre(kPattern, dtype_);
    for (int worker = 0; worker < workers_; ++worker) {
      DrawPattern(CentreStream(worker), centre.buffer());
      ops::Axpy(1.0 / workers_, centre.buffer(), optimum_.buffer());
    }
  }

  const DType dtype_;
  const uint64_t seed_;
  const int workers_, stage_, stages_;
  double forward_seconds_ = 0, backward_seconds_ = 0;  // of this stage
  const double jitter_;
  Clock* const clock_;
  Arena centre_;   // this worker's c
  Arena optimum_;  // made by the first evaluation, because not all workers evaluate
  Layout layout_;
  Buffer x_, g_;
  std::map<int, Pass> passes_;     // by number
  double loss_ = 0;                // of the last pass
  double late_ = 0;                // seconds by which that pass ended too late
  Arena activations_, gradients_;  // what other stages got last
};

STARLING_REGISTER_PLUGIN(Model, Paced, PacedConfig,
                         PluginFacts{"paced",
                                     "waits instead of computing, to measure communication without "
                                     "data"});

}  // namespace
}  // namespace starling
