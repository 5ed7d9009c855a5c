#include "comm/backends/sim/engine.h"

#include <signal.h>

#include <utility>
#include <vector>

#include "glog/logging.h"
#include "simgrid/s4u.hpp"

namespace starling {
namespace {

namespace s4u = simgrid::s4u;

// SimGrid's own handlers would replace the program's.
class KeptSignals {
 public:
  KeptSignals() {
    sigaction(SIGINT, nullptr, &interrupt_);
    sigaction(SIGSEGV, nullptr, &fault_);
  }
  ~KeptSignals() {
    sigaction(SIGINT, &interrupt_, nullptr);
    sigaction(SIGSEGV, &fault_, nullptr);
  }

 private:
  struct sigaction interrupt_ {};
  struct sigaction fault_ {};
};

}  // namespace

SimEngine::SimEngine(Stacks stacks) {
  CHECK(!s4u::Engine::has_instance()) << "two simulations at a time";
  const std::string factory =
      std::string("contexts/factory:") + (stacks == Stacks::kThreads ? "thread" : "raw");
  // SimGrid reads the options below only for the first engine of a process.
  static bool is_first = true;
  if (!std::exchange(is_first, false)) s4u::Engine::set_config(factory);
  // This is CM02 without its penalty for traffic in both directions and without TCP's window.
  std::vector<std::string> options = {"starling",
                                      "--log=root.thresh:critical",
                                      "--cfg=network/model:CM02",
                                      "--cfg=network/crosstraffic:0",
                                      "--cfg=network/TCP-gamma:0",
                                      "--cfg=contexts/stack-size:256",
                                      "--cfg=" + factory};
  std::vector<char*> arguments;
  for (std::string& option : options) arguments.push_back(option.data());
  int count = static_cast<int>(arguments.size());
  arguments.push_back(nullptr);
  const KeptSignals kept;
  new s4u::Engine(&count, arguments.data());  // SimGrid keeps it as its only instance.
}

SimEngine::~SimEngine() {
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  s4u::Engine::get_instance()->shutdown();
#pragma GCC diagnostic pop
}

void SimEngine::Spawn(const std::string& name, simgrid::s4u::Host* host,
                      std::function<void()> body) {
  s4u::Actor::create(name, host, std::move(body));
}

void SimEngine::Run() {
  const KeptSignals kept;
  s4u::Engine::get_instance()->run();
}

VirtualClock::VirtualClock() : start_(s4u::Engine::get_clock()) {}

double VirtualClock::NowSeconds() { return s4u::Engine::get_clock() - start_; }

void VirtualClock::SleepUntil(double seconds) {
  if (seconds > NowSeconds()) s4u::this_actor::sleep_until(start_ + seconds);
}

}  // namespace starling
