#include "core/python/interpreter.h"

#include <filesystem>
#include <string>
#include <thread>
#include <vector>

#include "core/files/file_io.h"
#include "core/files/test_files.h"
#include "core/python/error_payloads.h"
#include "core/status.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace starling {
namespace {

namespace py = pybind11;
using ::testing::HasSubstr;

// Writes a file of the user's into a new folder and returns its path.
std::string UserFile(const std::string& name, const std::string& text) {
  const std::string path = NewDirectory() + "/" + name;
  CHECK_OK(WriteFileAtomically(path, text));
  return path;
}

// Returns the value of a whole number.
absl::StatusOr<int64_t> Number(const std::string& file, const std::string& expression,
                               std::optional<uint64_t> stream = std::nullopt) {
  int64_t number = 0;
  RETURN_IF_ERROR(RunPython(stream, [&] { number = Evaluate(file, expression).cast<int64_t>(); }));
  return number;
}

std::string ErrorOf(const std::string& file, const std::string& expression) {
  return std::string(Number(file, expression).status().message());
}

TEST(InterpreterTest, EvaluatesExpressionsInTheNamesOfAFile) {
  const std::string file = UserFile("numbers_of_mine.py", "import other\na = other.b + 1\n");
  const std::string folder = file.substr(0, file.rfind('/'));
  CHECK_OK(WriteFileAtomically(folder + "/other.py", "b = 41\n"));
  EXPECT_EQ(*Number(file, "a"), 42);
  EXPECT_EQ(*Number(file, "other.b * 2"), 82);

  // Another version of both.
  const std::string copy = UserFile("numbers_of_mine.py", "import other\na = other.b - 1\n");
  CHECK_OK(WriteFileAtomically(copy.substr(0, copy.rfind('/')) + "/other.py", "b = 11\n"));
  EXPECT_EQ(*Number(copy, "a"), 10);
  EXPECT_EQ(*Number(file, "a"), 42);
}

TEST(InterpreterTest, AFileDrawsTheSameNumbersWhoeverRunsIt) {
  const char* const text =
      "import random, torch\na = random.getrandbits(30) + int(torch.randint(9, ()))";
  const std::string first = UserFile("draws_once.py", text),
                    second = UserFile("draws_too.py", text);
  EXPECT_EQ(*Number(first, "a", /*stream=*/1), *Number(second, "a", /*stream=*/2));
  EXPECT_NE(*Number(first, "random.getrandbits(30)", 1),
            *Number(first, "random.getrandbits(30)", 2));
}

TEST(InterpreterTest, MistakesAreOneLineWithTheirPlaceInTheUsersFile) {
  const std::string file = UserFile("mistakes.py", R"(
import torch

def fails():
    raise ValueError("first\n  second")

def fails_in_torch():
    return torch.ones(2, 3) @ torch.ones(2, 3)
)");
  EXPECT_EQ(ErrorOf(file, "fails()"), "mistakes.py:5: ValueError: first second");
  EXPECT_THAT(ErrorOf(file, "fails_in_torch()"),
              ::testing::MatchesRegex("mistakes.py:8: RuntimeError: (mm: )?mat1 and mat2 shapes "
                                      "cannot be multiplied \\(2x3 and 2x3\\)"));
  EXPECT_EQ(ErrorOf(file, "nobody"), "nobody: NameError: name 'nobody' is not defined");
  EXPECT_EQ(ErrorOf(file, "fails("), "fails(:1: SyntaxError: '(' was never closed");
  EXPECT_EQ(ErrorOf(UserFile("bad_syntax.py", "x = 1\ny = = 2\n"), "x"),
            "bad_syntax.py:2: SyntaxError: invalid syntax");
  EXPECT_THAT(
      ErrorOf(UserFile("needs_more.py", "import no_such_module\n"), "x"),
      HasSubstr("needs_more.py:1: ModuleNotFoundError: No module named 'no_such_module' for "));
  EXPECT_THAT(ErrorOf("/no/such.py", "x"), HasSubstr("cannot open /no/such.py: No such file"));
  EXPECT_THAT(
      ErrorOf(UserFile("random.py", ""), "x"),
      HasSubstr("/random.py needs another name, because Python has a module random already"));
  EXPECT_THAT(ErrorOf(UserFile("script.txt", ""), "x"),
              HasSubstr("must have a name that ends in .py"));
}

TEST(InterpreterTest, APackageThatPipHasPutBesideTheUsersFileIsALibrary) {
  const std::string file = UserFile("uses_target.py", R"(
import by_pip.inner, single, sibling

def fails_in(module):
    module.fail()
)");
  const std::string folder = file.substr(0, file.rfind('/'));
  std::filesystem::create_directory(folder + "/by_pip");
  std::filesystem::create_directory(folder + "/by_pip-1.0.dist-info");
  CHECK_OK(WriteFileAtomically(folder + "/by_pip-1.0.dist-info/RECORD",
                               "by_pip/inner.py,,\nsingle.py,,\n"));
  for (const char* name : {"/by_pip/inner.py", "/single.py", "/sibling.py"}) {
    CHECK_OK(WriteFileAtomically(folder + name, "def fail():\n    raise ValueError\n"));
  }
  EXPECT_EQ(ErrorOf(file, "fails_in(by_pip.inner)"), "uses_target.py:5: ValueError");
  EXPECT_EQ(ErrorOf(file, "fails_in(single)"), "uses_target.py:5: ValueError");
  EXPECT_EQ(ErrorOf(file, "fails_in(sibling)"), "sibling.py:2: ValueError");
}

TEST(InterpreterTest, AnErrorOfTheEngineKeepsItsCodeAndPayloadAndGetsALine) {
  const std::string file = UserFile("calls_back.py", "def call(engine):\n    engine()\n");
  absl::Status lost = absl::UnavailableError("worker 2 is gone");
  lost.SetPayload("who", absl::Cord("2"));
  const absl::Status status = RunPython(std::nullopt, [&] {
    Evaluate(file, "call")(py::cpp_function([&] { CallEngine([&] { return lost; }); }));
  });
  EXPECT_EQ(status, WithContext(lost, "calls_back.py:2"));
}

TEST(InterpreterTest, AMissingFileIsMarkedByItsTypeAndNotByItsWording) {
  const std::string file = UserFile("opens.py", "missing = __file__ + '.missing'\n");
  EXPECT_TRUE(Number(file, "open(missing)").status().GetPayload(kFileNotFoundPayload));
  const absl::Status other = Number(file, "int('FileNotFoundError')").status();
  EXPECT_THAT(other.ToString(), HasSubstr("FileNotFoundError"));
  EXPECT_FALSE(other.GetPayload(kFileNotFoundPayload));
}

TEST(InterpreterTest, StreamsGiveTheSameNumbersOnAnyThread) {
  const std::string file = UserFile("draws.py", R"(
import random
import numpy, torch

def draw():
    total = 0
    for _ in range(50):
        total += random.getrandbits(40)
        total += int(numpy.random.randint(1 << 30)) + int(torch.randint(1 << 30, ()))
    return total
)");
  constexpr int kThreads = 4;
  std::vector<int64_t> alone, together(kThreads);
  for (int i = 0; i < kThreads; ++i) alone.push_back(*Number(file, "draw()", 1000 + i));
  EXPECT_NE(alone[0], alone[1]);
  std::vector<std::thread> threads;
  for (int i = 0; i < kThreads; ++i) {
    threads.emplace_back([&, i] { together[i] = *Number(file, "draw()", 1000 + i); });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(together, alone);
}

TEST(InterpreterTest, WhoForksTheGeneratorsHasATurn) {
  // Every thread repeats numbers that it drew before, as activation checkpointing does.
  const std::string file = UserFile("forks.py", R"(
import torch

def repeats(seed):
    same = 0
    for _ in range(50):
        with torch.random.fork_rng():
            torch.manual_seed(seed)
            first = torch.rand(100)
            torch.manual_seed(seed)
            same += bool((torch.rand(100) == first).all())
    return same
)");
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&, i] {
      // Those with a stream have a turn already.
      const std::optional<uint64_t> stream = i < 2 ? std::optional<uint64_t>(i) : std::nullopt;
      EXPECT_EQ(*Number(file, "repeats(" + std::to_string(i) + ")", stream), 50);
    });
  }
  for (std::thread& thread : threads) thread.join();
}

