// Another compressor, applied to the frequencies of a tensor in place of its entries. A matrix is
// cut into tiles, and each tile X of h x w entries is replaced by
//
//   D_h X D_w^T        D_n[k][i] = c_k cos(pi (2 i + 1) k / (2 n))
//                      c_0 = sqrt(1/n), all other c_k = sqrt(2/n)
//
// its orthonormal discrete cosine transform (DCT-II). The compressor gets the transformed tiles,
// one behind the other, as a vector. The transform keeps lengths, so the error is the compressor's.
// Messages are added up as frequencies and transformed back once.
//
// Sides of tiles are the largest divisors of the matrix's sides up to `tile`. Tensors with more
// than two axes count as matrices with as many rows as their first axis has, vectors as a single
// row.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "comm/compressor.h"
#include "comm/compressors/dct/dct.pb.h"
#include "comm/compressors/dct/dct_kernel.h"
#include "comm/compressors/messages.h"
#include "comm/compressors/scratch.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

// The matrices D_n and their transposes for n = 1 ... largest, as F32 and F64.
class Bases {
 public:
  explicit Bases(int64_t largest)
      : f64_(Begin(largest + 1), DType::kF64), f32_(f64_.count(), DType::kF32) {
    constexpr double kPi = 3.14159265358979323846;
    for (int64_t n = 1; n <= largest; ++n) {
      // All angles are multiples of pi / (2 n).
      std::vector<double> cosines(4 * n);
      for (int64_t j = 0; j < 4 * n; ++j) cosines[j] = std::cos(kPi * j / (2 * n));
      const auto forward = Get(n, false, DType::kF64).as<double>();
      const auto transposed = Get(n, true, DType::kF64).as<double>();
      for (int64_t k = 0; k < n; ++k) {
        const double factor = std::sqrt((k == 0 ? 1.0 : 2.0) / static_cast<double>(n));
        for (int64_t i = 0; i < n; ++i) {
          const double value = factor * cosines[(2 * i + 1) * k % (4 * n)];
          forward[k * n + i] = transposed[i * n + k] = value;
        }
      }
    }
    ops::Convert(f64_.buffer(), f32_.buffer());
  }

  Buffer Get(int64_t n, bool transposed, DType type) const {
    const Arena& arena = type == DType::kF32 ? f32_ : f64_;
    return arena.buffer().Slice(Begin(n) + (transposed ? n * n : 0), n * n);
  }

 private:
  // Two matrices for each smaller n: 2 (1 + 4 + ... + (n-1)^2) elements.
  static int64_t Begin(int64_t n) { return (n - 1) * n * (2 * n - 1) / 3; }

  const Arena f64_, f32_;
};

class Dct final : public Compressor {
 public:
  static absl::StatusOr<std::unique_ptr<Compressor>> Create(const DctConfig& config,
                                                            const Context& context) {
    ASSIGN_OR_RETURN(auto of, Registry<Compressor>::Global().Create(config.of(), context));
    return std::make_unique<Dct>(config.tile(), std::move(of));
  }

  Dct(int64_t tile, std::unique_ptr<Compressor> of)
      : tile_(tile), bases_(tile), of_(std::move(of)) {}

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    return of_->Bytes(Frequencies(tensor), type);
  }

  bool adds_up() const override { return of_->adds_up(); }

  void Encode(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
              Buffer message) const override {
    CHECK_OK(TryEncode(tensor, values, streams, message));
  }

  absl::Status CheckTensor(const TensorInfo& tensor, DType type) const override {
    return of_->CheckTensor(Frequencies(tensor), type);
  }

  absl::Status TryEncode(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
                         Buffer message) const override {
    const Tiling tiling = TilingOf(tensor);
    const Scratch frequencies(values.count, values.type);
    TransformTiles(tiling, bases_.Get(tiling.height, false, values.type),
                   bases_.Get(tiling.width, true, values.type), values, frequencies.buffer());
    return of_->TryEncode(Frequencies(tensor), frequencies.buffer(), streams, message);
  }

  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages,
                          uint64_t shared, Buffer out) const override {
    RETURN_IF_ERROR(CheckLengths("dct", tensor, messages, Bytes(tensor, out.type)));
    const Scratch sum(out.count, out.type);
    ops::Zero(sum.buffer());
    const absl::Status added = of_->AddDecoded(Frequencies(tensor), messages, shared, sum.buffer());
    if (!added.ok()) return absl::IsDataLoss(added) ? DamagedMessage("dct", tensor) : added;
    const Tiling tiling = TilingOf(tensor);
    AddTransformedTiles(tiling, bases_.Get(tiling.height, true, out.type),
                        bases_.Get(tiling.width, false, out.type), sum.buffer(), out);
    return absl::OkStatus();
  }

 private:
  // Returns the vector of all transformed tiles as a tensor. It has neither a shape nor a name.
  static TensorInfo Frequencies(const TensorInfo& tensor) {
    TensorInfo frequencies;
    frequencies.count = tensor.count;
    return frequencies;
  }

  Tiling TilingOf(const TensorInfo& tensor) const {
    const int64_t rows = tensor.shape.size() < 2 ? 1 : tensor.shape[0];
    const int64_t columns = tensor.count / rows;
    return {rows, columns, Side(rows), Side(columns)};
  }

  int64_t Side(int64_t extent) const {
    int64_t side = std::min(tile_, extent);
    while (extent % side != 0) --side;
    return side;
  }

  const int64_t tile_;
  const Bases bases_;
  const std::unique_ptr<Compressor> of_;
};

STARLING_REGISTER_PLUGIN(Compressor, Dct, DctConfig,
                         PluginFacts{"dct",
                                     "applies another compressor to the DCT coefficients of tiles",
                                     "DeMo, arXiv 2411.19870"});

}  // namespace
}  // namespace starling
