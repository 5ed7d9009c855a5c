#include "python/loop/python_calls.h"

#include <pybind11/stl.h>

#include <exception>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "core/memory/thread_room.h"
#include "core/status.h"
#include "python/engine/bindings.h"
#include "python/loop/torch_device.h"

namespace starling {
namespace {

namespace py = pybind11;

// What Python has raised below the engine's current call. Its caller gets it as it was, be it a
// KeyboardInterrupt or torch's OutOfMemoryError.
thread_local std::exception_ptr raised;

py::list ListOf(const TorchTransport::Messages& messages) {
  py::list list;
  for (const auto& [worker, buffer] : messages)
    list.append(py::make_tuple(worker, ToPython(buffer)));
  return list;
}

// A TorchTransport that calls Python's ProcessGroupCommunicator.
class PythonTransport final : public TorchTransport {
 public:
  explicit PythonTransport(py::handle transport) : transport_(transport) {}

  absl::StatusOr<int64_t> Exchange(const Messages& sends, const Messages& receives) override {
    int64_t ticket = 0;
    RETURN_IF_ERROR(InPython([&] {
      ticket = transport_.attr("exchange")(ListOf(sends), ListOf(receives)).cast<int64_t>();
    }));
    return ticket;
  }

  absl::StatusOr<std::optional<int64_t>> AllReduce(absl::Span<const int> group,
                                                   Buffer values) override {
    std::optional<int64_t> ticket;
    RETURN_IF_ERROR(InPython([&] {
      ticket =
          transport_
              .attr("all_reduce")(std::vector<int>(group.begin(), group.end()), ToPython(values))
              .cast<std::optional<int64_t>>();
    }));
    return ticket;
  }

  absl::Status Wait(int64_t ticket) override {
    return InPython([&] { transport_.attr("wait")(ticket); });
  }

 private:
  const py::handle transport_;
};

absl::StatusOr<void*> AllocateBy(const char* function, int64_t bytes) {
  uintptr_t address = 0;
  RETURN_IF_ERROR(InPython([&] { address = DeviceFunction(function)(bytes).cast<uintptr_t>(); }));
  return MemoryAt(address);
}

absl::StatusOr<void*> Allocate(int64_t bytes) { return AllocateBy("allocate", bytes); }
absl::StatusOr<void*> AllocatePageLocked(int64_t bytes) {
  return AllocateBy("allocate_page_locked", bytes);
}

void Free(void* memory) {
  if (Py_IsInitialized() == 0) return;
  const py::gil_scoped_acquire gil;
  const py::error_scope pending;
  try {
    DeviceFunction("free")(AddressOf(memory));
  } catch (py::error_already_set& error) {
    error.discard_as_unraisable("freeing GPU memory");
  }
}

double Run(const char* name, const std::vector<double>& numbers,
           const std::vector<Buffer>& buffers) {
  double result = 0;
  InPython([&] {
    py::list list;
    for (const Buffer& buffer : buffers) list.append(ToPython(buffer));
    result = DeviceFunction("run")(name, numbers, list).cast<double>();
  }).IgnoreError();  // InEngine raises it.
  return result;
}

}  // namespace

absl::Status InPython(const std::function<void()>& body) {
  if (raised == nullptr) {
    const py::gil_scoped_acquire gil;
    try {
      body();
      return absl::OkStatus();
    } catch (const std::exception&) {
      raised = std::current_exception();
    }
  }
  return absl::AbortedError("Python has raised an exception");
}

void InEngine(const std::function<absl::Status()>& body) {
  absl::Status status;
  {
    const py::gil_scoped_release unlocked;
    try {
      status = body();
    } catch (const std::system_error& error) {
      if (!IsRefusedThread(error)) throw;
      status = RefusedThread();
    }
  }
  if (raised != nullptr) std::rethrow_exception(std::exchange(raised, nullptr));
  RaiseIfError(status);
}

uintptr_t AddressOf(const void* memory) { return reinterpret_cast<uintptr_t>(memory); }
void* MemoryAt(uintptr_t address) {
  return reinterpret_cast<void*>(address);  // NOLINT(performance-no-int-to-ptr)
}

py::tuple ToPython(Buffer buffer) {
  return py::make_tuple(AddressOf(buffer.data), buffer.count, std::string(DTypeName(buffer.type)));
}

py::object DeviceFunction(const char* name) {
  return py::module_::import("starling._base.gpu._device").attr(name);
}

absl::Status UseDeviceOfScript() {
  return UseTorchDevice({Allocate, AllocatePageLocked, Free, Run});
}

std::unique_ptr<TorchTransport> MakePythonTransport(py::handle transport) {
  return std::make_unique<PythonTransport>(transport);
}

}  // namespace starling