TEST(InterpreterTest, AThreadWaitsForAFileThatAnotherIsRunning) {
  // The file goes on only when the second thread has returned or is about to wait for the turn.
  const std::string file = UserFile("halfway.py", R"(
import sys, threading

came = threading.Event()

def second():
    sys.setprofile(lambda frame, *_: frame.f_code.co_name == "turn" and came.set())
    try:
        seen.append(sys.evaluate_late())
    finally:
        came.set()

seen = []
thread = threading.Thread(target=second)
thread.start()
came.wait()
late = 7
)");
  CHECK_OK(RunPython(std::nullopt, [&] {
    py::module_::import("sys").attr("evaluate_late") =
        py::cpp_function([file] { return Evaluate(file, "late"); });
  }));
  EXPECT_EQ(*Number(file, "thread.join() or sum(seen)"), 7);
}

TEST(InterpreterTest, AThreadKeepsItsPythonLocalsUntilItEnds) {
  const std::string file = UserFile("locals.py", R"(
import threading, torch, weakref

local = threading.local()
alive = weakref.WeakValueDictionary()

def store():
    local.value = alive["value"] = torch.ones(3)
    return len(alive)
)");
  EXPECT_EQ(*Number(file, "len(alive)"), 0);
  std::thread([&] {
    EXPECT_EQ(*Number(file, "store()"), 1);
    EXPECT_EQ(*Number(file, "len(local.value)"), 3);
  }).join();
  EXPECT_EQ(*Number(file, "len(alive)"), 0);
}

