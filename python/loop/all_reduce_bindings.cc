// Python bindings of the compressors and of the quantized all-reduce (starling/_base/gpu and
// starling/_ddp/_quantized.py).
#include <pybind11/stl.h>

#include <cstdint>
#include <memory>
#include <numeric>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/block_layout.h"
#include "comm/compressors/messages.h"
#include "comm/quantized_all_reduce.h"
#include "core/plugin_table.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "google/protobuf/util/json_util.h"
#include "python/engine/bindings.h"
#include "python/loop/python_calls.h"
#include "python/loop/torch_communicator.h"
#include "python/loop/torch_device.h"

namespace starling {
namespace {

namespace py = pybind11;

using PythonBuffer = std::tuple<uintptr_t, int64_t, std::string>;  // as from ToPython

Buffer FromPython(const PythonBuffer& given, Place place) {
  const auto& [address, count, name] = given;
  for (const DType type : {DType::kF32, DType::kF64, DType::kF16, DType::kBF16, DType::kByte}) {
    if (DTypeName(type) == name) return {MemoryAt(address), count, type, place};
  }
  throw py::type_error(name + " cannot be quantized");
}

// Undoes NumbersOfRuns.
std::vector<BlockRun> RunsFromNumbers(const std::vector<int64_t>& numbers) {
  constexpr size_t kNumbersPerRun = sizeof(BlockRun) / sizeof(int64_t);
  std::vector<BlockRun> runs;
  for (size_t i = 0; i + kNumbersPerRun <= numbers.size(); i += kNumbersPerRun) {
    const int64_t* const n = &numbers[i];
    runs.push_back({{n[0], n[1], n[2]}, {n[3], n[4]}, {n[5], n[6]}, {n[7], n[8]}});
  }
  return runs;
}

// Returns a buffer on the host that ends with the last of `runs`.
Buffer ValuesOfRuns(const std::vector<BlockRun>& runs, uintptr_t address, int type) {
  const int64_t count = runs.empty() ? 0 : runs.back().tensor.offset + runs.back().tensor.count();
  return {MemoryAt(address), count, static_cast<DType>(type), Place::kHost};
}

Buffer MessageOfRuns(const std::vector<BlockRun>& runs, uintptr_t address) {
  const int64_t bytes = runs.empty() ? 0 : runs.back().bytes.offset + runs.back().bytes.count;
  return {MemoryAt(address), bytes, DType::kByte, Place::kHost};
}

std::pair<uint32_t, uint32_t> SignsOfSeed(uint64_t seed) {
  const uint64_t stream = StreamKey(seed, Purpose::kCompression, 0, 0);
  return {static_cast<uint32_t>(stream), static_cast<uint32_t>(stream >> 32)};
}

// The tensors of a flat buffer. Without offsets they follow each other.
struct FlatTensors {
  FlatTensors(const std::vector<std::vector<int64_t>>& shapes,
              const std::vector<int64_t>& offsets) {
    int64_t end = 0;
    for (const std::vector<int64_t>& shape : shapes) {
      matrices.push_back(AsMatrix(offsets.empty() ? end : offsets.at(matrices.size()), shape));
      end += matrices.back().count();
    }
  }

  std::vector<FlatMatrix> matrices;
};

absl::StatusOr<PluginRef> CompressorRef(const std::string& name, const std::string& json) {
  PluginRef ref;
  ref.set_name(name);
  ASSIGN_OR_RETURN(const PluginInfo* info, PluginTable::Global().Get(Compressor::kKind, name));
  const std::unique_ptr<google::protobuf::Message> config(info->default_config->New());
  if (!google::protobuf::util::JsonStringToMessage(json, config.get()).ok()) {
    return absl::InvalidArgumentError(absl::StrCat(json, " is no config of ", name));
  }
  ref.mutable_config()->PackFrom(*config);
  return ref;
}

// A built-in compressor for a vector on the host. Its messages are those of the GPU's kernels.
class HostCompressor {
 public:
  HostCompressor(const std::string& name, const std::string& json)
      : compressor_(ValueOrRaise(
            Registry<Compressor>::Global().Create(ValueOrRaise(CompressorRef(name, json)), {}))) {}

