// Says how long simulated workers compute.
#ifndef COMM_BACKENDS_SIM_COMPUTING_H_
#define COMM_BACKENDS_SIM_COMPUTING_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "cluster/cluster.pb.h"
#include "cluster/compute_times.h"
#include "cluster/simulation_facts.h"
#include "comm/backend.h"
#include "comm/simulation.h"
#include "core/layout.h"

namespace starling {

class Computing final : public Simulation {
 public:
  Computing(const SimulationFacts& facts, const Backend::Context& world);

  bool time_only() const override { return time_only_; }
  const Layout* layout() const override { return layout_ ? &*layout_ : nullptr; }
  void SetModel(const Layout& layout, DType type) override;
  Pass PassOf(int worker, int64_t step) const override;
  double UpdateSeconds(int64_t elements) const override;

  // Returns how many bytes the network carries for each byte of training. It is 1 before SetModel.
  const double* bytes_per_byte() const { return &bytes_per_byte_; }

 private:
  const bool time_only_;
  const ModelProfile profile_;  // complete, but without buckets if only times are known
  const int workers_;
  const ComputeTimes times_;
  const double model_bytes_;  // as which the whole model is exchanged; 0 if as its own
  std::optional<Layout> layout_;
  double bytes_per_byte_ = 1;
  int64_t elements_ = 0;        // of the model
  std::vector<double> shares_;  // of the backward pass, by bucket
};

}  // namespace starling

#endif  // COMM_BACKENDS_SIM_COMPUTING_H_
