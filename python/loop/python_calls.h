// Calls from Python into the engine, and from there back into Python.
#ifndef PYTHON_LOOP_PYTHON_CALLS_H_
#define PYTHON_LOOP_PYTHON_CALLS_H_

#include <pybind11/pybind11.h>

#include <cstdint>
#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "core/buffer.h"
#include "python/loop/torch_communicator.h"

namespace starling {

// Takes the GIL. After an exception it returns ABORTED, and InEngine raises that exception.
absl::Status InPython(const std::function<void()>& body);

// Frees the GIL, because the engine may wait for threads that run a part written in Python.
void InEngine(const std::function<absl::Status()>& body);

uintptr_t AddressOf(const void* memory);
void* MemoryAt(uintptr_t address);
pybind11::tuple ToPython(Buffer buffer);

// Returns a function of starling/_base/gpu/_device.py.
pybind11::object DeviceFunction(const char* name);

// Makes the GPU that this module serves the process's device (torch_device.h).
absl::Status UseDeviceOfScript();

// `transport` is like a Python ProcessGroupCommunicator, which the caller keeps alive.
std::unique_ptr<TorchTransport> MakePythonTransport(pybind11::handle transport);

}  // namespace starling

#endif  // PYTHON_LOOP_PYTHON_CALLS_H_
