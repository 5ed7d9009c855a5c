// Evaluates the expressions of model "python". Both functions are called inside RunPython.
#ifndef MODELS_PYTHON_USERS_FILE_H_
#define MODELS_PYTHON_USERS_FILE_H_

#include <cstdint>

#include "core/python/interpreter.h"
#include "models/python/python.pb.h"

namespace starling {

// Imports one of the Python files beside this one: "calls".
pybind11::object ImportOfModel(const char* name);

// Hidden because pybind11's types are.
struct __attribute__((visibility("hidden"))) UsersNet {
  pybind11::object file;      // as a module
  pybind11::object net;       // of the caller's own
  pybind11::object original;  // what to keep alive so that later nets share its frozen weights
  pybind11::object loss;      // or None
};

// Every call with the same seed gives a net with the same values. It needs a turn.
UsersNet MakeUsersNet(const PythonModelConfig& config, uint64_t seed);

}  // namespace starling

#endif  // MODELS_PYTHON_USERS_FILE_H_
