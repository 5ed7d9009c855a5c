// Of every chunk of a tensor the k entries of largest magnitude are sent, and of equally large ones
// the first:
//
//   |C(v) - v|^2 <= (1 - k / chunk) |v|^2
//
// A message holds the indices of the chosen entries within their chunks, in ascending order and 16
// bits each, and then their values: as they are, or as another compressor's message for the vector
// of all chosen values.
//
// A chunk consists of consecutive entries, or with `tiles` it is a tile (tiling.h), row by row.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "comm/compressor.h"
#include "comm/compressors/messages.h"
#include "comm/compressors/scratch.h"
#include "comm/compressors/tiling.h"
#include "comm/compressors/top_k/sender_weights.h"
#include "comm/compressors/top_k/top_k.pb.h"
#include "comm/compressors/top_k/top_k_gpu.h"
#include "comm/compressors/top_k/top_k_kernel.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr int64_t kIndexBytes = sizeof(uint16_t);

int64_t SideOf(int64_t chunk) { return std::llround(std::sqrt(static_cast<double>(chunk))); }

// Copies tile number `tile` of `matrix` to `to`.
void CopyTile(const Tiling& tiling, int64_t tile, Buffer matrix, Buffer to) {
  const int64_t corner = tiling.Corner(tile);
  for (int64_t row = 0; row < tiling.height; ++row) {
    ops::Copy(matrix.Slice(corner + row * tiling.columns, tiling.width),
              to.Slice(row * tiling.width, tiling.width));
  }
}

class TopK final : public Compressor, public OffersKernels {
 public:
  static absl::StatusOr<std::unique_ptr<Compressor>> Create(const TopKConfig& config,
                                                            const Context& context) {
    if (const int64_t side = SideOf(config.chunk());
        config.tiles() && side * side != config.chunk()) {
      return absl::InvalidArgumentError(
          absl::StrCat("compressor \"top_k\": chunk is ", config.chunk(),
                       "; with tiles it must be a square, such as ", side * side));
    }
    std::unique_ptr<Compressor> values;
    if (config.has_values()) {
      ASSIGN_OR_RETURN(values, Registry<Compressor>::Global().Create(config.values(), context));
    }
    return std::make_unique<TopK>(config, std::move(values));
  }

