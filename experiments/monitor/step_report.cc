#include "experiments/monitor/step_report.h"

namespace starling {

RunMessage::Step Encode(int worker, int64_t step, const StepReport& report) {
  RunMessage::Step encoded;
  encoded.set_worker(worker);
  encoded.set_step(step);
  encoded.set_loss(report.loss);
  encoded.set_targets(report.targets);
  encoded.set_lr(report.lr);
  encoded.set_seconds(report.seconds);
  encoded.set_bytes_sent(report.bytes_sent);
  encoded.set_steps(report.steps);
  for (double seconds : report.phase_seconds) encoded.add_phase_seconds(seconds);
  for (const auto& [tensor, digest] : report.digests) {
    encoded.add_tensors(tensor);
    encoded.add_digests(digest);
  }
  encoded.set_sits_out(report.sits_out);
  for (const auto& [name, sum] : report.logged) {
    RunMessage::Logged& logged = *encoded.add_logged();
    logged.set_name(name);
    logged.set_sum(sum.sum);
    logged.set_count(sum.count);
  }
  return encoded;
}

StepReport Decode(const RunMessage::Step& encoded) {
  StepReport report;
  report.loss = encoded.loss();
  report.targets = encoded.targets();
  report.lr = encoded.lr();
  report.seconds = encoded.seconds();
  report.bytes_sent = encoded.bytes_sent();
  report.steps = encoded.steps();
  for (int i = 0; i < kPhases && i < encoded.phase_seconds_size(); ++i) {
    report.phase_seconds[i] = encoded.phase_seconds(i);
  }
  for (int i = 0; i < encoded.tensors_size() && i < encoded.digests_size(); ++i) {
    report.digests.emplace_back(encoded.tensors(i), encoded.digests(i));
  }
  report.sits_out = encoded.sits_out();
  for (const RunMessage::Logged& logged : encoded.logged()) {
    report.logged[logged.name()] = {logged.sum(), logged.count()};
  }
  return report;
}

}  // namespace starling
