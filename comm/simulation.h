// How long workers compute where time is simulated, which is not how long this machine takes.
//
// A backend with simulated time gives its communicators a Simulation. Whatever computes for a
// worker asks it for the time and lets that pass on the worker's clock. Algorithms, models and the
// trainer know nothing of it.
#ifndef COMM_SIMULATION_H_
#define COMM_SIMULATION_H_

#include <cstdint>
#include <vector>

#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

class Simulation {
 public:
  virtual ~Simulation() = default;

  // Whether only time is simulated. Then nothing is computed, and memory is Place::kVirtual: it has
  // a size, but holds no numbers.
  virtual bool time_only() const = 0;

  // The layout that is exchanged in place of the trained model's. It is null if the model's own is
  // exchanged, as it always is where numbers are computed.
  virtual const Layout* layout() const = 0;

  // Tells the simulation what the workers train. Each worker calls this before its first pass, all
  // with the same values.
  virtual void SetModel(const Layout& layout, DType type) = 0;

  // How many seconds a worker takes to compute one step.
  struct Pass {
    double stall = 0;  // before it begins
    double forward = 0;
    std::vector<double> backward;  // for each bucket
  };
  virtual Pass PassOf(int worker, int64_t step) const = 0;

  // How many seconds a worker takes to update so many elements.
  virtual double UpdateSeconds(int64_t elements) const = 0;
};

}  // namespace starling

#endif  // COMM_SIMULATION_H_
