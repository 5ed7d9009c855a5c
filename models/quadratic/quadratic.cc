#include "models/quadratic/quadratic.h"

#include <cmath>
#include <map>
#include <memory>
#include <mutex>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/dealt_units.h"
#include "core/diagonal_least_squares.h"
#include "core/memory/fit.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "models/model.h"
#include "models/quadratic/quadratic.pb.h"

namespace starling {
namespace {

double WeightedSquaredDistance(absl::Span<const double> weights, absl::Span<const double> x,
                               absl::Span<const double> y) {
  double sum = 0;
  for (size_t k = 0; k < x.size(); ++k) sum += weights[k] * (x[k] - y[k]) * (x[k] - y[k]);
  return sum;
}

double Get(const Buffer& values, int64_t i) {
  return values.type == DType::kF32 ? values.as<float>()[i] : values.as<double>()[i];
}

void Set(const Buffer& values, int64_t i, double value) {
  if (values.type == DType::kF32) {
    values.as<float>()[i] = static_cast<float>(value);
  } else {
    values.as<double>()[i] = value;
  }
}

std::vector<TensorInfo> TensorsOf(const QuadraticConfig& config) {
  std::vector<TensorInfo> tensors;
  int64_t begin = 0;
  for (int64_t i = 0; i < config.tensors(); ++i) {
    const int64_t end = (i + 1) * config.dimension() / config.tensors();
    TensorInfo info;
    info.name = absl::StrCat("x", i);
    info.shape = {end - begin};
    info.units = {info.name};
    tensors.push_back(std::move(info));
    begin = end;
  }
  return tensors;
}

// The workers of a process share one objective, because making it draws the terms of all.
std::shared_ptr<const QuadraticObjective> SharedObjective(uint64_t seed, int workers,
                                                          int64_t dimension, bool above_optimum) {
  using Key = std::tuple<uint64_t, int, int64_t, bool>;
  static auto& mutex = *new std::mutex;
  static auto& objectives = *new std::map<Key, std::weak_ptr<const QuadraticObjective>>;
  const std::lock_guard<std::mutex> lock(mutex);
  auto& known = objectives[{seed, workers, dimension, above_optimum}];
  if (auto objective = known.lock()) return objective;
  const auto made = std::make_shared<QuadraticObjective>(MeanQuadratic(seed, workers, dimension));
  if (above_optimum) made->value_at_optimum = 0;
  known = made;
  return made;
}

// Computes in double precision and rounds once, so that F32 and F64 differ only in how values are
// stored.
class Quadratic final : public Model {
 public:
  static absl::StatusOr<std::unique_ptr<Model>> Create(const QuadraticConfig& config,
                                                       const Model::Context& context) {
    RETURN_IF_ERROR(CheckComputesPlainly("quadratic", context));
    Model::Context uncut = context;
    uncut.shares = 1;  // It can have a share of its hidden units.
    RETURN_IF_ERROR(CheckIsWhole("quadratic", uncut));
    if (config.tensors() > config.dimension()) {
      return absl::InvalidArgumentError(
          absl::StrCat("model \"quadratic\": tensors is ", config.tensors(), " and dimension is ",
                       config.dimension(), "; a tensor holds at least one parameter"));
    }
    // Curvatures and centres, twice.
    RETURN_IF_ERROR(CheckFitsInMemory(
        absl::StrCat("model \"quadratic\" with ", config.dimension(), " parameters"),
        4.0 * sizeof(double) * static_cast<double>(config.dimension())));
    auto tensors = ThinTensors(TensorsOf(config), context.shares);
    RETURN_IF_ERROR(WithContext(tensors.status(), "model \"quadratic\""));
    return std::make_unique<Quadratic>(config, context, *std::move(tensors));
  }

  Quadratic(const QuadraticConfig& config, const Model::Context& context,
            std::vector<TensorInfo> tensors)
      : dtype_(context.dtype),
        noise_(config.noise()),
        above_optimum_(config.above_optimum()),
        whole_tensors_(TensorsOf(config)),
        whole_term_(DrawQuadratic(context.seed, context.worker, config.dimension())),
        term_(whole_term_),
        seed_(context.seed),
        workers_(context.workers),
        shares_(context.shares),
        layout_(MakeLayout(std::move(tensors), context.bucket_bytes, SizeOf(dtype_))) {}

  const Layout& layout() const override { return layout_; }
  bool host_only() const override { return true; }