  int64_t Bytes(int64_t count, int type) const {
    return compressor_->Bytes(VectorOf(count), static_cast<DType>(type));
  }

  void Encode(uintptr_t values, int64_t count, int type, uint64_t shared, uint64_t own,
              uintptr_t message) const {
    compressor_->Encode(VectorOf(count), {MemoryAt(values), count, static_cast<DType>(type)},
                        {shared, own}, {MemoryAt(message), Bytes(count, type), DType::kByte});
  }

  // Returns false if a message is damaged.
  bool AddDecoded(const std::vector<std::pair<double, uintptr_t>>& messages, uint64_t shared,
                  uintptr_t out, int64_t count, int type) const {
    std::vector<Source> sources;
    sources.reserve(messages.size());
    for (const auto& [weight, message] : messages) {
      sources.push_back({weight, {MemoryAt(message), Bytes(count, type), DType::kByte}});
    }
    const Buffer sum{MemoryAt(out), count, static_cast<DType>(type)};
    return compressor_->AddDecoded(VectorOf(count), sources, shared, sum).ok();
  }

 private:
  static TensorInfo VectorOf(int64_t count) {
    TensorInfo tensor;
    tensor.shape = {count};
    tensor.count = count;
    return tensor;
  }

  const std::unique_ptr<Compressor> compressor_;
};

// A built-in blockwise compressor, with its kernels if it is for a GPU.
class ScriptCodec {
 public:
  ScriptCodec(const std::string& name, int bits, bool on_gpu)
      : place_(on_gpu ? Place::kDevice : Place::kHost) {
    const PluginRef ref = ValueOrRaise(CompressorRef(name, absl::StrCat("{\"bits\": ", bits, "}")));
    compressor_ = ValueOrRaise(Registry<Compressor>::Global().Create(ref, {}));
    if (!on_gpu) return;
    InEngine([&] {
      RETURN_IF_ERROR(UseDeviceOfScript());
      kernels_ = TorchKernelsOf(ref, *compressor_);
      return absl::OkStatus();
    });
  }

  Place place() const { return place_; }
  const BlockwiseCompressor* on_host() const { return QuantizerOf(compressor_.get(), 0); }
  const BlockCodec* kernels() const { return dynamic_cast<const BlockCodec*>(kernels_.get()); }

  int64_t Bytes(const FlatTensors& tensors, bool is_float64) const {
    return BlockLayout(on_host(), tensors.matrices, is_float64 ? DType::kF64 : DType::kF32).bytes();
  }

  std::vector<int64_t> Runs(const FlatTensors& tensors) const {
    const BlockLayout layout(on_host(), tensors.matrices, DType::kF32);
    return NumbersOfRuns(layout.RunsIn({0, layout.bytes()}));
  }

  // These two take addresses on the host.
  void Encode(const std::vector<int64_t>& numbers, uintptr_t values, int type, uint64_t shared,
              uintptr_t message) const {
    const std::vector<BlockRun> runs = RunsFromNumbers(numbers);
    InEngine([&] {
      on_host()->EncodeBlocks(runs, ValuesOfRuns(runs, values, type), shared,
                              MessageOfRuns(runs, message));
      return absl::OkStatus();
    });
  }

  void Decode(const std::vector<int64_t>& numbers,
              const std::vector<std::pair<double, uintptr_t>>& messages, uint64_t shared, bool adds,
              uintptr_t out, int type) const {
    const std::vector<BlockRun> runs = RunsFromNumbers(numbers);
    std::vector<Source> sources;
    sources.reserve(messages.size());
    for (const auto& [weight, message] : messages) {
      sources.push_back({weight, MessageOfRuns(runs, message)});
    }
    InEngine([&] {
      const bool is_whole =
          on_host()->DecodeBlocks(runs, sources, shared, adds, ValuesOfRuns(runs, out, type));
      return is_whole ? absl::OkStatus() : absl::DataLossError("a message was damaged on its way");
    });
  }

