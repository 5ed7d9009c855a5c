// GPU kernels of a compressor. One without them runs on the CPU, on copies of the GPU's buffers
// (optim/bucket_messages.h).
#ifndef COMM_COMPRESSOR_KERNELS_H_
#define COMM_COMPRESSOR_KERNELS_H_

#include <cstdint>
#include <memory>

#include "absl/types/span.h"
#include "comm/compressor.h"
#include "core/buffer.h"
#include "core/device/extensions.h"
#include "core/layout.h"

namespace starling {

// Writes and reads the messages of its Compressor. All buffers are on the GPU, no tensor is empty,
// and calls only add work to the current queue. So a damaged message cannot be reported: it puts a
// NaN into `out`.
class CompressorKernels {
 public:
  virtual ~CompressorKernels() = default;

  // Returns the size of `scratch` for a tensor of `count` elements. It is aligned to 8 bytes.
  virtual int64_t ScratchBytes(int64_t count, DType type) const = 0;

  virtual void Encode(Buffer values, const MessageStreams& streams, Buffer message,
                      Buffer scratch) const = 0;
  virtual void AddDecoded(absl::Span<const Source> messages, uint64_t shared, Buffer out,
                          Buffer scratch) const = 0;

  // The engine calls these, for kernels that need the tensor's shape.
  virtual void EncodeTensor(const TensorInfo& /*tensor*/, Buffer values,
                            const MessageStreams& streams, Buffer message, Buffer scratch) const {
    Encode(values, streams, message, scratch);
  }
  virtual void AddDecodedTensor(const TensorInfo& /*tensor*/, absl::Span<const Source> messages,
                                uint64_t shared, Buffer out, Buffer scratch) const {
    AddDecoded(messages, shared, out, scratch);
  }
};

// A second base class of a Compressor that has kernels.
class OffersKernels {
 public:
  virtual ~OffersKernels() = default;

  // Returns null if they are not linked, or do not cover this compressor's options. They must not
  // outlive it.
  virtual std::unique_ptr<CompressorKernels> MakeKernels() const = 0;
};

// Returns null if `compressor` has no kernels that the linked device can launch.
inline std::unique_ptr<CompressorKernels> KernelsOf(const Compressor& compressor) {
  const auto* const offer = dynamic_cast<const OffersKernels*>(&compressor);
  if (offer == nullptr || DeviceAs<LaunchesKernels>() == nullptr) return nullptr;
  return offer->MakeKernels();
}

}  // namespace starling

#endif  // COMM_COMPRESSOR_KERNELS_H_
