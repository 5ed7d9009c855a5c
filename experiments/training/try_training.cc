#include "experiments/training/try_training.h"

#include <cstdio>

#include "comm/backend.h"
#include "core/config/text.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/monitor/monitor.h"
#include "experiments/plan/resolve_experiment.h"

namespace starling {

absl::StatusOr<std::unique_ptr<Plan>> TryPlan(absl::string_view config,
                                              const std::vector<std::string>& settings) {
  Experiment experiment;
  TextLocations locations;
  std::vector<std::string> notes;
  RETURN_IF_ERROR(ParseText(std::string(config), "test", &experiment, &locations));
  for (const std::string& setting : settings) {
    RETURN_IF_ERROR(SetField(&experiment, setting, &notes));
  }
  RETURN_IF_ERROR(ResolveExperiment(locations, &experiment, &notes));
  return MakePlan(experiment, locations);
}

absl::StatusOr<Trained> TryTraining(const Plan& plan) {
  const Experiment& config = plan.config;
  const std::unique_ptr<FILE, int (*)(FILE*)> file(std::tmpfile(), std::fclose);
  Progress progress(file.get(), /*live=*/false);
  Monitor monitor(&plan, &progress, {});
  ASSIGN_OR_RETURN(const auto backend,
                   Registry<Backend>::Global().Create(
                       config.backend(), {config.workers(), config.workers_per_node(), /*cores=*/2,
                                          /*seed=*/0, config.faults()}));
  Trained trained;
  trained.states.resize(config.workers());
  RETURN_IF_ERROR(backend->Run([&](Communicator* comm) -> absl::Status {
    Trainer trainer(&plan, comm, &monitor);
    ASSIGN_OR_RETURN(trained.states[comm->rank()], trainer.Run());
    return absl::OkStatus();
  }));
  trained.result = monitor.Result();
  return trained;
}

}  // namespace starling
