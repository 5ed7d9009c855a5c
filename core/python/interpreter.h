// Python inside this process, for plug-ins that run the user's own code.
//
// The interpreter is the `python3` that FindPython names. It starts when a plug-in first needs it,
// and never ends. So a run without such a plug-in pays nothing.
//
// If the process is a Python already, that one is used. The installed command, which sets
// STARLING_INSTALLED, is then set up in the same way. Any other process belongs to the user, whose
// threads, generators and modules stay as they are: a turn puts the generators back when it ends.
//
//   py::object net;
//   RETURN_IF_ERROR(RunPython(seed, [&] { net = Evaluate("mnist.py", "Net(hidden=64)"); }));
//
// Whoever touches a Python object does so inside RunPython, and be it to drop the object.
//
// Random numbers. The generators of Python's `random`, of NumPy and of torch belong to the whole
// process. Code that draws from them therefore takes turns: one thread has the generators to
// itself, and starts them with the stream that it was given. So it draws the same numbers on any
// thread and in any process. Code that draws nothing needs no turn. torch.random.fork_rng, with
// which activation checkpointing repeats random numbers in the backward pass, takes a turn as well.
#ifndef CORE_PYTHON_INTERPRETER_H_
#define CORE_PYTHON_INTERPRETER_H_

#include <pybind11/pybind11.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace starling {

// Functions with pybind11's types need PYBIND11_EXPORT, or a shared library would hide them.

// Runs `body`, which may use Python. With a `stream` it has a turn, and the generators begin with
// that stream. An exception of Python becomes INVALID_ARGUMENT, "net.py:12: ValueError: text", with
// the innermost line of the user's own files. So does any other exception, with its text alone,
// except that an error of the engine (CallEngine) comes back as it was.
// FAILED_PRECONDITION if there is no Python that fits (find_python.h).
absl::Status RunPython(std::optional<uint64_t> stream, const std::function<void()>& body);

// As RunPython with a turn, for code that draws nothing, so that no generator is seeded. Such a
// turn keeps threads from handing the interpreter's lock back and forth at every operator.
absl::Status RunPythonAlone(const std::function<void()>& body);

// Runs engine code for a caller in Python, without the interpreter's lock: the engine may wait for
// another worker, who needs it. An error is thrown as an exception of Python, which RunPython turns
// back into the same status. Call it inside RunPython, without a turn.
void CallEngine(const std::function<absl::Status()>& body);

// Returns the value of `expression` among the names that the user's `file` defines. The file is run
// when it is first named, with random numbers that begin with `import_seed`; if it draws any, it is
// run once for each such seed. It may import other files of its folder. `file` is a path as the
// user means it (UserPath). Throws exceptions, so it is called inside RunPython only.
PYBIND11_EXPORT pybind11::object Evaluate(const std::string& file, const std::string& expression,
                                          uint64_t import_seed = 0);

// Returns the generators that the user's imported files have made for themselves, as a
// generators.Own. Call it inside RunPython, after Evaluate.
PYBIND11_EXPORT pybind11::object GeneratorsOfFiles();

// Imports `name` from the package `package` of Starling's own, which consists of `files`: names
// such as "calls.py", and their texts. Call it inside RunPython. generators.py is
// starling_interpreter.generators.
using PythonFiles = std::vector<std::pair<const char*, const char*>>;
PYBIND11_EXPORT pybind11::object ImportEmbedded(const char* package, const PythonFiles& files,
                                                const char* name);

// Lets users' files import `package`, which consists of `files`, among them "__init__.py", and of
// the extension module `extension` ("package.name") that `init` makes. It hides an installed
// package of that name. Call it before main; it has no effect on an interpreter that runs already.
bool OfferPackage(const char* package, const PythonFiles& files, const char* extension,
                  PyObject* (*init)());

// Returns `object` in a form that any thread may drop.
using KeptPython = std::shared_ptr<const pybind11::object>;
PYBIND11_EXPORT KeptPython Keep(pybind11::object object);

// Returns a digest of where the generators stand. If two of them differ, somebody has drawn in
// between. Call it inside RunPython. Within a turn, that somebody is the caller.
uint64_t PythonGenerators();

// Runs `body`, and returns true if it is certain that somebody without a turn has drawn meanwhile.
// In a user's own process, where anybody may, it never is. Call it inside RunPython.
bool DrawsWithoutTurn(const std::function<void()>& body);

// Tells RepeatedPython that this thread is about to draw. The functions of `random` and
// numpy.random call this by themselves. It may be called with or without the interpreter's lock.
void ClaimGenerators();

// Code of the user's that runs again and again, and of which nobody knows whether it draws random
// numbers. The first run has a turn, and finds out. If nothing was drawn, later runs take no turns,
// so that several threads run at the same time, until one calls ClaimGenerators. Several threads
// may call Run.
class RepeatedPython {
 public:
  // Whether the next run may be one without a turn.
  bool skips_turns() const { return draws_ == kNever; }
  bool draws() const { return draws_ == kAlways; }  // or may do so
  void TakeTurns() { draws_ = kAlways; }

  // As RunPython. FAILED_PRECONDITION if the body draws without a turn and without saying so. The
  // first runs look for that, and then one in 64.
  absl::Status Run(uint64_t stream, const std::function<void()>& body);

  // As Run, for code that has the interpreter's lock most of the time, so that threads gain nothing
  // by running it at the same time. It always has a turn. So torch's generators are simply seeded,
  // and nobody needs to announce torch's operators.
  absl::Status RunAlone(uint64_t stream, const std::function<void()>& body);

 private:
  absl::Status RunUnseeded(uint64_t stream, bool alone, const std::function<void()>& body);

  enum Draws { kUnknown, kNever, kAlways };
  std::atomic<Draws> draws_{kUnknown};
  std::atomic<uint64_t> runs_{0};
};

}  // namespace starling

#endif  // CORE_PYTHON_INTERPRETER_H_
