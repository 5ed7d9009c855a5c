#include "core/python/interpreter.h"

#include <pybind11/eval.h>
#include <pybind11/stl.h>

#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <stdexcept>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "core/files/file_io.h"
#include "core/python/error_payloads.h"
#include "core/python/find_python.h"
#include "core/python/loaded_modules.h"
#include "core/python/sources.h"
#include "core/python/warm_up.h"
#include "core/status.h"

// glibc calls `function` when this thread ends. `library` is any address in the caller's library.
extern "C" int __cxa_thread_atexit_impl(void (*function)(void*), void* argument, void* library);

namespace starling {
namespace {

namespace py = pybind11;

// The names that helpers.py defines. They are never dropped, because the interpreter never ends.
py::dict& Helpers() {
  static auto* const helpers = new py::dict;
  return *helpers;
}

// Whether the process is the user's own. Start sets it.
bool is_guest = false;

struct OfferedPackage {
  const char* name;
  const PythonFiles& files;
  const char* extension;
  PyObject* (*init)();
};
std::vector<OfferedPackage>& Offered() {
  static auto* const offered = new std::vector<OfferedPackage>;
  return *offered;
}

// The right to use the process's generators. A thread that has it may take it again.
class Turn {
 public:
  void lock() {
    if (!mutex_.try_lock()) {
      // Whoever has the turn may need the interpreter's lock to end it, so nobody waits with that
      // lock.
      std::optional<py::gil_scoped_release> waiting;
      if (PyGILState_Check() != 0) waiting.emplace();
      mutex_.lock();
    }
    if (depth_++ == 0) ++changes_;
  }
  void unlock() {
    if (--depth_ == 0) ++changes_;
    mutex_.unlock();
  }

  // Counts how often a turn has begun or ended. The number is odd while somebody has the turn.
  int64_t changes() const { return changes_; }

