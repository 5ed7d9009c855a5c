// SimGrid's engine. It lives as long as the object SimEngine, of which a process may have one at a
// time.
#ifndef COMM_BACKENDS_SIM_ENGINE_H_
#define COMM_BACKENDS_SIM_ENGINE_H_

#include <functional>
#include <string>

#include "core/clock.h"

namespace simgrid::s4u {
class Host;
}  // namespace simgrid::s4u

namespace starling {

class SimEngine {
 public:
  // How actors keep their stacks. Libraries that keep state per thread, such as LibTorch, need
  // kThreads. kRaw is much faster.
  enum class Stacks { kThreads, kRaw };

  explicit SimEngine(Stacks stacks);
  ~SimEngine();

  void Spawn(const std::string& name, simgrid::s4u::Host* host, std::function<void()> body);

  // Runs the actors, one at a time, and returns when all have ended.
  void Run();
};

// A clock of virtual seconds, which begins at 0 when it is made. Actors sleep on it.
class VirtualClock final : public Clock {
 public:
  VirtualClock();
  double NowSeconds() override;
  void SleepUntil(double seconds) override;

 private:
  double start_;  // An engine goes on with the time of the one before it.
};

}  // namespace starling

#endif  // COMM_BACKENDS_SIM_ENGINE_H_
