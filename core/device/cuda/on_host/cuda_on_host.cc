#include <ucontext.h>

#include <atomic>
#include <cstdlib>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <utility>
#include <vector>

#include "core/device/cuda/on_host/cuda_runtime.h"
#include "glog/logging.h"

namespace starling::cuda_on_host {
namespace {

// Fibers switch by the compiler's jumps, in code that ASan leaves alone. ASan takes any other jump
// for the end of stack frames, and cleans up after it with a system call.
using JumpBuffer = void* [5];

// The compiler forbids this jump in a function that calls __builtin_setjmp.
[[gnu::noinline, gnu::no_sanitize_address]] void JumpTo(JumpBuffer& target) {
  __builtin_longjmp(target, 1);
}

// Runs the threads of one block after the other. They run on fibers. A fiber runs one thread after
// the other until one of them waits for the rest of its block. So kernels in which no thread waits
// need only one fiber.
class Block {
 public:
  static Block& OfThisThread() {
    thread_local Block block;
    return block;
  }

  void Run(unsigned threads, const std::function<void()>& kernel) {
    kernel_ = &kernel;
    threads_ = threads;
    next_ = 0;
    std::vector<Fiber*> waiting;
    for (size_t f = 0; next_ < threads_; ++f) {
      if (f == fibers_.size()) fibers_.push_back(NewFiber());
      if (Resume(fibers_[f].get())) waiting.push_back(fibers_[f].get());
    }
    while (!waiting.empty()) {
      for (Fiber* fiber : std::exchange(waiting, {})) {
        threadIdx.x = fiber->thread;
        if (Resume(fiber)) waiting.push_back(fiber);
      }
    }
  }

  // Makes the current thread wait for the others. Call it on a fiber.
  void WaitForTheOthers() { GiveUp(/*waits=*/true); }

 private:
  struct Fiber {
    ucontext_t beginning;
    JumpBuffer here;  // where it continues, once it has begun
    bool has_begun = false;
    std::unique_ptr<char[]> stack;
    unsigned thread = 0;
    bool waits = false;
  };

  static constexpr size_t kStackBytes = 64 << 10;

  std::unique_ptr<Fiber> NewFiber() {
    auto fiber = std::make_unique<Fiber>();
    fiber->stack.reset(new char[kStackBytes]);  // not zeroed, so most pages are never touched
    CHECK_EQ(getcontext(&fiber->beginning), 0);
    fiber->beginning.uc_stack.ss_sp = fiber->stack.get();
    fiber->beginning.uc_stack.ss_size = kStackBytes;
    makecontext(
        &fiber->beginning, [] { OfThisThread().DoThreads(); }, 0);
    return fiber;
  }

  // Runs `fiber` and returns whether its thread waits now. Fibers begin with a context but are
  // switched by jumps, because switching contexts takes two system calls.
  [[gnu::no_sanitize_address]] bool Resume(Fiber* fiber) {
    current_ = fiber;
    if (__builtin_setjmp(scheduler_) == 0) {
      if (fiber->has_begun) JumpTo(fiber->here);
      fiber->has_begun = true;
      setcontext(&fiber->beginning);
    }
    return current_->waits;
  }

  [[gnu::no_sanitize_address]] void GiveUp(bool waits) {
    current_->waits = waits;
    if (__builtin_setjmp(current_->here) == 0) JumpTo(scheduler_);
  }

  // The code that each fiber runs, for all blocks.
  [[noreturn]] void DoThreads() {
    for (Fiber* const own = current_;;) {
      while (next_ < threads_) {
        threadIdx.x = own->thread = next_++;
        (*kernel_)();
      }
      GiveUp(/*waits=*/false);
    }
  }

