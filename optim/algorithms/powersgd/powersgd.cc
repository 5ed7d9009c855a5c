// PowerSGD: all workers average their gradients, as in allreduce, but of each matrix they send only
// a low rank. For a gradient g_i of R x C elements, and a basis Q that is the same on all workers:
//
//   M_i <- g_i + e_i                                  e_i = 0 at first
//   P   <- 1/n sum_j M_j Q,     A <- P Q^T            in even steps, where Q is C x rank
//   P   <- 1/n sum_j M_j^T Q,   A <- Q P^T            in odd steps, where Q is R x rank
//   e_i <- M_i - A                                    What was left out is sent later.
//   x   <- x - lr d(A)
//   Q   <- an orthonormal basis of P's columns        for the next step
//
// Vogels, Karimireddy, Jaggi, "PowerSGD: practical low-rank gradient compression for distributed
// optimization", NeurIPS 2019, in the form of the authors' package epfml/powersgd: one product in
// each step, on both sides in turn. The first Q is random.
//
// With `products: 2` a step makes both products, as the paper and PyTorch's hook do:
//
//   P <- an orthonormal basis of 1/n sum_j M_j Q,    Q <- 1/n sum_j M_j^T P,    A <- P Q^T
//
// The rows of a matrix are the indices of the tensor's first axis. Some tensors are summed as they
// are: those with one axis, and, as in that package, those whose messages would be more than half
// as long. Before start_step all of them are.
//
// A worker that returns begins with e_i = 0.
//
// Traffic: one group sum of all workers per product, with R rank or C rank elements for a matrix.
// State: e_i, and what was sent last, of which the next Q is made.
#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/types/span.h"
#include "core/device/arena.h"
#include "core/device/host_detour.h"
#include "core/layout.h"
#include "core/ops/matrix_product.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/powersgd/powersgd.pb.h"
#include "optim/exact_average.h"

namespace starling {
namespace {

// A gradient as a matrix. One that is summed as it is has the rank 0.
struct Shape {
  int64_t rows, columns, rank;
  int products;

  // Returns how many elements stand for it in a product from the right (side 0) or from the left.
  int64_t Sent(int side) const {
    if (rank > 0) return rank * (side == 0 ? rows : columns);
    return side == 1 && products == 2 ? 0 : rows * columns;
  }
};

Shape ShapeOf(const TensorInfo& tensor, int64_t rank, int products) {
  if (tensor.shape.size() > 1 && tensor.count > 0) {
    const int64_t rows = tensor.shape[0], columns = tensor.count / rows;
    if (products * rank * (rows + columns) < tensor.count) return {rows, columns, rank, products};
  }
  return {1, tensor.count, 0, products};
}

// Makes the `rank` rows of `basis` orthonormal (Gram and Schmidt). A row that depends on those
// before it is replaced by another one, so that no direction is lost for good.
void Orthonormalize(int64_t rank, uint64_t stream, Buffer basis) {
  constexpr double kNothing = 1e-30;  // F32 can hold its reciprocal.
  if (basis.place == Place::kVirtual) return;
  Random random(stream);
  const int64_t size = basis.count / rank;
  for (int64_t k = 0; k < rank; ++k) {
    const Buffer row = basis.Slice(k * size, size);
    // One pass may leave little more than rounding errors, which the second makes orthogonal.
    for (int pass = 0; pass < 2; ++pass) {
      for (int64_t j = 0; j < k; ++j) {
        const Buffer before = basis.Slice(j * size, size);
        ops::Axpy(-ops::Dot(before, row), before, row);
      }
      const double length = std::sqrt(ops::Dot(row, row));
      if (length < kNothing) {
        std::vector<double> drawn(size);
        for (double& value : drawn) value = random.Normal();
        ops::Convert(AsBuffer(absl::MakeSpan(drawn)), row);
        pass = -1;
      } else {
        ops::Scale(1 / length, row);
      }
    }
  }
}

class PowerSgd final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const PowerSgdConfig& config,
                                                           const Context&) {
    return std::make_unique<PowerSgd>(config);
  }

