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

#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "core/files/file_io.h"
#include "core/python/find_python.h"
#include "core/python/sources.h"
#include "core/status.h"

namespace starling {
namespace {

namespace py = pybind11;

// What is shorter in Python. `is_guest` says that the process is the user's own.
constexpr char kHelpers[] = R"PYTHON(
import contextlib, importlib, importlib.machinery, importlib.util, os, sys

folders = []  # of the files that Evaluate was given

class EngineError(RuntimeError):
    """An error of the engine on its way through the user's code. `status` is a capsule."""

def place(path):
    """Returns the path of a user's source file relative to its folder; None for other files."""
    if "-packages" + os.sep in path or path.startswith(os.path.dirname(os.__file__) + os.sep):
        return None
    if path.startswith(tuple(f + os.sep for f in getattr(sys.modules.get("starling"), "__path__", ()))):
        return None
    # A guest may be given classes of any file, or of a notebook's cell.
    other = os.path.basename(path) if is_guest and path != "<string>" else None
    return next((path[len(f) + 1:] for f in folders if path.startswith(f + os.sep)), other)

def line_of(trace):
    """Returns the innermost line of the user's own code, as "net.py:12: ", or ""."""
    where = ""
    while trace is not None:
        path = trace.tb_frame.f_code.co_filename
        if path.startswith("<expression> "):
            where = path[len("<expression> "):] + ": "
        elif place(path):
            where = f"{place(path)}:{trace.tb_lineno}: "
        trace = trace.tb_next
    return where

def describe(error, trace):
    """Returns one line about an exception, with its place."""
    where, text = line_of(trace), str(error)
    code = vars(error).get("blamed_code")  # of a function that has returned something wrong
    if code and place(code.co_filename):
        where = f"{place(code.co_filename)}:{code.co_firstlineno}: "
    if isinstance(error, SyntaxError):
        path = error.filename or ""
        where = f"{place(path) or path.replace('<expression> ', '')}:{error.lineno}: "
        text = error.msg
    if isinstance(error, ModuleNotFoundError):
        text += f" for {sys.executable}"
        if passed_over:
            text += f", which is used because {passed_over}"
    text = " ".join(text.split())
    if len(text) > 500:
        text = text[:500] + " ..."
    return f"{where}{type(error).__name__}: {text}" if text else where + type(error).__name__

def users_modules():
    # Not getattr, with which lazy modules import what they stand for.
    return {name: module for name, module in list(sys.modules.items())
            if place(getattr(module, "__dict__", {}).get("__file__") or "")}

class Imports:
    """Keeps the user's modules once for each seed, if importing them draws random numbers."""
    seed, drew, parked, current = None, False, {}, {}

    def switch_to(self, seed):
        if self.drew and seed != self.seed:
            self.parked[self.seed] = {name: sys.modules.pop(name) for name in users_modules()}
            self.current = self.parked.pop(seed, {})
            sys.modules.update(self.current)
        self.seed = seed

imports = Imports()

def run_file(path, name, seed):
    """Runs the user's file as the module `name`, unless that has been done."""
    imports.switch_to(seed)
    known = getattr(sys.modules.get(name), "__file__", None)
    if known and place(known) and os.path.realpath(known) != path:
        # Another version of the same program, such as the copy that a run has kept.
        for other in users_modules():
            del sys.modules[other]
    if name in sys.modules:
        return sys.modules[name]
    sys.path.remove(os.path.dirname(path))
    sys.path.insert(0, os.path.dirname(path))
    # The file's random numbers must not depend on who needs it first.
    with generators.forked(seed):
        before = generators.position()
        module = importlib.import_module(name)
        imports.drew = imports.drew or generators.position() != before
    imports.current = users_modules()
    return module

def import_as_guest(path, name):
    """Returns the module of the user's file, which may be the running script."""
    for module in list(sys.modules.values()):
        file = getattr(module, "__dict__", {}).get("__file__")
        if isinstance(file, str) and file.endswith(name + ".py") and os.path.realpath(file) == path:
            return module
    sys.path.insert(0, os.path.dirname(path))
    try:
        return importlib.import_module(name)
    finally:
        sys.path.remove(os.path.dirname(path))

def evaluate(path, expression, seed):
    folder, file = os.path.split(path)
    name, ending = os.path.splitext(file)
    if ending != ".py":
        raise ImportError(f"{path} must have a name that ends in .py")
    if folder not in folders:
        folders.append(folder)
        if not is_guest:
            sys.path.insert(0, folder)
    module = import_as_guest(path, name) if is_guest else run_file(path, name, seed)
    found = getattr(module, "__file__", None) or "a built-in one"
    if os.path.realpath(found) != path:
        raise ImportError(f"{path} needs another name, because Python has a module {name} already "
                          f"({found})")
    return eval(compile(expression, "<expression> " + expression, "eval"), module.__dict__)

class Embedded:
    """Finds and loads the Python files that are part of the program."""
    texts, packages, extensions = {}, set(), set()  # by the names of modules

