// Compressor "python": a starling.Compressor. The length of a message is learnt from a trial for
// each shape and type.
#include "comm/compressor.h"

#include <pybind11/stl.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <numeric>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "comm/compressors/messages.h"
#include "core/registry.h"
#include "python/parts/part.h"

namespace starling {
namespace {

namespace py = pybind11;

// Inside another compressor, tensors have a count and no shape.
std::vector<int64_t> ShapeOf(const TensorInfo& tensor) {
  const int64_t count =
      std::accumulate(tensor.shape.begin(), tensor.shape.end(), int64_t{1}, std::multiplies<>());
  return count == tensor.count ? tensor.shape : std::vector<int64_t>{tensor.count};
}

class PythonCompressor final : public Compressor {
 public:
  static absl::StatusOr<std::unique_ptr<Compressor>> Create(const PythonPartConfig& config,
                                                            const Context&) {
    auto made = std::make_unique<PythonCompressor>();
    ASSIGN_OR_RETURN(made->part_, PythonPart::Make(config, kKind));
    return made;
  }

  absl::Status CheckTensor(const TensorInfo& tensor, DType type) const override {
    return Length(tensor, type).status();
  }

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    return Length(tensor, type).value_or(tensor.count * SizeOf(type));
  }

  absl::Status TryEncode(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
                         Buffer message) const override {
    RETURN_IF_ERROR(CheckTensor(tensor, values.type));
    if (tensor.count == 0) return absl::OkStatus();
    return part_.Call("encode", [&](const py::object& adapter) {
      adapter.attr("encode")(ShapeOf(tensor), LendToPython(values), streams.shared, streams.own,
                             LendToPython(message));
    });
  }

  // For plug-ins that do not call TryEncode. They learn of an error from AddDecoded.
  void Encode(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
              Buffer message) const override {
    const absl::Status status = TryEncode(tensor, values, streams, message);
    const std::lock_guard<std::mutex> lock(mutex_);
    unreported_.Update(status);
  }

  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages,
                          uint64_t shared, Buffer out) const override {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      RETURN_IF_ERROR(unreported_);
    }
    ASSIGN_OR_RETURN(const int64_t bytes, Length(tensor, out.type));
    RETURN_IF_ERROR(CheckLengths("python", tensor, messages, bytes));
    if (tensor.count == 0) return absl::OkStatus();
    return part_.Call("decode", [&](const py::object& adapter) {
      for (const Source& message : messages) {
        adapter.attr("add")(ShapeOf(tensor), LendToPython(message.values), message.weight, shared,
                            LendToPython(out));
      }
    });
  }

 private:
  absl::StatusOr<int64_t> Length(const TensorInfo& tensor, DType type) const {
    if (tensor.count == 0) return 0;
    const Form form = {ShapeOf(tensor), type};
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      const auto known = lengths_.find(form);
      if (known != lengths_.end()) return known->second;
    }
    absl::StatusOr<int64_t> length;
    if (PyGILState_Check() != 0) {
      length = Try(form);
    } else {
      // A time-only simulation asks from small stacks of its own, on which Python cannot run.
      std::thread([&] { length = Try(form); }).join();
    }
    const std::lock_guard<std::mutex> lock(mutex_);
    return lengths_.emplace(form, length).first->second;
  }

  using Form = std::pair<std::vector<int64_t>, DType>;

  absl::StatusOr<int64_t> Try(const Form& form) const {
    const std::string type(DTypeName(form.second));
    int64_t bytes = 0;
    RETURN_IF_ERROR(part_.Call("encode", [&](const py::object& adapter) {
      bytes = adapter.attr("try_encode")(form.first, type).cast<int64_t>();
    }));
    RETURN_IF_ERROR(part_.Call("decode", [&](const py::object& adapter) {
      adapter.attr("try_decode")(form.first, type);
    }));
    return bytes;
  }

  PythonPart part_;

  mutable std::mutex mutex_;  // Nobody calls Python with it.
  mutable std::map<Form, absl::StatusOr<int64_t>> lengths_;
  mutable absl::Status unreported_;
};

STARLING_REGISTER_PLUGIN(Compressor, PythonCompressor, PythonPartConfig,
                         PluginFacts{"python", "a starling.Compressor of yours (file, make)"});

}  // namespace
}  // namespace starling