  explicit PowerSgd(const PowerSgdConfig& config)
      : rank_(config.rank()), start_step_(config.start_step()), products_(config.products()) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kBucketReady, Moment::kStepEnd};
    facts.exchange.bytes = [rank = rank_, start = start_step_, products = products_](
                               const TensorInfo& tensor, DType type, int64_t step) {
      const int64_t whole = (tensor.count + kTensorPadding - 1) / kTensorPadding * kTensorPadding;
      if (step < start) return SizeOf(type) * whole;
      const Shape shape = ShapeOf(tensor, rank, products);
      return SizeOf(type) * (products == 2 ? shape.Sent(0) + shape.Sent(1)
                                           : shape.Sent(static_cast<int>((step - start) % 2)));
    };
    facts.needs_topology = false;
    facts.takes_compressor = false;
    facts.takes_membership = true;
    facts.survives_cuts = true;
    facts.state_is_shared = true;  // When workers return, e_i is 0.
    facts.equals_mean_gradient = true;
    facts.takes_mean_clipping = true;
    facts.needs_same_layout = "it exchanges low-rank factors";
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    g_ = g;
    ASSIGN_OR_RETURN(left_out_, MakeArena(g.count, g.type, g.place));
    ASSIGN_OR_RETURN(whole_, ExactAverage::Create(worker, g.type));
    shapes_.clear();
    for (const TensorInfo& tensor : worker.layout->tensors) {
      shapes_.push_back(ShapeOf(tensor, rank_, products_));
    }
    for (int side : {0, 1}) RETURN_IF_ERROR(StartSide(worker, side));
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    if (info.step < start_step_) return whole_->Begin(info.step, b, g(b));
    const int side = SideOf(info);
    for (size_t t = first_[b]; t < first_[b + 1]; ++t) {
      if (shapes_[t].rank == 0) {
        ops::Copy(Elements(g_, t), sides_[side].Of(t));
      } else {
        ops::Add(Elements(g_, t), Elements(left_out_.buffer(), t));
      }
    }
    return BeginProduct(info.step, side, b);
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    if (products_ == 2 && info.step >= start_step_) {
      for (int b = 0; b < buckets(); ++b) {
        RETURN_IF_ERROR(EndProduct(0, b));
        RETURN_IF_ERROR(BeginProduct(info.step, 1, b));
      }
    }
    return UpdateByMeanGradient(info, [&](int b) {
      return info.step < start_step_ ? whole_->End(b) : EndBucket(SideOf(info), b);
    });
  }

  absl::Status OnMembership(const Membership& membership) override {
    if (worker().mixing.reset_error_feedback) ops::Zero(left_out_.buffer());
    whole_->SetMembers(membership);
    for (Side& side : sides_) side.average->SetMembers(membership);
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    RETURN_IF_ERROR(visitor->Visit("left_out", left_out_.buffer()));
    RETURN_IF_ERROR(visitor->Visit("sent_in_even_steps", sides_[0].values));
    return visitor->Visit("sent_in_odd_steps", sides_[1].values);
  }

 private:
  // What workers send for the products on one side. It stays where it is, as the next one's basis.
  struct Side {
    Layout messages;             // a bucket for each of the model's
    std::vector<Range> tensors;  // where that lies which stands for each of them
    Buffer values;
    std::unique_ptr<ExactAverage> average;

    Buffer Of(size_t tensor) const {
      return values.Slice(tensors[tensor].offset, tensors[tensor].count);
    }
    Buffer Bucket(int bucket) const {
      return values.Slice(messages.buckets[bucket].offset, messages.buckets[bucket].count);
    }
  };

  absl::Status StartSide(const Worker& worker, int number) {
    Side& side = sides_[number];
    side.messages = Layout();
    side.tensors.clear();
    first_.assign(1, 0);
    for (const Range& bucket : worker.layout->buckets) {
      const int64_t begin = side.messages.size;
      size_t t = first_.back();
      for (; t < shapes_.size() && worker.layout->tensors[t].offset < bucket.offset + bucket.count;
           ++t) {
        side.tensors.push_back({side.messages.size, shapes_[t].Sent(number)});
        side.messages.size += side.tensors.back().count;
      }
      first_.push_back(t);
      side.messages.buckets.push_back({begin, side.messages.size - begin});
    }
    side.messages.size = std::max<int64_t>(side.messages.size, 1);  // even without any matrix
    ASSIGN_OR_RETURN(side.values, worker.comm->Allocate(side.messages.size, g_.type));
    Worker of_messages = worker;
    of_messages.layout = &side.messages;
    ASSIGN_OR_RETURN(side.average,
                     ExactAverage::Create(of_messages, g_.type, /*stream=*/2 + number));
    return absl::OkStatus();
  }

  // Multiplies the bucket's matrices by the other side's basis, and starts to average the results.
  absl::Status BeginProduct(int64_t step, int side, int b) {
    for (size_t t = first_[b]; t < first_[b + 1]; ++t) {
      const Shape& shape = shapes_[t];
      if (shape.rank == 0) continue;
      const Buffer basis = sides_[1 - side].Of(t);
      const uint64_t stream =
          StreamKey(worker().seed, Purpose::kCompression, static_cast<int>(t), step);
      // On the CPU, because a basis is small, and each of its dot products would wait for a GPU.
      RETURN_IF_ERROR(detour_.Run({{basis, HostDetour::Access::kReadWrite}},
                                  [&](absl::Span<const Buffer> host) {
                                    Orthonormalize(shape.rank, stream, host[0]);
                                    return absl::OkStatus();
                                  }));
      // Factors lie in memory with their columns as rows.
      const ops::Matrix m{Elements(left_out_.buffer(), t), shape.rows, shape.columns};
      ops::MatrixProduct({basis, shape.rank, basis.count / shape.rank},
                         side == 0 ? ops::Transposed(m) : m, sides_[side].Of(t));
    }
    const Buffer sent = sides_[side].Bucket(b);
    return sent.count == 0 ? absl::OkStatus() : sides_[side].average->Begin(step, b, sent);
  }

  absl::Status EndProduct(int side, int b) {
    return sides_[side].Bucket(b).count == 0 ? absl::OkStatus() : sides_[side].average->End(b);
  }

  // Replaces the gradients of a bucket by A. `side` is that of the step's first product.
  absl::Status EndBucket(int side, int b) {
    RETURN_IF_ERROR(EndProduct(products_ == 2 ? 1 : side, b));
    for (size_t t = first_[b]; t < first_[b + 1]; ++t) {
      const Shape& shape = shapes_[t];
      const Buffer gradient = Elements(g_, t);
      if (shape.rank == 0) {
        ops::Copy(sides_[side].Of(t), gradient);
        continue;
      }
      const ops::Matrix rows{sides_[0].Of(t), shape.rank, shape.rows};
      const ops::Matrix columns{sides_[1].Of(t), shape.rank, shape.columns};
      ops::MatrixProduct(ops::Transposed(rows), columns, gradient);
      ops::Axpy(-1, gradient, Elements(left_out_.buffer(), t));
    }
    return absl::OkStatus();
  }

  int SideOf(const StepInfo& info) const {
    return products_ == 2 ? 0 : static_cast<int>((info.step - start_step_) % 2);
  }
  Buffer Elements(Buffer whole, size_t tensor) const {
    const TensorInfo& info = worker().layout->tensors[tensor];
    return whole.Slice(info.offset, info.count);
  }

  const int64_t rank_, start_step_;
  const int products_;
  Buffer g_;
  Arena left_out_;                       // e_i
  std::unique_ptr<ExactAverage> whole_;  // before start_step
  std::vector<Shape> shapes_;            // by tensor
  std::vector<size_t> first_;            // the first tensor of each bucket, and last their number
  Side sides_[2];
  HostDetour detour_;
};

STARLING_REGISTER_PLUGIN(Algorithm, PowerSgd, PowerSgdConfig,
                         PluginFacts{"powersgd",
                                     "all-reduce with low-rank gradient compression",
                                     "Vogels et al., NeurIPS 2019",
                                     {"power_sgd"}});

}  // namespace
}  // namespace starling
