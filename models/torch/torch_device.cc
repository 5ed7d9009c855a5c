#include "models/torch/torch_device.h"

#include "ATen/Context.h"
#include "absl/strings/str_cat.h"
#include "core/device/device.h"
#include "core/installed.h"
#include "torch/version.h"

namespace starling {
namespace {

TorchDevice* linked = nullptr;

}  // namespace

void SetTf32(bool allowed) {
  at::globalContext().setAllowTF32CuBLAS(allowed);
  at::globalContext().setAllowTF32CuDNN(allowed);
}

TorchDevice* LinkedTorchDevice() { return linked; }

bool LinkTorchDevice(TorchDevice* device) {
  linked = device;
  return true;
}

absl::StatusOr<TorchDevice*> TorchDeviceFor(absl::string_view model) {
  if (linked == nullptr) {
    return absl::FailedPreconditionError(absl::StrCat(
        "model \"", model, "\" cannot compute on a GPU: this program was built with LibTorch ",
        TORCH_VERSION, " without CUDA. ",
        Remedy("Build it with --config=cuda and a LibTorch that has CUDA, "
               "e.g. pip's: LIBTORCH_HOME=.../site-packages/torch ./bazelw build --config=cuda ...",
               kInstallWithCuda)));
  }
  if (LinkedDevice() == nullptr) {
    return absl::FailedPreconditionError(absl::StrCat(
        "model \"", model, "\" cannot compute on a GPU: this machine has none that CUDA can use"));
  }
  return linked;
}

}  // namespace starling