 private:
  const Place place_;
  std::unique_ptr<Compressor> compressor_;
  std::unique_ptr<CompressorKernels> kernels_;
};

NodeRanks NodesOfAll(const std::vector<int>& node_of_rank) {
  std::vector<int> ranks(node_of_rank.size());
  std::iota(ranks.begin(), ranks.end(), 0);
  return GroupByNode(ranks, node_of_rank);
}

QuantizedAllReduce::Options OptionsOf(const ScriptCodec& codec, uint64_t seed) {
  QuantizedAllReduce::Options options{codec.on_host(), codec.kernels(), seed};
  options.waits_beside = codec.place() == Place::kDevice;
  return options;
}

// A QuantizedAllReduce over a script's processes. The caller keeps `transport` alive.
class ScriptAllReduce {
 public:
  ScriptAllReduce(const ScriptCodec& codec, py::handle transport,
                  const std::vector<int>& node_of_rank, int rank, uint64_t seed)
      : transport_(MakePythonTransport(transport)),
        comm_(rank, static_cast<int>(node_of_rank.size()), codec.place(), transport_.get()),
        all_reduce_(&comm_, NodesOfAll(node_of_rank), OptionsOf(codec, seed)) {}

  void Begin(int64_t step, int pass, double weight, int index, const FlatTensors& tensors,
             const PythonBuffer& values) {
    const Buffer bucket = FromPython(values, comm_.place());
    InEngine([&] {
      return all_reduce_.Begin({step, pass, weight}, index, tensors.matrices, bucket);
    });
  }

  void Finish() {
    InEngine([&] { return all_reduce_.Finish(); });
  }

  void RepeatSum(int index, const PythonBuffer& out) {
    const Buffer sum = FromPython(out, comm_.place());
    InEngine([&] { return all_reduce_.RepeatSum(index, sum); });
  }

  int64_t bytes_sent() const { return comm_.bytes_sent(Traffic::kTraining); }

 private:
  const std::unique_ptr<TorchTransport> transport_;
  TorchCommunicator comm_;
  QuantizedAllReduce all_reduce_;
};

}  // namespace

STARLING_BINDINGS(module) {
  module.def("signs_of_seed", SignsOfSeed);
  module.def("share_of", ShareOf);
  py::class_<FlatTensors>(module, "FlatTensors")
      .def(py::init<const std::vector<std::vector<int64_t>>&, const std::vector<int64_t>&>(),
           py::arg("shapes"), py::arg("offsets") = std::vector<int64_t>());
  py::class_<HostCompressor>(module, "HostCompressor")
      .def(py::init<const std::string&, const std::string&>())
      .def("bytes", &HostCompressor::Bytes)
      .def("encode", &HostCompressor::Encode)
      .def("add_decoded", &HostCompressor::AddDecoded);
  py::class_<ScriptCodec>(module, "BlockCodec")
      .def(py::init<const std::string&, int, bool>())
      .def("bytes", &ScriptCodec::Bytes)
      .def("runs", &ScriptCodec::Runs)
      .def("encode", &ScriptCodec::Encode)
      .def("decode", &ScriptCodec::Decode);
  py::class_<ScriptAllReduce>(module, "QuantizedAllReduce")
      .def(py::init<const ScriptCodec&, py::handle, const std::vector<int>&, int, uint64_t>(),
           py::keep_alive<1, 2>())
      .def("begin", &ScriptAllReduce::Begin)
      .def("finish", &ScriptAllReduce::Finish)
      .def("repeat_sum", &ScriptAllReduce::RepeatSum)
      .def("bytes_sent", &ScriptAllReduce::bytes_sent);
}

}  // namespace starling
