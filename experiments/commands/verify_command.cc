// `starling verify` checks an experiment without training it.
#include <cstdio>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/files/json.h"
#include "core/memory/exhaustion.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/launch/jobs.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/memory_check.h"
#include "experiments/launch/options.h"
#include "experiments/launch/private_data.h"
#include "experiments/training/rehearsal/against_pytorch.h"
#include "experiments/training/rehearsal/agreement.h"

namespace starling {
namespace {

struct VerifyOptions {
  ConfigOptions config;
  MemoryOption memory;
  bool json = false, against_pytorch = false;
  int worker = -1;

  void AddTo(Flags* flags) {
    config.AddTo(flags);
    memory.AddTo(flags);
    flags->Add("against_pytorch", &against_pytorch,
               "also train a Python model for a few steps, here and in a plain PyTorch loop, and "
               "name the first tensor that differs");
    flags->Add("worker", &worker, "with {worker} in the dataset: open only this worker's data");
    flags->Add("json", &json, "print JSON, errors included");
  }
};

absl::StatusOr<Jobs> VerifiedJobs(const VerifyOptions& options, const Call& call) {
  std::optional<MemoryWatch> memory_watch;
  if (!options.memory.Skips()) memory_watch.emplace();
  const Planner planner = options.worker == -1 ? Planner() : PlanWithDataOf(options.worker);
  ASSIGN_OR_RETURN(Jobs jobs, PlanJobs(options.config, call.built_in, planner));
  RETURN_IF_ERROR(CheckTargets(jobs.list));
  RETURN_IF_ERROR(CheckSimulatedTime(jobs));
  for (Job& job : jobs.list) {
    ASSIGN_OR_RETURN(const std::string memory,
                     CheckMemory(job, options.memory, /*processes_here=*/0));
    if (!memory.empty()) absl::StrAppend(&job.verified, "  ", memory, "\n");
  }
  RETURN_IF_ERROR(TryModels(jobs));
  for (Job& job : jobs.list) {
    if (!options.against_pytorch) break;
    const absl::StatusOr<std::string> agreed = CompareWithPytorch(*job.plan);
    RETURN_IF_ERROR(WithContext(
        agreed.status(), absl::StrCat(job.name.empty() ? "" : absl::StrCat("arm ", job.name, ": "),
                                      "--against_pytorch")));
    absl::StrAppend(&job.verified, "  ", *agreed, "\n");
  }
  return jobs;
}

// Returns {"ok":true,"disagreement_growth":0.5}. If the config has arms, the second value is an
// object with a number for each of them. For a mistake this returns
// {"ok":false,"disagreement_growth":null,"message":"..."}, with a number if that is the mistake.
Json VerdictJson(const absl::StatusOr<Jobs>& jobs) {
  if (!jobs.ok()) {
    return {{"ok", false},
            {"disagreement_growth", NumberOrNull(RefusedGrowth(jobs.status()))},
            {"message", std::string(ExplainOutOfMemory(jobs.status()).message())}};
  }
  Json growth;
  for (const Job& job : jobs->list) {
    (job.name.empty() ? growth : growth[job.name]) = NumberOrNull(job.plan->disagreement_growth);
  }
  return {{"ok", true}, {"disagreement_growth", growth}};
}

// Prints what was checked in every arm, or returns the first mistake that was found.
absl::StatusOr<int> Verify(const VerifyOptions& options, const Call& call) {
  const absl::StatusOr<Jobs> jobs = VerifiedJobs(options, call);
  if (options.json) std::printf("%s\n", JsonText(VerdictJson(jobs)).c_str());
  RETURN_IF_ERROR(jobs.status());
  if (options.json) return 0;
  for (const Job& job : jobs->list) {
    for (const std::string& note : job.upgrade_notes) {
      std::fprintf(stderr, "note: %s\n", note.c_str());
    }
    std::printf("%s%s\n%s", job.config.name().c_str(),
                job.name.empty() ? "" : absl::StrCat(", arm ", job.name).c_str(),
                job.verified.c_str());
  }
  return 0;
}

const bool registered =
    RegisterVerb({"verify", "verify --config=FILE [--set PATH=VALUE]... [flags]",
                  "run the pre-flight checks without training", "the config is --config=FILE"},
                 Verify);

}  // namespace
}  // namespace starling
