#include "comm/compressor.h"

namespace starling {

absl::Status Compressor::CheckTensor(const TensorInfo& /*tensor*/, DType /*type*/) const {
  return absl::OkStatus();
}

absl::Status Compressor::TryEncode(const TensorInfo& tensor, Buffer values,
                                   const MessageStreams& streams, Buffer message) const {
  Encode(tensor, values, streams, message);
  return absl::OkStatus();
}

}  // namespace starling
