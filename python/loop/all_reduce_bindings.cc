// Python bindings of the compressor hadamard and of the all-reduce on it, for DDP's hooks
// (starling/_ddp/_quantized.py).
#include <pybind11/stl.h>

#include <cstdint>
#include <memory>
#include <numeric>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "comm/two_stage_all_reduce.h"
#include "core/plugin_table.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "google/protobuf/text_format.h"
#include "python/engine/bindings.h"
#include "python/loop/python_calls.h"
#include "python/loop/torch_communicator.h"
#include "python/loop/torch_device.h"

namespace starling {
namespace {

namespace py = pybind11;

using PythonBuffer = std::tuple<uintptr_t, int64_t, std::string>;  // as from ToPython
using PythonRanges = std::vector<std::pair<int64_t, int64_t>>;

Buffer FromPython(const PythonBuffer& given, Place place) {
  const auto& [address, count, name] = given;
  for (const DType type : {DType::kF32, DType::kF64, DType::kF16, DType::kBF16, DType::kByte}) {
    if (DTypeName(type) == name) return {MemoryAt(address), count, type, place};
  }
  throw py::type_error(name + " cannot be quantized");
}

std::vector<Range> FromPython(const PythonRanges& given) {
  std::vector<Range> ranges;
  ranges.reserve(given.size());
  for (const auto& [offset, count] : given) ranges.push_back({offset, count});
  return ranges;
}

uint64_t SignsOfSeed(uint64_t seed) { return StreamKey(seed, Purpose::kCompression, 0, 0); }

std::vector<Range> ConsecutiveTensors(const std::vector<int64_t>& sizes) {
  std::vector<Range> tensors;
  tensors.reserve(sizes.size());
  int64_t offset = 0;
  for (const int64_t size : sizes) {
    tensors.push_back({offset, size});
    offset += size;
  }
  return tensors;
}

absl::StatusOr<PluginRef> HadamardWith(int bits) {
  PluginRef ref;
  ref.set_name("hadamard");
  ASSIGN_OR_RETURN(const PluginInfo* info,
                   PluginTable::Global().Get(Compressor::kKind, ref.name()));
  const std::unique_ptr<google::protobuf::Message> config(info->default_config->New());
  CHECK(google::protobuf::TextFormat::ParseFromString(absl::StrCat("bits: ", bits), config.get()));
  ref.mutable_config()->PackFrom(*config);
  return ref;
}

// The compressor hadamard, with its twin in torch's operations if it is for a GPU.
class ScriptCodec {
 public:
  ScriptCodec(int bits, bool on_gpu) : place_(on_gpu ? Place::kDevice : Place::kHost) {
    const PluginRef ref = ValueOrRaise(HadamardWith(bits));
    compressor_ = ValueOrRaise(Registry<Compressor>::Global().Create(ref, {}));
    if (!on_gpu) return;
    InEngine([&] {
      RETURN_IF_ERROR(UseDeviceOfScript());
      kernels_ = TorchKernelsOf(ref);
      return absl::OkStatus();
    });
  }

  Place place() const { return place_; }
  const BlockwiseCompressor* on_host() const { return TwoStageCompressor(compressor_.get(), 0); }
  const BlockCodec* kernels() const { return dynamic_cast<const BlockCodec*>(kernels_.get()); }

  int64_t Bytes(const PythonRanges& tensors, bool is_float64) const {
    TensorInfo tensor;
    int64_t bytes = 0;
    for (const auto& [offset, count] : tensors) {
      tensor.count = count;
      bytes += compressor_->Bytes(tensor, is_float64 ? DType::kF64 : DType::kF32);
    }
    return bytes;
  }

  void Encode(const PythonRanges& tensors, const PythonBuffer& values, uint64_t seed,
              const PythonBuffer& message) const {
    const Buffer from = FromPython(values, place_);
    const Buffer to = FromPython(message, place_);
    InEngine([&] {
      codec().EncodeBlocks(FromPython(tensors), from, SignsOfSeed(seed), to);
      return absl::OkStatus();
    });
  }

  void Decode(const PythonRanges& tensors,
              const std::vector<std::pair<double, PythonBuffer>>& messages, uint64_t seed,
              const PythonBuffer& out) const {
    std::vector<Source> sources;
    sources.reserve(messages.size());
    for (const auto& [weight, message] : messages) {
      sources.push_back({weight, FromPython(message, place_)});
    }
    const Buffer to = FromPython(out, place_);
    InEngine([&] {
      const bool is_whole =
          codec().DecodeBlocks(FromPython(tensors), sources, SignsOfSeed(seed), to);
      return is_whole ? absl::OkStatus() : absl::DataLossError("a message was damaged on its way");
    });
  }

 private:
  const BlockCodec& codec() const { return kernels() != nullptr ? *kernels() : *on_host(); }

  const Place place_;
  std::unique_ptr<Compressor> compressor_;
  std::unique_ptr<CompressorKernels> kernels_;
};

NodeRanks NodesOfAll(const std::vector<int>& node_of_rank) {
  std::vector<int> ranks(node_of_rank.size());
  std::iota(ranks.begin(), ranks.end(), 0);
  return GroupByNode(ranks, node_of_rank);
}

// A TwoStageAllReduce over a script's processes. The caller keeps `transport` alive.
class ScriptAllReduce {
 public:
  ScriptAllReduce(const ScriptCodec& codec, py::handle transport,
                  const std::vector<int>& node_of_rank, int rank, uint64_t seed)
      : transport_(MakePythonTransport(transport)),
        comm_(rank, static_cast<int>(node_of_rank.size()), codec.place(), transport_.get()),
        all_reduce_(&comm_, NodesOfAll(node_of_rank), {codec.on_host(), codec.kernels(), seed}) {}

  void Begin(int64_t step, int pass, double weight, int index, const std::vector<int64_t>& sizes,
             const PythonBuffer& values) {
    const Buffer bucket = FromPython(values, comm_.place());
    InEngine([&] {
      return all_reduce_.Begin({step, pass, weight}, index, ConsecutiveTensors(sizes), bucket);
    });
  }

  void Finish() {
    InEngine([&] { return all_reduce_.Finish(); });
  }

  int64_t bytes_sent() const { return comm_.bytes_sent(Traffic::kTraining); }

 private:
  const std::unique_ptr<TorchTransport> transport_;
  TorchCommunicator comm_;
  TwoStageAllReduce all_reduce_;
};

}  // namespace

STARLING_BINDINGS(module) {
  py::class_<ScriptCodec>(module, "HadamardCodec")
      .def(py::init<int, bool>())
      .def("bytes", &ScriptCodec::Bytes)
      .def("encode", &ScriptCodec::Encode)
      .def("decode", &ScriptCodec::Decode);
  py::class_<ScriptAllReduce>(module, "TwoStageAllReduce")
      .def(py::init<const ScriptCodec&, py::handle, const std::vector<int>&, int, uint64_t>(),
           py::keep_alive<1, 2>())
      .def("begin", &ScriptAllReduce::Begin)
      .def("finish", &ScriptAllReduce::Finish)
      .def("bytes_sent", &ScriptAllReduce::bytes_sent);
}

}  // namespace starling