 private:
  std::recursive_mutex mutex_;
  int depth_ = 0;  // how often its owner has taken it
  std::atomic<int64_t> changes_{0};
};

Turn turn;

// A run of RepeatedPython that has begun without seeding all generators.
struct Turnless {
  uint64_t stream;
  const char* seed_rest;  // a function of helpers.py
  std::unique_lock<Turn> claimed{turn, std::defer_lock};
};
thread_local Turnless* turnless = nullptr;

// Keeps Python's state of a thread until the thread ends. Otherwise every call would make a new
// one, and map and unmap the memory of its stack.
void KeepThreadState() {
  if (PyGILState_GetThisThreadState() != nullptr) return;
  PyGILState_Ensure();
  PyEval_SaveThread();
  // Not the destructor of a thread_local: the libstdc++ of older conda environments runs those only
  // after Python has lost track of the thread.
  __cxa_thread_atexit_impl(
      [](void* /*unused*/) {
        if (PyGILState_Check() == 0) PyEval_RestoreThread(PyGILState_GetThisThreadState());
        PyGILState_Release(PyGILState_UNLOCKED);
      },
      nullptr, &turn);
}

// Runs `body` and turns exceptions into a Status. The caller has the interpreter's lock.
absl::Status Catch(const std::function<void()>& body) {
  try {
    body();
    return absl::OkStatus();
  } catch (py::error_already_set& error) {
    if (!Helpers().contains("describe")) return absl::InvalidArgumentError(error.what());
    const py::object trace = error.trace() ? error.trace() : py::none();
    if (py::isinstance(error.value(), Helpers()["EngineError"])) {
      const absl::Status* const status = error.value().attr("status").cast<py::capsule>();
      const auto line = Helpers()["line_of"](trace).cast<std::string>();
      return line.empty() ? *status : WithContext(*status, absl::StripSuffix(line, ": "));
    }
    if (is_guest && error.matches(PyExc_KeyboardInterrupt)) {
      PyErr_SetInterrupt();  // The user's loop gets it again once the engine has returned.
      return absl::CancelledError("interrupted");
    }
    absl::Status status =
        absl::InvalidArgumentError(Helpers()["describe"](error.value(), trace).cast<std::string>());
    if (error.matches(PyExc_FileNotFoundError)) {
      status.SetPayload(kFileNotFoundPayload, absl::Cord());
    }
    return status;
  } catch (const std::exception& error) {
    return absl::InvalidArgumentError(error.what());
  }
}

// Starts an interpreter in a program that has none.
absl::Status Embed(const std::string& python) {
  for (const OfferedPackage& package : Offered()) {
    PyImport_AppendInittab(package.extension, package.init);
  }
  PyConfig config;
  PyConfig_InitPythonConfig(&config);
  config.install_signal_handlers = 0;  // Starling itself handles Ctrl-C.
  config.parse_argv = 0;
  config.write_bytecode = 0;
  config.use_hash_seed = 1;  // Sets have the same order in every process.
  config.hash_seed = 0;
  config.buffered_stdio = 0;  // The interpreter never ends, so nobody would write what is left.
  PyStatus status = PyConfig_SetBytesString(&config, &config.program_name, python.c_str());
  if (PyStatus_Exception(status) == 0) status = Py_InitializeFromConfig(&config);
  PyConfig_Clear(&config);
  if (PyStatus_Exception(status) != 0) {
    return absl::FailedPreconditionError(
        absl::StrCat(python, " does not start: ", status.err_msg == nullptr ? "" : status.err_msg));
  }
  PyEval_SaveThread();  // gives the interpreter's lock back
  return absl::OkStatus();
}

absl::Status Start() {
  FoundPython found = {"Python", ""};
  if (Py_IsInitialized() == 0) {
    ASSIGN_OR_RETURN(found, FindPython());
    RETURN_IF_ERROR(Embed(found.path));
  } else {
    is_guest = std::getenv("STARLING_INSTALLED") == nullptr;
    Offered().clear();
  }
  const py::gil_scoped_acquire interpreter;
  const absl::Status ready = Catch([&found] {
    py::list offered;
    for (const OfferedPackage& package : Offered()) {
      offered.append(py::make_tuple(package.name, package.files, package.extension));
    }
    Helpers()["offered"] = offered;
    Helpers()["is_guest"] = is_guest;
    Helpers()["passed_over"] = found.passed_over;
    Helpers()["take_turn"] = py::cpp_function([] { turn.lock(); });
    Helpers()["end_turn"] = py::cpp_function([] { turn.unlock(); });
    Helpers()["claim"] = py::cpp_function(&ClaimGenerators);
    Helpers()["add_loaded_module"] =
        py::cpp_function([](std::string name, std::string path, std::string text) {
          const absl::Status kept =
              AddLoadedModule({std::move(name), std::move(path), std::move(text)});
          if (!kept.ok()) throw std::runtime_error(std::string(kept.message()));
        });
    Helpers()["own_files"] = InterpreterInPython();
    py::exec(InterpreterSource("helpers.py"), Helpers());
  });
  return WithContext(ready, found.path);
}

const absl::Status& Started() {
  static std::atomic<const absl::Status*> known{nullptr};
  if (known == nullptr) {
    // Whoever starts needs the interpreter's lock, so nobody waits for that thread with it.
    static const bool ran_already = Py_IsInitialized() != 0;
    std::optional<py::gil_scoped_release> waiting;
    if (ran_already && PyGILState_Check() != 0) waiting.emplace();
    static const auto* const started = new absl::Status(Start());
    known = started;
  }
  return *known;
}

[[maybe_unused]] const bool offers_warm_up = OfferWarmUp([] { Started().IgnoreError(); });

}  // namespace

absl::Status RunPython(std::optional<uint64_t> stream, const std::function<void()>& body) {
  RETURN_IF_ERROR(Started());
  if (!is_guest) KeepThreadState();
  std::unique_lock<Turn> alone(turn, std::defer_lock);
  if (stream.has_value()) alone.lock();
  const py::gil_scoped_acquire interpreter;
  return Catch([&] {
    if (is_guest) {
      if (!stream.has_value()) return body();
      Helpers()["in_fork"](*stream, py::cpp_function([&body] { body(); }));
      return;
    }
    thread_local bool is_new = true;
    // Sums of several threads would have other bits than those of one.
    if (std::exchange(is_new, false)) Helpers()["torch"].attr("set_num_threads")(1);
    if (stream.has_value()) Helpers()["begin"](*stream);
    body();
  });
}

absl::Status RunPythonAlone(const std::function<void()>& body) {
  RETURN_IF_ERROR(Started());
  const std::lock_guard<Turn> alone(turn);
  return RunPython(std::nullopt, body);
}

void CallEngine(const std::function<absl::Status()>& body) {
  absl::Status status;
  {
    const py::gil_scoped_release waiting;
    status = body();
  }
  if (status.ok()) return;
  const py::object type = Helpers()["EngineError"];
  const py::object error = type(std::string(status.message()));
  error.attr("status") = py::capsule(new absl::Status(std::move(status)),
                                     [](void* kept) { delete static_cast<absl::Status*>(kept); });
  PyErr_SetObject(type.ptr(), error.ptr());
  throw py::error_already_set();
}

py::object Evaluate(const std::string& file, const std::string& expression, uint64_t import_seed) {
  const std::string path = std::filesystem::weakly_canonical(UserPath(file)).string();
  errno = 0;
  if (!std::ifstream(path)) {
    throw std::invalid_argument(std::string(FileError(errno, "open", path).message()));
  }
  return Helpers()["evaluate"](path, expression, import_seed);
}

py::object GeneratorsOfFiles() { return Helpers()["generators_of_files"](); }

py::object ImportEmbedded(const char* package, const PythonFiles& files, const char* name) {
  return Helpers()["import_embedded"](package, files, name);
}

bool OfferPackage(const char* package, const PythonFiles& files, const char* extension,
                  PyObject* (*init)()) {
  Offered().push_back({package, files, extension, init});
  return true;
}

KeptPython Keep(py::object object) {
  return KeptPython(new py::object(std::move(object)), [](const py::object* kept) {
    if (Py_IsInitialized() == 0) return;  // The user's process is ending.
    const py::gil_scoped_acquire interpreter;
    delete kept;
  });
}

uint64_t PythonGenerators() {
  return static_cast<uint64_t>(Helpers()["generators"].attr("position")().cast<int64_t>());
}

bool DrawsWithoutTurn(const std::function<void()>& body) {
  if (is_guest) {
    body();
    return false;
  }
  const int64_t turns = turn.changes();
  const uint64_t before = PythonGenerators();
  body();
  return PythonGenerators() != before && turns % 2 == 0 && turn.changes() == turns;
}

void ClaimGenerators() {
  if (turnless == nullptr || turnless->claimed.owns_lock()) return;
  turnless->claimed.lock();
  const py::gil_scoped_acquire interpreter;
  Helpers()[turnless->seed_rest](turnless->stream);
}

absl::Status RepeatedPython::Run(uint64_t stream, const std::function<void()>& body) {
  if (draws_ == kAlways) return RunPython(stream, body);
  if (draws_ == kNever) return RunUnseeded(stream, /*alone=*/false, body);
  bool drew = false;
  RETURN_IF_ERROR(RunPython(stream, [&] {
    const uint64_t before = PythonGenerators();
    body();
    drew = PythonGenerators() != before;
    if (!drew) Helpers()["announce_draws"]();
  }));
  draws_ = drew ? kAlways : kNever;
  return absl::OkStatus();
}

absl::Status RepeatedPython::RunAlone(uint64_t stream, const std::function<void()>& body) {
  if (draws_ != kNever) return Run(stream, body);
  if (is_guest) return RunPython(stream, body);
  const std::lock_guard<Turn> alone(turn);
  return RunUnseeded(stream, /*alone=*/true, body);
}

absl::Status RepeatedPython::RunUnseeded(uint64_t stream, bool alone,
                                         const std::function<void()>& body) {
  constexpr uint64_t kLookEvery = 64;
  const uint64_t run = ++runs_;
  const bool looks = run < kLookEvery || run % kLookEvery == 0;
  const auto position = [alone] {
    return alone ? Helpers()["position_of_others"]().cast<int64_t>()
                 : static_cast<int64_t>(PythonGenerators());
  };
  bool drew = false;
  Turnless own{stream, alone ? "begin_others" : "begin"};
  Turnless* const outer = std::exchange(turnless, &own);
  const absl::Status status = RunPython(std::nullopt, [&] {
    if (alone) Helpers()["begin_torch"](stream);
    if (!looks) return body();
    const int64_t turns = turn.changes(), before = position();
    body();
    // Without a turn, somebody else may have drawn who has one, up to the end of the second look.
    drew = position() != before && (alone || (turns % 2 == 0 && turn.changes() == turns));
  });
  turnless = outer;
  if (own.claimed.owns_lock()) draws_ = kAlways;
  if (!status.ok() || !drew || own.claimed.owns_lock()) return status;
  return absl::FailedPreconditionError(
      "the Python code draws random numbers inside a library, but did not in its first pass, so "
      "the run would not be reproducible; let it draw one in every pass");
}

}  // namespace starling
