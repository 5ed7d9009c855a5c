// The defaults that let a compressor implement either the current or the deprecated interface.
#include "comm/compressor.h"

#include "glog/logging.h"

namespace starling {
namespace {

absl::Status NotTheDeprecatedInterface() {
  return absl::UnimplementedError(
      "this compressor lacks the deprecated interface; call the Encode and AddDecoded that take a "
      "TensorInfo (comm/compressor.h)");
}

}  // namespace

int64_t Compressor::Bytes(const TensorInfo& tensor, DType /*type*/) const {
  const int64_t bytes = MaxBytes(tensor.count);
  CHECK_GE(bytes, 0) << "a compressor must override Bytes";
  return bytes;
}

// Writes nothing for a compressor with the deprecated interface, whose AddDecoded then refuses.
void Compressor::Encode(const TensorInfo& tensor, Buffer /*values*/,
                        const MessageStreams& /*streams*/, Buffer /*message*/) const {
  CHECK_GE(MaxBytes(tensor.count), 0) << "a compressor must override Encode";
}

absl::Status Compressor::AddDecoded(const TensorInfo& /*tensor*/,
                                    absl::Span<const Source> /*messages*/, uint64_t /*shared*/,
                                    Buffer /*out*/) const {
  return absl::UnimplementedError(
      "mixing.compressor needs a compressor with Bytes and with the Encode and AddDecoded that "
      "take a TensorInfo (comm/compressor.h)");
}

absl::Status Compressor::CheckTensor(const TensorInfo& /*tensor*/, DType /*type*/) const {
  return absl::OkStatus();
}

absl::Status Compressor::TryEncode(const TensorInfo& tensor, Buffer values,
                                   const MessageStreams& streams, Buffer message) const {
  Encode(tensor, values, streams, message);
  return absl::OkStatus();
}

double Compressor::contraction(int64_t /*n*/) const { return 0; }

int64_t Compressor::MaxBytes(int64_t /*n*/) const { return -1; }

absl::StatusOr<int64_t> Compressor::Encode(Buffer /*in*/, uint64_t /*stream*/, Buffer /*wire*/) {
  return NotTheDeprecatedInterface();
}

absl::Status Compressor::AddDecoded(Buffer /*wire*/, uint64_t /*stream*/, double /*weight*/,
                                    Buffer /*out*/) {
  return NotTheDeprecatedInterface();
}

absl::Status Compressor::VisitState(StateVisitor* /*visitor*/) { return absl::OkStatus(); }

}  // namespace starling