  // Draws N(0, 1) in the order of the coordinates, however they are cut into tensors.
  absl::Status Initialize(uint64_t stream, Buffer x) override {
    RETURN_IF_ERROR(Check("x", x));
    for (int64_t i = 0; i < x.count; ++i) Set(x, i, 0);
    Random random(stream);
    for (const TensorInfo& tensor : layout_.tensors) {
      for (int64_t i = 0; i < tensor.count; ++i) Set(x, tensor.offset + i, random.Normal());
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

  // Returns the loss f_i(x) of this worker without the noise, whose mean is zero.
  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer, uint64_t stream, int) override {
    if (g_.count == 0) {
      return absl::FailedPreconditionError(
          "model \"quadratic\": no gradients are bound; Bind(x, g) comes before Forward");
    }
    passed_x_ = Parameters();
    loss_ = term_.Value(passed_x_);
    noise_stream_ = stream;
    return Forwarded{AsBuffer(absl::MakeSpan(&loss_, 1)), batch.size};
  }

  absl::StatusOr<Buffer> Backward(int, Buffer gradient, const BucketReady& ready) override {
    const double scale = gradient.count == 0 ? 1 : gradient.as<double>()[0];
    const std::vector<double>& x = passed_x_;
    Random random(noise_stream_);
    size_t k = 0;
    int bucket = 0;
    for (const TensorInfo& tensor : layout_.tensors) {
      const Range& range = layout_.buckets[bucket];
      if (tensor.offset >= range.offset + range.count) RETURN_IF_ERROR(ready(bucket++));
      for (int64_t i = 0; i < tensor.count; ++i, ++k) {
        double derivative = term_.curvatures[k] * (x[k] - term_.centres[k]);
        if (noise_ > 0) derivative += noise_ * random.Normal();
        Set(g_, tensor.offset + i, scale * derivative);
      }
    }
    RETURN_IF_ERROR(ready(bucket));
    return Buffer();
  }

  // Adds the common objective f(x), or f(x) - f(x*), once for every example.
  absl::StatusOr<Buffer> Evaluate(const Batch& batch, Buffer, MetricSums* sums) override {
    if (x_.count == 0) {
      return absl::FailedPreconditionError(
          "model \"quadratic\": no parameters are bound; Bind comes before Evaluate");
    }
    const std::vector<double> x = Parameters();
    if (!objective_) {
      objective_ = SharedObjective(seed_, workers_, static_cast<int64_t>(x.size()), above_optimum_);
    }
    sums->loss += static_cast<double>(batch.size) * objective_->Value(x);
    sums->targets += batch.size;
    return Buffer();
  }

  // Each tensor is a layer, whose least squares are this worker's f_i.
  absl::StatusOr<std::unique_ptr<LeastSquares>> Layer(int64_t layer, const NextBatch&) override {
    return std::make_unique<DiagonalLeastSquares>(layout_, static_cast<int>(layer),
                                                  term_.curvatures, term_.centres);
  }

  // Scaled, f(C x) / n is 1/2 sum_k (x_k - c_k sqrt(a_k / n))^2.
  absl::Status SetUnits(const DealtUnits& units, bool scaled) override {
    term_ = {};
    for (const int64_t k : DealtParameters(whole_tensors_, units)) {
      const double curvature = whole_term_.curvatures[k], centre = whole_term_.centres[k];
      term_.curvatures.push_back(scaled ? 1 : curvature);
      term_.centres.push_back(scaled ? centre * std::sqrt(curvature / shares_) : centre);
    }
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor*) override { return absl::OkStatus(); }

 private:
  absl::Status Check(absl::string_view what, const Buffer& arena) const {
    return CheckArena("quadratic", what, layout_, dtype_, arena);
  }

  // Returns x without the padding.
  std::vector<double> Parameters() const {
    std::vector<double> x;
    x.reserve(term_.centres.size());
    for (const TensorInfo& tensor : layout_.tensors) {
      for (int64_t i = 0; i < tensor.count; ++i) x.push_back(Get(x_, tensor.offset + i));
    }
    return x;
  }

  const DType dtype_;
  const double noise_;
  const bool above_optimum_;
  const std::vector<TensorInfo> whole_tensors_;
  const QuadraticTerm whole_term_;
  QuadraticTerm term_;  // of the parameters that this model has
  const uint64_t seed_;
  const int workers_, shares_;
  std::shared_ptr<const QuadraticObjective> objective_;  // made by the first evaluation
  const Layout layout_;
  Buffer x_, g_;
  double loss_ = 0;               // of the last pass
  std::vector<double> passed_x_;  // the parameters of the same
  uint64_t noise_stream_ = 0;     // of the same
};

STARLING_REGISTER_PLUGIN(Model, Quadratic, QuadraticConfig,
                         PluginFacts{"quadratic",
                                     "a quadratic per worker, with a known optimum and no data"});

}  // namespace

double QuadraticTerm::Value(absl::Span<const double> x) const {
  return 0.5 * WeightedSquaredDistance(curvatures, x, centres);
}

double QuadraticObjective::Value(absl::Span<const double> x) const {
  return value_at_optimum + 0.5 * WeightedSquaredDistance(curvatures, x, optimum);
}

QuadraticTerm DrawQuadratic(uint64_t seed, int worker, int64_t dimension) {
  Random random(StreamKey(seed, Purpose::kSynthetic, worker, 0));
  QuadraticTerm term;
  for (int64_t k = 0; k < dimension; ++k) {
    term.curvatures.push_back(0.5 + 1.5 * random.Uniform());
    term.centres.push_back(3.0 * random.Normal());
  }
  return term;
}

QuadraticObjective MeanQuadratic(uint64_t seed, int workers, int64_t dimension) {
  const double n = workers;
  QuadraticObjective mean;
  mean.curvatures.assign(dimension, 0);
  mean.optimum.assign(dimension, 0);
  for (int worker = 0; worker < workers; ++worker) {
    const QuadraticTerm term = DrawQuadratic(seed, worker, dimension);
    for (int64_t k = 0; k < dimension; ++k) {
      mean.curvatures[k] += term.curvatures[k] / n;
      mean.optimum[k] += term.curvatures[k] * term.centres[k] / n;
    }
  }
  for (int64_t k = 0; k < dimension; ++k) mean.optimum[k] /= mean.curvatures[k];
  // The terms are drawn again each time, because keeping them would take memory for workers *
  // dimension numbers.
  for (int worker = 0; worker < workers; ++worker) {
    mean.value_at_optimum += DrawQuadratic(seed, worker, dimension).Value(mean.optimum) / n;
  }
  return mean;
}

}  // namespace starling