TEST(InterpreterTest, GeneratorsTellWhetherSomebodyHasDrawn) {
  const std::string file = UserFile("maybe.py", "import random, numpy, torch\n");
  const auto draws = [&](const std::string& expression) {
    bool drew = false;
    CHECK_OK(RunPython(/*stream=*/7, [&] {
      const uint64_t before = PythonGenerators();
      Evaluate(file, expression);
      drew = PythonGenerators() != before;
    }));
    return drew;
  };
  EXPECT_FALSE(draws("torch.ones(3).sum()"));
  EXPECT_TRUE(draws("torch.rand(1)"));
  EXPECT_TRUE(draws("random.random()"));
  EXPECT_TRUE(draws("numpy.random.rand()"));
  // A whole block of the generator's words leaves its index where it was.
  EXPECT_TRUE(draws("random.getrandbits(624 * 32)"));
  EXPECT_TRUE(draws("numpy.random.rand(312)"));
  EXPECT_TRUE(draws("random.seed(8)"));
  EXPECT_TRUE(draws("numpy.random.seed([8, 0])"));
}

TEST(InterpreterTest, RepeatedCodeTakesTurnsIfItsFirstRunDraws) {
  const std::string file = UserFile("repeated.py", R"(
import torch

runs = 0

def draws_later():
    global runs
    runs += 1
    return int(torch.randint(1000, ())) if runs > 10 else 0

from random import getrandbits
import numpy

def draws_if(wanted):
    return getrandbits(40) + int(numpy.random.randint(1 << 30)) if wanted else 0
)");
  int64_t number = 0;
  RepeatedPython always, later;
  for (int i = 0; i < 3; ++i) {
    CHECK_OK(always.Run(/*stream=*/5, [&] {
      number += Evaluate(file, "int(torch.randint(1000, ()))").cast<int64_t>();
    }));
  }
  EXPECT_EQ(number % 3, 0) << "the same stream gives the same number each time";
  absl::Status status;
  for (int i = 0; i < 100 && status.ok(); ++i) {
    status = later.Run(/*stream=*/5, [&] { Evaluate(file, "draws_later()"); });
  }
  EXPECT_THAT(std::string(status.message()), HasSubstr("let it draw one in every pass"))
      << "nobody has announced the operator of torch";

  RepeatedPython announced;
  for (const char* expression : {"draws_if(False)", "draws_if(False)", "draws_if(True)"}) {
    CHECK_OK(
        announced.Run(/*stream=*/5, [&] { number = Evaluate(file, expression).cast<int64_t>(); }));
  }
  EXPECT_EQ(number, *Number(file, "draws_if(True)", /*stream=*/5));
  EXPECT_FALSE(announced.skips_turns());
}

TEST(InterpreterTest, CodeThatRunsAloneGetsTheNumbersOfItsStreamWheneverItDraws) {
  const std::string file = UserFile("alone.py", R"(
import random, numpy, torch

def draws(of_torch, of_others):
    number = int(torch.randint(1 << 30, ())) if of_torch else 0
    if of_others:
        number += random.getrandbits(40) + int(numpy.random.randint(1 << 30))
        number += int(torch.randint(1 << 30, ()))
    return number
)");
  RepeatedPython code, hidden;
  int64_t number = 0;
  const auto run = [&](RepeatedPython* repeated, const char* expression) {
    return repeated->RunAlone(5, [&] { number = Evaluate(file, expression).cast<int64_t>(); });
  };
  for (const char* expression : {"draws(0, 0)", "draws(0, 0)", "draws(1, 0)", "draws(1, 1)"}) {
    CHECK_OK(run(&code, expression));
    EXPECT_EQ(number, *Number(file, expression, /*stream=*/5)) << expression;
  }
  CHECK_OK(run(&hidden, "draws(0, 0)"));
  EXPECT_THAT(std::string(run(&hidden, "random._inst.getrandbits(9)").message()),
              HasSubstr("let it draw one in every pass"));
}

TEST(InterpreterTest, AFileThatDrawsIsRunOnceForEachSeed) {
  const std::string file = UserFile("seeded.py", "import random\na = [random.getrandbits(40)]\n");
  const auto number = [&](const char* expression, uint64_t seed) {
    int64_t value = 0;
    CHECK_OK(RunPython(0, [&] { value = Evaluate(file, expression, seed).cast<int64_t>(); }));
    return value;
  };
  EXPECT_EQ(number("a[0]", 1), number("random.Random(1).getrandbits(40)", 1));
  EXPECT_EQ(number("a.append(0) or len(a)", 1), 2);
  EXPECT_EQ(number("a[0]", 2), number("random.Random(2).getrandbits(40)", 2));
  EXPECT_EQ(number("len(a)", 2), 1);
  EXPECT_EQ(number("len(a)", 1), 2) << "the first module is back";
}

}  // namespace
}  // namespace starling
