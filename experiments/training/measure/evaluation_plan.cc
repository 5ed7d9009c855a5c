#include "experiments/training/measure/evaluation_plan.h"

#include <cstdint>
#include <optional>
#include <string>

namespace starling {

EvaluatorOptions EvaluatorOptionsOf(const Plan& plan) {
  const Train& train = plan.config.train();
  const int64_t parts = train.micro_batches();
  const std::string& model = plan.config.model().name();
  EvaluatorOptions options;
  options.batches.size = std::nullopt;
  if (train.has_eval_batch_size()) options.batches.size = train.eval_batch_size();
  options.batches.training_examples = (plan.batches.local_examples + parts - 1) / parts;
  options.batches.training_tokens = plan.batches.local_tokens / parts;
  options.batches.users_own =
      plan.dataset->spec().users_own || model == "python" || model == "torchscript";
  options.average_statistics = train.average_statistics();
  options.each_worker = std::nullopt;
  if (train.has_evaluate_each_worker()) options.each_worker = train.evaluate_each_worker();
  options.seed = plan.config.seed();
  options.raw_sample = train.raw_worker_sample();
  options.keep_average = train.continue_from_average() || train.has_gradient_norm_examples();
  if (!plan.personalization.test.of_worker.empty()) {
    options.own_validation = &plan.personalization.validation;
    options.own_test = &plan.personalization.test;
  }
  for (const Experiment::Metric& metric : plan.config.metric()) {
    options.metrics.push_back({metric.name(), metric.file(), metric.function(), options.seed});
  }
  return options;
}

bool ValidatesAtEnds(const Plan& plan) {
  return plan.config.train().validate_at_ends() && plan.eval_every_steps > 0;
}

bool Validates(const Plan& plan) {
  return ValidatesAtEnds(plan) || (plan.eval_every_steps > 0 && plan.eval_every_steps < plan.steps);
}

}  // namespace starling
