// What is known of the backend "sim" without SimGrid, so that configs are checked and step times
// predicted where the simulator is not loaded.
#ifndef COMM_BACKENDS_SIM_FACTS_H_
#define COMM_BACKENDS_SIM_FACTS_H_

#include "absl/status/statusor.h"
#include "cluster/simulation_facts.h"
#include "comm/backends/sim/sim.pb.h"

namespace starling {

absl::StatusOr<SimulationFacts> FactsOfSim(const SimConfig& config);

}  // namespace starling

#endif  // COMM_BACKENDS_SIM_FACTS_H_
