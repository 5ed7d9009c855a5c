// One process's emulated GPU: its memory, its streams, and the NCCL kernels that are under way.
//
// Computation is done at once (aten_on_cpu.py), so only NCCL's kernels take time. They run one
// after the other in launch order. A stream or an event is therefore just the number of the last
// kernel that it waits for.
#ifndef TOOLS_REFEREE_GPU_H_
#define TOOLS_REFEREE_GPU_H_

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace referee {

inline constexpr size_t kMemoryBytes = size_t{1} << 36;

// Ends the process: the script has done what a real GPU would punish in a less visible way.
[[noreturn]] void Refuse(const std::string& what);

void Pause();  // between two looks at another process

// Memory that other processes of this user can open.
struct SharedFile {
  int process, descriptor;

  static SharedFile New(size_t bytes);
  std::string Path() const;
  void* Map(size_t bytes) const;
};

struct Access {
  const char* data;
  size_t bytes;
  bool writes;
};

struct Kernel {
  const void* owner;  // the communicator
  std::vector<Access> accesses;
  std::function<bool()> advance;  // returns whether the kernel has ended
};

class Gpu {
 public:
  static Gpu& Get();

  // The host faults on these addresses. The values lie in `file`, at the same offsets.
  char* Allocate(size_t bytes);  // nullptr if the capacity has no room
  void Free(const char* data);
  void SetCapacity(size_t bytes) { capacity_ = bytes; }
  size_t capacity() const { return capacity_; }
  size_t FreeBytes();
  bool Holds(const void* data) const;
  size_t OffsetOf(const void* data) const { return static_cast<const char*>(data) - addresses_; }
  char* Values(const void* data) const;  // Host addresses stay as they are.
  char* values() const { return values_; }
  const SharedFile& file() const { return file_; }

  void Launch(Kernel kernel, const std::vector<void*>& streams);
  bool Runs(const void* owner);
  bool Races(const Access& access);

  int64_t launched() const { return launched_; }
  int64_t Awaited(void* stream_or_event);
  void Follow(void* stream_or_event, int64_t kernel);
  bool HasEnded(int64_t kernel) const { return ended_ >= kernel; }
  void Await(int64_t kernel);

 private:
  Gpu();
  [[noreturn]] void RunKernels();

  const SharedFile file_;
  char* const values_;
  char* const addresses_;
  std::atomic<size_t> capacity_{kMemoryBytes};
  std::mutex memory_mutex_;
  size_t next_offset_ = 0;  // No address is used twice.
  size_t allocated_ = 0;
  std::map<const char*, size_t> block_sizes_;
  std::atomic<int64_t> launched_{0}, ended_{0};
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Kernel> kernels_;
  std::map<void*, int64_t> awaited_;
};

int& CurrentCard();  // of the calling thread

}  // namespace referee

#endif  // TOOLS_REFEREE_GPU_H_