  TopK(const TopKConfig& config, std::unique_ptr<Compressor> values)
      : share_{config.chunk(), config.fraction(), config.fixed_count()},
        side_(config.tiles() ? SideOf(config.chunk()) : 0),
        over_senders_(config.mean() == TopKConfig::SENDERS),
        values_(std::move(values)) {}

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    const TensorInfo chosen = Chosen(tensor);
    return chosen.count * kIndexBytes +
           (values_ == nullptr ? chosen.count * SizeOf(type) : values_->Bytes(chosen, type));
  }

  bool adds_up() const override {
    return !over_senders_ && (values_ == nullptr || values_->adds_up());
  }

  void Encode(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
              Buffer message) const override {
    CHECK_OK(TryEncode(tensor, values, streams, message));
  }

  absl::Status CheckTensor(const TensorInfo& tensor, DType type) const override {
    return values_ == nullptr ? absl::OkStatus() : values_->CheckTensor(Chosen(tensor), type);
  }

  absl::Status TryEncode(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
                         Buffer message) const override {
    const Tiling tiling = ChunksOf(tensor);
    const int64_t chunk = tiling.tile_size(), longest = std::min(chunk, tensor.count);
    const Scratch tile(tiling.height > 1 ? chunk : 0, values.type);
    const Scratch magnitudes(longest, values.type), found(longest * kIndexBytes, DType::kByte);
    auto* const indices = static_cast<uint16_t*>(found.buffer().data);
    uint8_t* to = message.as<uint8_t>().data();
    for (int64_t begin = 0; begin < tensor.count; begin += chunk) {
      const int64_t length = std::min(chunk, tensor.count - begin), kept = share_.KeptOf(length);
      if (tiling.height > 1) CopyTile(tiling, begin / chunk, values, tile.buffer());
      FindLargest(tiling.height > 1 ? tile.buffer() : values.Slice(begin, length), kept,
                  magnitudes.buffer().data, indices);
      std::memcpy(to, indices, kept * kIndexBytes);
      to += kept * kIndexBytes;
    }
    if (values.type == DType::kF32) return EncodeValues<float>(tensor, values, streams, message);
    return EncodeValues<double>(tensor, values, streams, message);
  }

  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages,
                          uint64_t shared, Buffer out) const override {
    RETURN_IF_ERROR(CheckLengths("top_k", tensor, messages, Bytes(tensor, out.type)));
    const bool fits = out.type == DType::kF32 ? Add<float>(tensor, messages, shared, out)
                                              : Add<double>(tensor, messages, shared, out);
    return fits ? absl::OkStatus() : DamagedMessage("top_k", tensor);
  }

  std::unique_ptr<CompressorKernels> MakeKernels() const override {
    if (make_top_k_kernels == nullptr || side_ > 0) return nullptr;
    std::unique_ptr<CompressorKernels> of_values;
    if (values_ != nullptr) {
      of_values = KernelsOf(*values_);
      if (of_values == nullptr) return nullptr;
    }
    return make_top_k_kernels({share_, over_senders_, std::move(of_values)});
  }

 private:
  // Consecutive entries count as tiles of one row, of which the last may be cut short.
  Tiling ChunksOf(const TensorInfo& tensor) const {
    return side_ > 0 ? TilingOf(tensor, side_) : Tiling{1, tensor.count, 1, share_.chunk};
  }

  // Returns the vector of all chosen values as a tensor. It has neither a shape nor a name.
  TensorInfo Chosen(const TensorInfo& tensor) const {
    const int64_t chunk = ChunksOf(tensor).tile_size();
    TensorInfo chosen;
    chosen.count =
        tensor.count / chunk * share_.KeptOf(chunk) + share_.KeptOf(tensor.count % chunk);
    return chosen;
  }

  static Buffer ValuesOf(const TensorInfo& chosen, const Buffer& message) {
    const int64_t indices = chosen.count * kIndexBytes;
    return message.Slice(indices, message.count - indices);
  }

  // Calls visit(entry, i) for each chosen entry of the tensor, whose value is number i among those
  // in the message. Returns false at an index that no sender writes.
  template <typename Visit>
  bool VisitChosen(const TensorInfo& tensor, const Buffer& message, const Visit& visit) const {
    const char* from = static_cast<const char*>(message.data);
    int64_t i = 0;
    const Tiling tiling = ChunksOf(tensor);
    const int64_t chunk = tiling.tile_size();
    const bool flat = tiling.height == 1;
    for (int64_t begin = 0; begin < tensor.count; begin += chunk) {
      const int64_t length = std::min(chunk, tensor.count - begin);
      const int64_t corner = flat ? begin : tiling.Corner(begin / chunk);
      int previous = -1;
      for (const int64_t end = i + share_.KeptOf(length); i < end; ++i, from += kIndexBytes) {
        uint16_t index;
        std::memcpy(&index, from, kIndexBytes);
        if (index <= previous || index >= length) return false;
        previous = index;
        visit(
            corner + (flat ? index : index / tiling.width * tiling.columns + index % tiling.width),
            i);
      }
    }
    return true;
  }

  template <typename T>
  absl::Status EncodeValues(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
                            Buffer message) const {
    const TensorInfo chosen = Chosen(tensor);
    const Scratch scratch(chosen.count, values.type);
    const T* const all = values.as<T>().data();
    T* const few = scratch.buffer().as<T>().data();
    VisitChosen(tensor, message, [=](int64_t entry, int64_t i) { few[i] = all[entry]; });
    const Buffer to = ValuesOf(chosen, message);
    if (values_ != nullptr) return values_->TryEncode(chosen, scratch.buffer(), streams, to);
    std::memcpy(to.data, few, to.count);
    return absl::OkStatus();
  }

  // Sets `few` to the values that the message stands for.
  absl::Status Decode(const TensorInfo& chosen, const Buffer& message, uint64_t shared,
                      Buffer few) const {
    const Source from{1, ValuesOf(chosen, message)};
    if (values_ == nullptr) {
      std::memcpy(few.data, from.values.data, from.values.count);
      return absl::OkStatus();
    }
    ops::Zero(few);
    return values_->AddDecoded(chosen, absl::MakeConstSpan(&from, 1), shared, few);
  }

  template <typename T>
  bool Add(const TensorInfo& tensor, absl::Span<const Source> messages, uint64_t shared,
           Buffer out) const {
    const TensorInfo chosen = Chosen(tensor);
    const Scratch scratch(chosen.count, out.type);
    const T* const few = scratch.buffer().as<T>().data();
    T* const sum = out.as<T>().data();
    // For the mean over senders: the weight of the messages that have chosen each entry.
    const SenderWeights weights(messages);
    const Scratch counted(over_senders_ ? tensor.count : 0, out.type);
    T* const senders = counted.buffer().as<T>().data();
    if (over_senders_) {
      ops::Zero(counted.buffer());
      for (const Source& message : messages) {
        const T relative = static_cast<T>(weights.Of(message));
        const auto count = [=](int64_t entry, int64_t) { senders[entry] += relative; };
        if (!VisitChosen(tensor, message.values, count)) return false;
      }
    }
    const T all = static_cast<T>(weights.total());
    for (const Source& message : messages) {
      if (!Decode(chosen, message.values, shared, scratch.buffer()).ok()) return false;
      const T weight = static_cast<T>(message.weight);
      const auto add = [=](int64_t entry, int64_t i) {
        const T share = over_senders_ && weight != 0 ? weight * (all / senders[entry]) : weight;
        sum[entry] += share * few[i];
      };
      if (!VisitChosen(tensor, message.values, add)) return false;
    }
    return true;
  }

  const TopKShare share_;
  const int64_t side_;  // of a full tile; 0 without tiles
  const bool over_senders_;
  const std::unique_ptr<Compressor> values_;  // null: values are sent as they are
};

STARLING_REGISTER_PLUGIN(Compressor, TopK, TopKConfig,
                         PluginFacts{"top_k",
                                     "top-k sparsification: the entries of largest magnitude",
                                     "Stich, Cordonnier, Jaggi, NeurIPS 2018"});

}  // namespace
}  // namespace starling