  const std::function<void()>* kernel_ = nullptr;
  unsigned threads_ = 0, next_ = 0;
  JumpBuffer scheduler_;
  std::vector<std::unique_ptr<Fiber>> fibers_;
  Fiber* current_ = nullptr;
};

std::mutex& AllocationsMutex() {
  static auto* const mutex = new std::mutex;
  return *mutex;
}

// The size of each allocation.
std::map<const char*, size_t>& Allocations() {
  static auto* const allocations = new std::map<const char*, size_t>;
  return *allocations;
}

// The allocations that each stream has copied from or to since the host last waited for it.
std::map<cudaStream_t, std::set<const char*>>& InUse() {
  static auto* const in_use = new std::map<cudaStream_t, std::set<const char*>>;
  return *in_use;
}

std::atomic<bool> is_broken = false;
thread_local cudaError_t last_error = cudaSuccess;

}  // namespace

void Run(dim3 blocks, dim3 threads, const std::function<void()>& kernel) {
  gridDim = blocks;
  for (blockIdx.x = 0; blockIdx.x < blocks.x; ++blockIdx.x) {
    Block::OfThisThread().Run(threads.x, kernel);
  }
}

StreamWork::~StreamWork() {
  {
    std::lock_guard<std::mutex> lock(mutex_);
    ends_ = true;
    changed_.notify_all();
  }
  if (thread_.joinable()) thread_.join();
}

void StreamWork::Add(std::function<void()> piece) {
  std::unique_lock<std::mutex> lock(mutex_);
  waiting_.push_back(std::move(piece));
  const int64_t number = ++added_;
  if (!thread_.joinable()) thread_ = std::thread([this] { Loop(); });
  changed_.notify_all();
  // From now on whoever frees memory must know of it.
  changed_.wait(lock, [&] { return busy_ || done_ >= number; });
}

int64_t StreamWork::added() {
  std::lock_guard<std::mutex> lock(mutex_);
  return added_;
}

bool StreamWork::HasDone(int64_t pieces) {
  std::lock_guard<std::mutex> lock(mutex_);
  return done_ >= pieces;
}

void StreamWork::AwaitDone(int64_t pieces) {
  std::unique_lock<std::mutex> lock(mutex_);
  changed_.wait(lock, [&] { return done_ >= pieces; });
}

void StreamWork::Loop() {
  std::unique_lock<std::mutex> lock(mutex_);
  while (true) {
    changed_.wait(lock, [this] { return ends_ || !waiting_.empty(); });
    if (waiting_.empty()) return;
    const std::shared_lock<std::shared_mutex> under_way(WorkUnderWay());
    busy_ = true;
    changed_.notify_all();
    while (!waiting_.empty()) {
      const std::function<void()> piece = std::move(waiting_.front());
      waiting_.pop_front();
      lock.unlock();
      piece();
      lock.lock();
      ++done_;
      changed_.notify_all();
    }
    busy_ = false;
  }
}

void SetBroken(bool broken) { is_broken = broken; }

cudaError_t Outcome(cudaError_t error) {
  if (is_broken) error = cudaErrorIllegalAddress;
  if (error != cudaSuccess) last_error = error;
  return error;
}

cudaError_t Allocate(void** memory, size_t bytes) {
  const cudaError_t error =
      Outcome(bytes > kMostBytesOnHost ? cudaErrorMemoryAllocation : cudaSuccess);
  if (error != cudaSuccess) return error;
  *memory = std::aligned_alloc(256, (bytes + 255) / 256 * 256);
  const std::lock_guard<std::mutex> lock(AllocationsMutex());
  Allocations()[static_cast<const char*>(*memory)] = bytes;
  return cudaSuccess;
}

cudaError_t Free(void* memory) {
  if (memory == nullptr) return cudaSuccess;
  {
    const std::lock_guard<std::mutex> lock(AllocationsMutex());
    const auto found = Allocations().find(static_cast<const char*>(memory));
    CHECK(found != Allocations().end()) << "this memory has not been allocated";
    for (const auto& [stream, used] : InUse()) {
      CHECK(used.count(found->first) == 0)
          << "memory is freed while a copy may still use it; cudaFree need not wait for that";
    }
    Allocations().erase(found);
  }
  std::free(memory);
  return Outcome();
}

void NoteUse(const void* memory, cudaStream_t stream) {
  const std::lock_guard<std::mutex> lock(AllocationsMutex());
  auto found = Allocations().upper_bound(static_cast<const char*>(memory));
  if (found == Allocations().begin()) return;
  --found;
  if (memory < found->first + found->second) InUse()[stream].insert(found->first);
}

cudaError_t WaitForStream(cudaStream_t stream) {
  if (stream != nullptr) stream->work->AwaitDone(stream->work->added());
  const std::lock_guard<std::mutex> lock(AllocationsMutex());
  InUse().erase(stream);
  return Outcome();
}

void SynchronizeImplicitly() { const std::unique_lock<std::shared_mutex> all_done(WorkUnderWay()); }

void LoadKernel(const void* kernel) {
  static auto* const loaded = new std::set<const void*>;
  std::unique_lock<std::mutex> lock(AllocationsMutex());
  const bool is_new = loaded->insert(kernel).second;
  lock.unlock();
  if (is_new) SynchronizeImplicitly();
}

cudaError_t WaitForCard() {
  const std::unique_lock<std::shared_mutex> all_done(WorkUnderWay());
  const std::lock_guard<std::mutex> lock(AllocationsMutex());
  InUse().clear();
  return Outcome();
}

}  // namespace starling::cuda_on_host

cudaError_t cudaGetLastError() {
  starling::cuda_on_host::Outcome();
  return std::exchange(starling::cuda_on_host::last_error, cudaSuccess);
}

void __syncthreads() { starling::cuda_on_host::Block::OfThisThread().WaitForTheOthers(); }
