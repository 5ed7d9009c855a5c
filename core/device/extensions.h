// What a Device may offer beyond device.h, by also deriving from a class of this file.
#ifndef CORE_DEVICE_EXTENSIONS_H_
#define CORE_DEVICE_EXTENSIONS_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/device/device.h"

namespace starling {

// Returns the linked device as an `Extension`, or null if it is none.
template <typename Extension>
Extension* DeviceAs() {
  return dynamic_cast<Extension*>(LinkedDevice());
}

// The device's queues are CUDA streams, so the kernels of plug-ins can be launched on them.
class LaunchesKernels {
 public:
  virtual ~LaunchesKernels() = default;
};

// The device's version of core/ops/matrix_product.h.
class MultipliesMatrices {
 public:
  // Element (i, j) is values[i * down + j * across].
  struct Strided {
    Buffer values;
    int64_t rows, columns, down, across;
  };

  virtual ~MultipliesMatrices() = default;

  // out <- a b, row-major. No extent is 0.
  virtual void MatrixProduct(const Strided& a, const Strided& b, Buffer out, Queue* queue) = 0;
};

// An optimizer's elementwise update with the numbers of one step.
struct NamedRule {
  const char* name;
  std::vector<double> numbers;
};

// The device has its own version of each rule that Starling's optimizers name.
class RunsNamedRules {
 public:
  virtual ~RunsNamedRules() = default;

  // `buffers` are x, the gradient and the optimizer's state, all equally long.
  virtual void RunRule(const NamedRule& rule, absl::Span<const Buffer> buffers) = 0;
};

// A vector of the device may lie in several tensors of a script, which only copies span cheaply.
class ScattersVectors {
 public:
  virtual ~ScattersVectors() = default;

  virtual bool IsScattered(Buffer vector) const = 0;
};

class Normalizes {
 public:
  virtual ~Normalizes() = default;

  // x <- x / (|x| + eps), without making the host wait.
  virtual void Normalize(double eps, Buffer x) = 0;
};

}  // namespace starling

#endif  // CORE_DEVICE_EXTENSIONS_H_
