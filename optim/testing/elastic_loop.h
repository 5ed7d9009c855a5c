// A training loop around ElasticWorker, for sites on threads (comm/live/testing/test_sites.h). Its
// gradients are noisy, so that workers which once differ never come to agree again by themselves.
#ifndef OPTIM_TESTING_ELASTIC_LOOP_H_
#define OPTIM_TESTING_ELASTIC_LOOP_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "comm/live/testing/test_sites.h"
#include "core/buffer.h"
#include "optim/engine.h"
#include "optim/worker.h"
#include "topology/topology.h"

namespace starling {

struct ElasticMethod {
  std::string algorithm, config;
  std::string optimizer = "adam";  // If empty, it is plain descent that needs no fused pass.
  MixingOptions mixing = {};
  std::shared_ptr<const Topology> topology = nullptr;
  Place place = Place::kHost;
  bool counts_tokens = false;
  bool is_shared = true;  // whether members have the same parameters, or anchor, after a mixing

  // These may be empty.
  std::function<double(int site, int64_t step)> gradient_factor = nullptr;
  std::function<void(int site)> before_download = nullptr;
  std::function<void()> on_fed_step = nullptr;  // A donor has passed on an outer step.
  std::function<void(int site, Engine*)> on_entrance = nullptr;
  std::function<void(int site, const AverageOutcome&)> after_step = nullptr;
  std::function<void()> before_transfer = nullptr;
  std::string ballast = "";  // that a joiner has to get beside the state
};

absl::Status RunElasticLoop(const ElasticMethod& method, const TestProcess& process);

}  // namespace starling

#endif  // OPTIM_TESTING_ELASTIC_LOOP_H_
