#include "core/arena_meter.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <mutex>
#include <utility>

namespace starling {
namespace {

thread_local ArenaMeter* current = nullptr;
std::mutex meter_mutex;  // guards all counts; only metered memory takes it

}  // namespace

struct ArenaMeter::Count {
  int64_t bytes = 0, peak = 0;
};

ArenaMeter::ArenaMeter() : count_(std::make_shared<Count>()) { current = this; }

ArenaMeter::~ArenaMeter() { current = nullptr; }

int64_t ArenaMeter::peak_bytes() const {
  const std::lock_guard<std::mutex> lock(meter_mutex);
  return count_->peak;
}

ArenaMeter::Free ArenaMeter::Note(void* memory, int64_t bytes) {
  if (current == nullptr) return std::free;
  static auto* const live = new std::map<void*, std::pair<std::shared_ptr<Count>, int64_t>>;
  const std::lock_guard<std::mutex> lock(meter_mutex);
  Count& count = *current->count_;
  count.bytes += bytes;
  count.peak = std::max(count.peak, count.bytes);
  (*live)[memory] = {current->count_, bytes};
  return [](void* freed) {
    const std::lock_guard<std::mutex> freeing(meter_mutex);
    const auto entry = live->extract(freed);
    entry.mapped().first->bytes -= entry.mapped().second;
    std::free(freed);
  };
}

}  // namespace starling
