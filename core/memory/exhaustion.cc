#include "core/memory/exhaustion.h"

#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <mutex>
#include <new>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "core/events.h"
#include "core/memory/limits.h"
#include "core/memory/thread_room.h"

namespace starling {
namespace {

// Address space that is given back for the last words. Untouched, it takes no memory.
constexpr size_t kReserveBytes = 8 << 20;
void* reserve = MAP_FAILED;

std::terminate_handler earlier_handler = nullptr;
std::mutex mutex;  // guards `recorder`, and is never released by the thread that ends the process
std::function<void(const absl::Status&)>* recorder = nullptr;

// Names the tightest limit, and what to do about it.
std::string Advice(const std::string& root = "") {
  const std::vector<MemoryLimit> limits = MemoryLimits(root);
  const std::optional<int64_t> space = AddressSpaceLimit();
  std::string text;
  if (space && (limits.empty() || *space < limits[0].bytes)) {
    text = absl::StrCat("; ulimit -v allows ", MemoryText(static_cast<double>(*space)));
  } else if (!limits.empty()) {
    text = absl::StrCat("; ", limits[0].name, " has ",
                        MemoryText(static_cast<double>(limits[0].bytes)));
  }
  return text + ", so use a smaller model or batch, or fewer workers per machine";
}

[[noreturn]] void Exit(const std::function<std::string()>& sentence) {
  mutex.lock();
  if (reserve != MAP_FAILED) munmap(reserve, kReserveBytes);
  try {
    const std::string text = sentence();
    PrintAndSendError(text);
    if (recorder != nullptr) (*recorder)(absl::ResourceExhaustedError(text));
  } catch (const std::bad_alloc&) {
    std::fputs("starling: out of memory\n", stderr);
  } catch (const std::system_error&) {
    std::fputs("starling: the run could not record this error\n", stderr);
  }
  _exit(1);
}

void OnTerminate() {
  try {
    if (const std::exception_ptr error = std::current_exception()) std::rethrow_exception(error);
  } catch (const std::bad_alloc&) {
    Exit([] { return "out of memory" + Advice(); });
  } catch (const std::system_error& error) {
    if (IsRefusedThread(error)) Exit([] { return std::string(RefusedThread().message()); });
    earlier_handler();
  } catch (...) {
    earlier_handler();
  }
  earlier_handler();
}

}  // namespace

absl::Status ExplainOutOfMemory(const absl::Status& status) {
  const absl::string_view message = status.message();
  size_t at = absl::string_view::npos;
  for (const char* words : {"std::bad_alloc", "MemoryError", "DefaultCPUAllocator"}) {
    at = std::min(at, message.find(words));
  }
  if (at == absl::string_view::npos || absl::StrContains(message, "OutOfMemoryError")) {
    return status;  // PyTorch raises the latter for GPUs, with figures of its own.
  }
  at = std::min(at, message.find("[enforce fail"));
  const size_t colon = message.rfind(": ", at);
  const absl::string_view context =
      colon == absl::string_view::npos ? "" : message.substr(0, colon + 2);
  std::string wanted;
  constexpr absl::string_view kTried = "you tried to allocate ";
  if (const size_t tried = message.find(kTried); tried != absl::string_view::npos) {
    const std::string number(message.substr(tried + kTried.size()));
    const double bytes = std::strtod(number.c_str(), nullptr);
    wanted = absl::StrCat(" for another ", MemoryText(bytes));
  }
  return absl::ResourceExhaustedError(absl::StrCat(context, "out of memory", wanted, Advice()));
}

void ExitCleanlyWhenOutOfMemory() {
  if (earlier_handler != nullptr) return;
  reserve =
      mmap(nullptr, kReserveBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  earlier_handler = std::set_terminate(OnTerminate);
}

OnOutOfMemory::OnOutOfMemory(std::function<void(const absl::Status&)> record) {
  auto* const added = new std::function<void(const absl::Status&)>(std::move(record));
  const std::lock_guard<std::mutex> lock(mutex);
  delete std::exchange(recorder, added);
}

OnOutOfMemory::~OnOutOfMemory() {
  const std::lock_guard<std::mutex> lock(mutex);
  delete std::exchange(recorder, nullptr);
}

MemoryWatch::MemoryWatch(std::string root) {
  // The thread inherits a full mask, so that it takes no signal that is meant for another.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  thread_ = std::thread([this, root = std::move(root)] {
    constexpr double kFastestGrowth = 8e9;  // bytes per second
    double seconds = 0;
    while (!ending_.WaitForNotificationWithTimeout(absl::Seconds(seconds))) {
      seconds = 1;
      const int64_t own = MemoryOfProcess(root).own_bytes;
      for (const MemoryLimit& limit : MemoryLimits(root)) {
        const int64_t margin = std::min<int64_t>(limit.bytes / 50, 64 << 20);
        if (limit.free_bytes < margin && own > limit.bytes / 2) {
          Exit([&] {
            return absl::StrCat("out of memory with ", MemoryText(static_cast<double>(own)),
                                " in this process", Advice(root));
          });
        }
        const int64_t room = std::max(limit.free_bytes - margin, limit.bytes / 2 - own);
        seconds = std::clamp(static_cast<double>(room) / kFastestGrowth, 0.005, seconds);
      }
    }
  });
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

MemoryWatch::~MemoryWatch() {
  ending_.Notify();
  thread_.join();
}

}  // namespace starling
