#include "python/loop/torch_device.h"

#include <string>

#include "comm/block_kernels.h"
#include "comm/blockwise_compressor.h"
#include "core/device/device.h"
#include "core/device/extensions.h"
#include "google/protobuf/util/json_util.h"

namespace starling {
namespace {

TorchOperations torch;

Buffer Bytes(const void* data, int64_t count) {
  return {const_cast<void*>(data), count, DType::kByte, Place::kDevice};
}

// A Device that forwards its allocations and operations to torch.
class TorchDevice final : public Device,
                          public MultipliesMatrices,
                          public Normalizes,
                          public RunsNamedRules,
                          public ScattersVectors {
 public:
  int cards() const override { return 1; }
  absl::Status UseCard(int) override { return absl::OkStatus(); }
  int CurrentCard() const override { return 0; }
  std::string Description() const override { return "the device of the model's parameters"; }
  std::vector<CardLink> Links() const override { return {}; }

  absl::StatusOr<void*> Allocate(int64_t bytes) override { return torch.allocate(bytes); }
  void Free(void* memory) override { torch.free(memory); }
  absl::StatusOr<void*> AllocateOnHost(int64_t bytes) override {
    return torch.allocate_page_locked(bytes);
  }
  void FreeOnHost(void* memory) override { torch.free(memory); }

  // There is one stream, and torch's copies to the host wait for it.
  absl::StatusOr<Queue*> NewQueue() override { return static_cast<Queue*>(nullptr); }
  void DeleteQueue(Queue*) override {}
  Event* Record(Queue*) override { return nullptr; }
  void HoldBack(Queue*, Event*) override {}
  bool HasPassed(Event*) override { return true; }
  absl::Status WaitFor(Event*) override { return absl::OkStatus(); }
  void DeleteEvent(Event*) override {}
  absl::Status Wait(Queue*) override { return absl::OkStatus(); }

  void Copy(const void* from, void* to, int64_t bytes, Queue* queue) override {
    Convert(Bytes(from, bytes), Bytes(to, bytes), queue);
  }
  void Zero(void* memory, int64_t bytes, Queue*) override {
    torch.run("zero", {}, {Bytes(memory, bytes)});
  }
  void Convert(Buffer from, Buffer to, Queue*) override { torch.run("convert", {}, {from, to}); }
  void WeightedSum(absl::Span<const Source> sources, Buffer out, Queue*) override {
    std::vector<double> weights;
    std::vector<Buffer> buffers = {out};
    for (const Source& source : sources) {
      weights.push_back(source.weight);
      buffers.push_back(source.values);
    }
    torch.run("weighted_sum", weights, buffers);
  }
  void Axpy(double a, Buffer x, Buffer y, Queue* queue) override {
    WeightedSum({{1, y}, {a, x}}, y, queue);
  }
  void Scale(double a, Buffer x, Queue* queue) override { WeightedSum({{a, x}}, x, queue); }
  void Add(Buffer x, Buffer y, Queue* queue) override { Axpy(1, x, y, queue); }
  void Mul(Buffer x, Buffer y, Queue*) override { torch.run("multiply", {}, {x, y}); }
  double Dot(Buffer x, Buffer y, Queue*) override { return torch.run("dot", {}, {x, y}); }
  double SquaredDistance(Buffer x, Buffer y, Queue*) override {
    return torch.run("squared_distance", {}, {x, y});
  }
  void SumsOfSquares(Buffer x, Buffer pieces, Buffer sums, Queue*) override {
    torch.run("sums_of_squares", {}, {x, pieces, sums});
  }
  void ScaleToNorm(double limit, Buffer sums, Buffer x, Queue*) override {
    torch.run("scale_to_norm", {limit}, {sums, x});
  }
  void MatrixProduct(const Strided& a, const Strided& b, Buffer out, Queue*) override {
    const std::vector<int64_t> forms = {a.rows, a.columns, a.down, a.across,
                                        b.rows, b.columns, b.down, b.across};
    torch.run("matrix_product", {forms.begin(), forms.end()}, {a.values, b.values, out});
  }
  void Normalize(double eps, Buffer x) override { torch.run("normalize", {eps}, {x}); }
  void RunRule(const NamedRule& rule, absl::Span<const Buffer> buffers) override {
    torch.run(rule.name, rule.numbers, {buffers.begin(), buffers.end()});
  }
  bool IsScattered(Buffer vector) const override {
    return torch.run("is_scattered", {}, {vector}) != 0;
  }

  // Only the trainer and its models call these, so `run` answers with an error.
  bool AllFinite(Buffer, Queue*) override { return torch.run("all_finite", {}, {}) != 0; }
  void ScaleOrZero(double, Buffer, Buffer, Queue*) override { torch.run("scale_or_zero", {}, {}); }
  void RandomMask(uint64_t, uint32_t, double, Buffer, Queue*) override {
    torch.run("random_mask", {}, {});
  }
};

// Compressor kernels that Python launches. The name of each operation ends in the compressor's
// config, as JSON.
class TorchKernels : public CompressorKernels {
 public:
  explicit TorchKernels(const std::string& config)
      : encode_("encode " + config), add_decoded_("add_decoded " + config) {}

