// The functions of CUDA's runtime that PyTorch calls, and those that referee.py adds.
#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <map>
#include <mutex>

#include "tools/referee/gpu.h"

namespace referee {
namespace {

constexpr int kCards = 16;
constexpr int kOutOfMemory = 2, kNotReady = 600, kNotSupported = 801;

std::atomic<int64_t> host_waits{0};
thread_local bool computes = false;  // The polls of other threads, such as watchdogs, stop nothing.

// PyTorch glances at its pending work between launches. More polls in a row are a wait.
constexpr int kMostGlances = 4;
thread_local int vain_polls = 0;

std::mutex pinned_mutex;
std::map<const char*, size_t>& Pinned() {
  static auto* const blocks = new std::map<const char*, size_t>;
  return *blocks;
}

bool IsPinned(const char* data) {
  const std::lock_guard<std::mutex> lock(pinned_mutex);
  auto block = Pinned().upper_bound(data);
  if (block == Pinned().begin()) return false;
  --block;
  return data < block->first + block->second;
}

template <typename T, typename Value>
int Answer(T* to, Value value) {
  *to = value;
  return 0;
}

void Reach(void* stream) { Gpu::Get().Await(Gpu::Get().Awaited(stream)); }

int Synchronize(int64_t kernel) {
  ++host_waits;
  Gpu::Get().Await(kernel);
  return 0;
}

int Query(void* stream_or_event) {
  if (Gpu::Get().HasEnded(Gpu::Get().Awaited(stream_or_event))) return 0;
  if (computes && ++vain_polls > kMostGlances) ++host_waits;
  return kNotReady;
}

int RefuseLaunch() { Refuse("a kernel was launched that aten_on_cpu.py does not replace"); }

}  // namespace

// NOLINTBEGIN(readability-identifier-naming, bugprone-reserved-identifier)
extern "C" {

// The values of all device memory, where the host can read them.
void* RefereeValues() { return Gpu::Get().values(); }
size_t RefereeValueBytes() { return kMemoryBytes; }

// Returns the offset of `data` in these once `stream` has come so far, or -1 if a kernel of NCCL
// uses it at the same time.
int64_t RefereeUse(void* stream, const char* data, size_t bytes, bool writes) {
  computes = true;
  vain_polls = 0;
  Reach(stream);
  Gpu& gpu = Gpu::Get();
  if (!gpu.Holds(data)) Refuse("a tensor on the GPU lies in host memory");
  return gpu.Races({data, bytes, writes}) ? -1 : static_cast<int64_t>(gpu.OffsetOf(data));
}
void RefereeSetCapacity(size_t bytes) { Gpu::Get().SetCapacity(bytes); }
int64_t RefereeHostWaits() { return host_waits; }
int64_t RefereeNcclKernels() { return Gpu::Get().launched(); }

int cudaGetDeviceCount(int* count) { return Answer(count, kCards); }
int cudaGetDevice(int* card) { return Answer(card, CurrentCard()); }
int cudaSetDevice(int card) { return Answer(&CurrentCard(), card); }
int cudaDriverGetVersion(int* version) { return Answer(version, 13020); }
int cudaGetLastError() { return 0; }
int cudaPeekAtLastError() { return 0; }

int cudaGetDeviceProperties(char* properties, int /*card*/) {
  // The offsets in cudaDeviceProp, which CUDA 12 and 13 share up to here.
  constexpr size_t kTotalMemory = 288, kWarpSize = 308, kMajor = 360, kCleared = 720;
  constexpr int kWarp = 32, kCapability = 9;
  std::memset(properties, 0, kCleared);
  std::snprintf(properties, kTotalMemory, "Starling's referee");
  std::memcpy(properties + kTotalMemory, &kMemoryBytes, sizeof(kMemoryBytes));
  std::memcpy(properties + kWarpSize, &kWarp, sizeof(kWarp));
  std::memcpy(properties + kMajor, &kCapability, sizeof(kCapability));
  return 0;
}
int cudaGetDeviceProperties_v2(char* properties, int card) {
  return cudaGetDeviceProperties(properties, card);
}
int cudaDeviceGetAttribute(int* value, int /*attribute*/, int /*card*/) { return Answer(value, 0); }
int cudaDeviceGetPCIBusId(char* id, int size, int card) {
  std::snprintf(id, size, "0000:%02x:00.0", card);
  return 0;
}
int cuDevicePrimaryCtxGetState(int /*card*/, unsigned* flags, int* active) {
  *flags = 0;
  return Answer(active, 1);
}
int cudaGetDriverEntryPointByVersion(const char* /*name*/, int (**function)(), unsigned /*version*/,
                                     uint64_t /*flags*/, int* found) {
  if (found != nullptr) *found = 0;
  return Answer(function, [] { return kNotSupported; });
}

int cudaMemGetInfo(size_t* available, size_t* total) {
  *available = Gpu::Get().FreeBytes();
  return Answer(total, Gpu::Get().capacity());
}
int cudaMalloc(void** data, size_t bytes) {
  *data = Gpu::Get().Allocate(bytes);
  return *data == nullptr ? kOutOfMemory : 0;
}
int cudaFree(const char* data) {
  Synchronize(Gpu::Get().launched());
  Gpu::Get().Free(data);
  return 0;
}
int cudaHostAlloc(void** data, size_t bytes, unsigned /*flags*/) {
  Synchronize(Gpu::Get().launched());  // Pinning memory may wait for the whole GPU.
  if (posix_memalign(data, 4096, bytes) != 0) return kOutOfMemory;
  const std::lock_guard<std::mutex> lock(pinned_mutex);
  return Answer(&Pinned()[static_cast<char*>(*data)], bytes);
}
int cudaFreeHost(void* /*data*/) { return 0; }
int cudaPointerGetAttributes(int* type_and_card, const char* data) {
  type_and_card[1] = CurrentCard();
  return Answer(type_and_card, Gpu::Get().Holds(data) ? 2 : IsPinned(data) ? 1 : 0);
}
int cudaMemcpyAsync(void* to, const void* from, size_t bytes, int /*kind*/, void* stream) {
  Reach(stream);
  std::memcpy(Gpu::Get().Values(to), Gpu::Get().Values(from), bytes);
  return 0;
}
int cudaMemsetAsync(void* to, int value, size_t bytes, void* stream) {
  Reach(stream);
  std::memset(Gpu::Get().Values(to), value, bytes);
  return 0;
}

int cudaDeviceGetStreamPriorityRange(int* least, int* greatest) {
  *least = 0;
  return Answer(greatest, -3);
}
int cudaStreamCreateWithPriority(void** stream, unsigned /*flags*/, int /*priority*/) {
  return Answer(stream, new char);
}
int cudaStreamGetPriority(void* /*stream*/, int* priority) { return Answer(priority, 0); }
int cudaStreamIsCapturing(void* /*stream*/, int* status) { return Answer(status, 0); }
int cudaStreamGetCaptureInfo(void* /*stream*/, int* status) { return Answer(status, 0); }
int cudaThreadExchangeStreamCaptureMode() { return 0; }
int cudaStreamQuery(void* stream) { return Query(stream); }
int cudaStreamSynchronize(void* stream) { return Synchronize(Gpu::Get().Awaited(stream)); }
int cudaDeviceSynchronize() { return Synchronize(Gpu::Get().launched()); }
int cudaStreamWaitEvent(void* stream, void* event, unsigned /*flags*/) {
  Gpu& gpu = Gpu::Get();
  gpu.Follow(stream, std::max(gpu.Awaited(stream), gpu.Awaited(event)));
  return 0;
}

int cudaEventCreateWithFlags(void** event, unsigned /*flags*/) { return Answer(event, new char); }
int cudaEventDestroy() { return 0; }
int cudaEventRecord(void* event, void* stream) {
  vain_polls = 0;
  Gpu::Get().Follow(event, Gpu::Get().Awaited(stream));
  return 0;
}
int cudaEventRecordWithFlags(void* event, void* stream) { return cudaEventRecord(event, stream); }
int cudaEventQuery(void* event) { return Query(event); }
int cudaEventSynchronize(void* event) { return Synchronize(Gpu::Get().Awaited(event)); }
int cudaEventElapsedTime(float* milliseconds) { return Answer(milliseconds, 0.0F); }

int cudaLaunchKernel() { return RefuseLaunch(); }
int cudaLaunchKernelExC() { return RefuseLaunch(); }
int __cudaLaunchKernel() { return RefuseLaunch(); }

}  // extern "C"
// NOLINTEND(readability-identifier-naming, bugprone-reserved-identifier)

}  // namespace referee
