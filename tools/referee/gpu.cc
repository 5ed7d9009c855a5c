#include "tools/referee/gpu.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <thread>
#include <utility>

namespace referee {
namespace {

char* Reserve(size_t bytes, int protection, int flags, int descriptor) {
  void* const memory = mmap(nullptr, bytes, protection, flags | MAP_NORESERVE, descriptor, 0);
  if (memory == MAP_FAILED) Refuse("cannot map memory");  // NOLINT(performance-no-int-to-ptr)
  return static_cast<char*>(memory);
}

}  // namespace

void Refuse(const std::string& what) {
  std::fprintf(stderr, "referee: %s\n", what.c_str());
  _exit(70);
}

void Pause() { usleep(100); }

SharedFile SharedFile::New(size_t bytes) {
  const int descriptor = memfd_create("referee", MFD_CLOEXEC);
  if (descriptor < 0 || ftruncate(descriptor, static_cast<off_t>(bytes)) != 0) {
    Refuse("cannot make a file in memory");
  }
  return {getpid(), descriptor};
}

std::string SharedFile::Path() const {
  return "/proc/" + std::to_string(process) + "/fd/" + std::to_string(descriptor);
}

void* SharedFile::Map(size_t bytes) const {
  const int own = open(Path().c_str(), O_RDWR);
  void* const memory = Reserve(bytes, PROT_READ | PROT_WRITE, MAP_SHARED, own);
  close(own);
  return memory;
}

Gpu::Gpu()
    : file_(SharedFile::New(kMemoryBytes)),
      values_(static_cast<char*>(file_.Map(kMemoryBytes))),
      addresses_(Reserve(kMemoryBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1)) {
  std::thread(&Gpu::RunKernels, this).detach();
}

Gpu& Gpu::Get() {
  static auto* const gpu = new Gpu;
  return *gpu;
}

char* Gpu::Allocate(size_t bytes) {
  constexpr size_t kPage = 4096;
  const std::lock_guard<std::mutex> lock(memory_mutex_);
  if (allocated_ + bytes > capacity_ || next_offset_ + bytes >= kMemoryBytes) return nullptr;
  char* const data = addresses_ + next_offset_;
  next_offset_ += (bytes / kPage + 1) * kPage;
  allocated_ += bytes;
  block_sizes_[data] = bytes;
  return data;
}

void Gpu::Free(const char* data) {
  const std::lock_guard<std::mutex> lock(memory_mutex_);
  allocated_ -= block_sizes_[data];
  block_sizes_.erase(data);
}

size_t Gpu::FreeBytes() {
  const std::lock_guard<std::mutex> lock(memory_mutex_);
  return capacity_ - std::min<size_t>(capacity_, allocated_);
}

bool Gpu::Holds(const void* data) const {
  return data >= addresses_ && data < addresses_ + kMemoryBytes;
}

char* Gpu::Values(const void* data) const {
  return Holds(data) ? values_ + OffsetOf(data) : static_cast<char*>(const_cast<void*>(data));
}

void Gpu::Launch(Kernel kernel, const std::vector<void*>& streams) {
  const std::lock_guard<std::mutex> lock(mutex_);
  kernels_.push_back(std::move(kernel));
  ++launched_;
  for (void* stream : streams) awaited_[stream] = launched_;
  changed_.notify_all();
}

bool Gpu::Runs(const void* owner) {
  const std::lock_guard<std::mutex> lock(mutex_);
  return std::any_of(kernels_.begin(), kernels_.end(),
                     [owner](const Kernel& kernel) { return kernel.owner == owner; });
}

bool Gpu::Races(const Access& access) {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const Kernel& kernel : kernels_) {
    for (const Access& other : kernel.accesses) {
      const bool overlap =
          access.data < other.data + other.bytes && other.data < access.data + access.bytes;
      if (overlap && (access.writes || other.writes)) return true;
    }
  }
  return false;
}

int64_t Gpu::Awaited(void* stream_or_event) {
  const std::lock_guard<std::mutex> lock(mutex_);
  return awaited_[stream_or_event];
}

void Gpu::Follow(void* stream_or_event, int64_t kernel) {
  const std::lock_guard<std::mutex> lock(mutex_);
  awaited_[stream_or_event] = kernel;
}

void Gpu::Await(int64_t kernel) {
  std::unique_lock<std::mutex> lock(mutex_);
  changed_.wait(lock, [&] { return HasEnded(kernel); });
}

void Gpu::RunKernels() {
  std::unique_lock<std::mutex> lock(mutex_);
  for (;;) {
    changed_.wait(lock, [this] { return !kernels_.empty(); });
    const Kernel& kernel = kernels_.front();  // A deque keeps it in its place.
    lock.unlock();
    while (!kernel.advance()) Pause();
    lock.lock();
    kernels_.pop_front();
    ++ended_;
    changed_.notify_all();
  }
}

int& CurrentCard() {
  thread_local int card = 0;
  return card;
}

}  // namespace referee
