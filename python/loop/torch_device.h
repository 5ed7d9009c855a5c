// A Device whose memory and operations are torch's (starling/_base/gpu/_device.py), so that
// algorithms run on GPUs without CUDA code of ours. All work goes to torch's current stream.
#ifndef PYTHON_LOOP_TORCH_DEVICE_H_
#define PYTHON_LOOP_TORCH_DEVICE_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "comm/blockwise_compressor.h"
#include "comm/compressor_kernels.h"
#include "core/buffer.h"
#include "core/config/plugin_ref.pb.h"

namespace starling {

// The callbacks through which the device allocates memory and runs operations in torch.
struct TorchOperations {
  absl::StatusOr<void*> (*allocate)(int64_t bytes);
  absl::StatusOr<void*> (*allocate_page_locked)(int64_t bytes);
  void (*free)(void* memory);  // of either kind

  // Runs the operation `name`, and returns its result or 0. Device has no way to report an error of
  // an operation, so `run` keeps it for the engine's caller.
  double (*run)(const char* name, const std::vector<double>& numbers,
                const std::vector<Buffer>& buffers);
};

// Makes it this process's device. FAILED_PRECONDITION if the process has another one.
absl::Status UseTorchDevice(const TorchOperations& operations);

// Returns the GPU's code for a resolved compressor (starling/_base/gpu/_compressors.py), or null if
// it has none. The device must be in use, and `on_host` must outlive the result.
std::unique_ptr<CompressorKernels> TorchKernelsOf(const PluginRef& compressor,
                                                  const Compressor& on_host);

// Returns the members of each run in their order, which is how Python holds runs.
std::vector<int64_t> NumbersOfRuns(absl::Span<const BlockRun> runs);

}  // namespace starling

#endif  // PYTHON_LOOP_TORCH_DEVICE_H_