    def find_spec(self, name, path=None, target=None):
        if name in self.extensions:
            return importlib.machinery.BuiltinImporter.find_spec(name)
        if name in self.texts:
            return importlib.util.spec_from_loader(name, self, is_package=name in self.packages)

    def create_module(self, spec):
        return None

    def exec_module(self, module):
        name = module.__name__
        # Modules that look for files beside themselves find none there.
        file = name.replace(".", "/") + ("/__init__.py" if name in self.packages else ".py")
        module.__file__ = "/<embedded>/" + file
        exec(compile(self.texts[name], f"<{name}>", "exec"), vars(module))

def embed(package, files):
    texts = {f"{package}.{file.removesuffix('.py')}": text for file, text in files}
    Embedded.packages.add(package)
    Embedded.texts[package] = texts.pop(package + ".__init__", "")
    Embedded.texts.update(texts)

def import_embedded(package, files, name):
    embed(package, files)
    return importlib.import_module(f"{package}.{name}")

if not is_guest:
    # Children must be forked: only then are the signals that a run blocks unblocked for them.
    import subprocess
    subprocess._USE_VFORK = subprocess._USE_POSIX_SPAWN = False
    sys.dont_write_bytecode = True  # The user's folder stays as it is.
    for stream in sys.stdout, sys.stderr:  # The program ends without flushing them.
        if hasattr(stream, "reconfigure"):
            stream.reconfigure(line_buffering=True)

import torch

sys.meta_path.insert(0, Embedded())
for package, files, extension in offered:
    embed(package, files)
    Embedded.extensions.add(extension)
generators = import_embedded("starling_interpreter", own_files, "generators")
begin = generators.begin

def in_fork(stream, body):
    with generators.forked(stream, gpus=False):
        body()

def generators_of_files():
    return generators.Own(*(value for _, module in sorted(imports.current.items())
                            for name, value in vars(module).items()
                            if not name.startswith("__") and is_users(value)))

def is_users(value):
    """Returns false for the classes and functions that a file has imported from libraries."""
    if not isinstance(value, (type, type(is_users))):
        return True
    return bool(place(getattr(sys.modules.get(value.__module__), "__file__", None) or ""))

def announce_draws():
    generators.announce_draws(claim, imports.current.values())

def in_turn(fork_rng):
    @contextlib.contextmanager
    def forked(*arguments, **options):
        take_turn()
        try:
            with fork_rng(*arguments, **options):
                yield
        finally:
            end_turn()
    return forked

if not is_guest:
    torch.random.fork_rng = in_turn(torch.random.fork_rng)
    generators.seed_unseeded()
)PYTHON";

// The names that kHelpers defines. They are never dropped, because the interpreter never ends.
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

// A run of RepeatedPython that has begun without a turn.
struct Turnless {
  uint64_t stream;
  std::unique_lock<Turn> claimed{turn, std::defer_lock};
};
thread_local Turnless* turnless = nullptr;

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
    return absl::InvalidArgumentError(
        Helpers()["describe"](error.value(), trace).cast<std::string>());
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
    Helpers()["own_files"] = InterpreterInPython();
    py::exec(kHelpers, Helpers());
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

}  // namespace

absl::Status RunPython(std::optional<uint64_t> stream, const std::function<void()>& body) {
  RETURN_IF_ERROR(Started());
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
  Helpers()["begin"](turnless->stream);
}

absl::Status RepeatedPython::Run(uint64_t stream, const std::function<void()>& body) {
  constexpr uint64_t kLookEvery = 64;
  const Draws draws = draws_;
  if (draws == kAlways) return RunPython(stream, body);
  bool drew = false;
  const std::function<void()> watched = [&] {
    const int64_t turns = turn.changes();
    const uint64_t before = PythonGenerators();
    body();
    // Without a turn, somebody else may have drawn who has one, up to the end of the second look.
    drew = PythonGenerators() != before &&
           (draws == kUnknown || (turns % 2 == 0 && turn.changes() == turns));
    if (draws == kUnknown && !drew) Helpers()["announce_draws"]();
  };
  if (draws == kUnknown) {
    RETURN_IF_ERROR(RunPython(stream, watched));
    draws_ = drew ? kAlways : kNever;
    return absl::OkStatus();
  }
  const uint64_t run = ++runs_;
  Turnless own{stream};
  Turnless* const outer = std::exchange(turnless, &own);
  const absl::Status status =
      RunPython(std::nullopt, run < kLookEvery || run % kLookEvery == 0 ? watched : body);
  turnless = outer;
  if (own.claimed.owns_lock()) draws_ = kAlways;
  if (!status.ok() || !drew || own.claimed.owns_lock()) return status;
  return absl::FailedPreconditionError(
      "the Python code draws random numbers inside a library, but did not in its first pass, so "
      "the run would not be reproducible; let it draw one in every pass");
}

}  // namespace starling
