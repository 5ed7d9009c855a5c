// Measures how much host memory the Arenas of one thread take.
#ifndef CORE_ARENA_METER_H_
#define CORE_ARENA_METER_H_

#include <cstdint>
#include <memory>

namespace starling {

// Counts the Arenas that the constructing thread makes while the meter exists, until any thread
// frees them. A thread has at most one meter.
class ArenaMeter {
 public:
  ArenaMeter();
  ~ArenaMeter();
  ArenaMeter(const ArenaMeter&) = delete;
  ArenaMeter& operator=(const ArenaMeter&) = delete;

  int64_t peak_bytes() const;

  // Tells the calling thread's meter of new memory from malloc. Returns what must free it.
  using Free = void (*)(void*);
  static Free Note(void* memory, int64_t bytes);

 private:
  struct Count;
  std::shared_ptr<Count> count_;
};

}  // namespace starling

#endif  // CORE_ARENA_METER_H_
