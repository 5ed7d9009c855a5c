#include "core/buffer.h"

#include <sys/mman.h>

#include <cstdlib>
#include <cstring>
#include <memory>
#include <new>

#include "core/arena_meter.h"

namespace starling {

int64_t SizeOf(DType type) {
  switch (type) {
    case DType::kF64:
    case DType::kI64:
      return 8;
    case DType::kF32:
    case DType::kI32:
      return 4;
    case DType::kF16:
    case DType::kBF16:
      return 2;
    case DType::kByte:
      return 1;
  }
  return 0;
}

absl::string_view DTypeName(DType type) {
  switch (type) {
    case DType::kF32:
      return "F32";
    case DType::kF64:
      return "F64";
    case DType::kF16:
      return "F16";
    case DType::kBF16:
      return "BF16";
    case DType::kI32:
      return "I32";
    case DType::kI64:
      return "I64";
    case DType::kByte:
      return "U8";
  }
  return "?";
}

bool IsNarrower(DType a, DType b) {
  const auto half = [](DType type) { return type == DType::kF16 || type == DType::kBF16; };
  if (b == DType::kF32) return half(a);
  return b == DType::kF64 && (half(a) || a == DType::kF32);
}

namespace {
constexpr int64_t kAlignment = 128;

// Touching a model's worth of small pages for the first time takes longer than an update.
void AskForHugePages(void* memory, int64_t bytes) {
  constexpr size_t kHugePage = 2 << 20;
  auto room = static_cast<size_t>(bytes);
  if (std::align(kHugePage, 8 * kHugePage, memory, room) == nullptr) return;
  madvise(memory, room / kHugePage * kHugePage, MADV_HUGEPAGE);
}

}  // namespace

Arena::Arena(int64_t count, DType type, Place place) : count_(count), type_(type), place_(place) {
  CHECK(place != Place::kDevice) << "MakeArena allocates on the device";
  if (place == Place::kVirtual) return;
  const int64_t bytes = (count * SizeOf(type) + kAlignment - 1) / kAlignment * kAlignment;
  if (bytes == 0) return;
  void* const memory = std::aligned_alloc(kAlignment, bytes);
  if (memory == nullptr) throw std::bad_alloc();  // as containers do; see core/memory/exhaustion.h
  data_ = {memory, ArenaMeter::Note(memory, bytes)};
  AskForHugePages(memory, bytes);
  std::memset(data_.get(), 0, bytes);
}

Arena::Arena(Buffer memory, void (*free)(void*))
    : data_(memory.data, free), count_(memory.count), type_(memory.type), place_(memory.place) {}

}  // namespace starling