  int64_t ScratchBytes(int64_t, DType) const override { return 0; }

  void Encode(Buffer values, const MessageStreams& streams, Buffer message,
              Buffer scratch) const override {
    EncodeTensor({}, values, streams, message, scratch);
  }
  void AddDecoded(absl::Span<const Source> messages, uint64_t shared, Buffer out,
                  Buffer scratch) const override {
    AddDecodedTensor({}, messages, shared, out, scratch);
  }

  void EncodeTensor(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
                    Buffer message, Buffer) const override {
    torch.run(encode_.c_str(), Numbers(tensor, {streams.shared, streams.own}), {values, message});
  }
  void AddDecodedTensor(const TensorInfo& tensor, absl::Span<const Source> messages,
                        uint64_t shared, Buffer out, Buffer) const override {
    std::vector<double> numbers = Numbers(tensor, {shared});
    std::vector<Buffer> buffers = {out};
    for (const Source& message : messages) {
      numbers.push_back(message.weight);
      buffers.push_back(message.values);
    }
    torch.run(add_decoded_.c_str(), numbers, buffers);
  }

 private:
  // Returns the tensor's rows, and then each stream's lower and upper half, which doubles can hold.
  static std::vector<double> Numbers(const TensorInfo& tensor, absl::Span<const uint64_t> streams) {
    std::vector<double> numbers(1,
                                tensor.shape.size() < 2 ? 1 : static_cast<double>(tensor.shape[0]));
    for (const uint64_t stream : streams) {
      numbers.push_back(static_cast<uint32_t>(stream));
      numbers.push_back(static_cast<uint32_t>(stream >> 32));
    }
    return numbers;
  }

  const std::string encode_;
  const std::string add_decoded_;
};

// The operations of a compressor on runs of blocks (starling/_base/gpu/_blockwise.py).
class BlockwiseTorchKernels final : public BlockKernels {
 public:
  BlockwiseTorchKernels(const BlockwiseCompressor* on_host, const std::string& config)
      : BlockKernels(on_host),
        encode_blocks_("encode_blocks " + config),
        decode_blocks_("decode_blocks " + config) {}

  void EncodeBlocks(absl::Span<const BlockRun> runs, Buffer values, uint64_t shared,
                    Buffer message) const override {
    torch.run(encode_blocks_.c_str(), RunsAndStream(runs, shared), {values, message});
  }
  bool DecodeBlocks(absl::Span<const BlockRun> runs, absl::Span<const Source> messages,
                    uint64_t shared, bool adds, Buffer out) const override {
    std::vector<double> numbers = RunsAndStream(runs, shared);
    numbers.push_back(adds ? 1 : 0);
    std::vector<Buffer> buffers = {out};
    for (const Source& message : messages) {
      numbers.push_back(message.weight);
      buffers.push_back(message.values);
    }
    torch.run(decode_blocks_.c_str(), numbers, buffers);
    return true;
  }

 private:
  static std::vector<double> RunsAndStream(absl::Span<const BlockRun> runs, uint64_t stream) {
    const std::vector<int64_t> of_runs = NumbersOfRuns(runs);
    std::vector<double> numbers(of_runs.begin(), of_runs.end());
    numbers.push_back(static_cast<uint32_t>(stream));
    numbers.push_back(static_cast<uint32_t>(stream >> 32));
    return numbers;
  }

  const std::string encode_blocks_;
  const std::string decode_blocks_;
};

absl::StatusOr<Device*> TheTorchDevice() {
  static auto* const device = new TorchDevice;
  return device;
}

}  // namespace

std::vector<int64_t> NumbersOfRuns(absl::Span<const BlockRun> runs) {
  std::vector<int64_t> numbers;
  for (const auto& [tensor, blocks, elements, bytes] : runs) {
    numbers.insert(numbers.end(), {tensor.offset, tensor.rows, tensor.columns});
    for (const Range& range : {blocks, elements, bytes}) {
      numbers.insert(numbers.end(), {range.offset, range.count});
    }
  }
  return numbers;
}

absl::Status UseTorchDevice(const TorchOperations& operations) {
  // Not before main: the program shares this library, and must not take this for a GPU of its own.
  if (!HasDeviceLibrary()) {
    torch = operations;
    LinkDevice("torch", TheTorchDevice);
  }
  if (LinkedDevice() == *TheTorchDevice()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "this package was built with --config=cuda; starling.Optimizer needs one built without it");
}

std::unique_ptr<CompressorKernels> TorchKernelsOf(const PluginRef& compressor,
                                                  const Compressor& on_host) {
  std::string config;
  const bool is_known = google::protobuf::util::MessageToJsonString(compressor, &config).ok() &&
                        torch.run(("knows " + config).c_str(), {}, {}) != 0;
  if (!is_known) return nullptr;
  if (const auto* const blockwise = dynamic_cast<const BlockwiseCompressor*>(&on_host)) {
    return std::make_unique<BlockwiseTorchKernels>(blockwise, config);
  }
  return std::make_unique<TorchKernels>(config);
}

}  // namespace starling
