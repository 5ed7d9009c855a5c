#include "experiments/launch/meeting_terms.h"

#include <algorithm>
#include <cstdio>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "comm/backend_facts.h"
#include "comm/processes/network.h"
#include "core/status.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/roll_call.h"
#include "experiments/launch/worker_identity.pb.h"
#include "experiments/plan/identity/fingerprints.h"
#include "experiments/record/origin/build_stamp.h"
#include "experiments/training/run/run_start.h"

namespace starling {
namespace {

// The network was blamed for the end of the era before, and yet everybody came back.
bool FollowsFalseAlarm(const EraRecord& era) {
  return era.lost.empty() && (absl::StrContains(era.reason, "network") ||
                              absl::StrContains(era.reason, "have not come"));
}

absl::Duration SilenceOf(const Experiment& config, bool at_sites,
                         const std::vector<EraRecord>& eras) {
  const double chosen = BackendFactsOf(config.backend()).silence_seconds;
  if (chosen > 0) return absl::Seconds(chosen);
  if (!config.has_min_workers()) return at_sites ? kSiteSilence : kDefaultSilence;
  absl::Duration silence = at_sites ? kSiteSilence : kElasticSilence;
  for (const EraRecord& era : eras) {
    if (FollowsFalseAlarm(era)) silence = std::min(4 * silence, kDefaultSilence);
  }
  // A broken link must be found before an exchange times out, or nobody is left out.
  return std::clamp(absl::Seconds(config.mixing().timeout_seconds()) / 2, kElasticSilence, silence);
}

std::string Misfit(const WorkerIdentity& own, int me, const std::string& bytes, int worker) {
  WorkerIdentity other;
  Experiment own_config, other_config;
  if (!other.ParseFromString(bytes) || !other_config.ParseFromString(other.config()) ||
      !own_config.ParseFromString(own.config())) {
    return absl::StrCat("worker ", worker, " runs another version of Starling than worker ", me);
  }
  std::string reason = CommitMismatch(worker, other.commit(), me, own.commit());
  if (reason.empty()) reason = ConfigMismatch(worker, other_config, me, own_config);
  if (!reason.empty()) return reason;
  for (const auto& mine : own.fingerprints()) {
    for (const auto& theirs : other.fingerprints()) {
      if (mine.name() != theirs.name() || mine.value() == theirs.value()) continue;
      return absl::StrCat("at worker ", worker, " the contents of ",
                          SubjectOf(mine.name(), own_config), " are not those that worker ", me,
                          " has; all machines must have the same files");
    }
  }
  return "";
}

WorkerIdentity IdentityOf(const Plan& plan) {
  WorkerIdentity own;
  own.set_commit(BuildCommit());
  // Who has no checkpoint yet cannot know whether the run has begun.
  own.set_config(SharedConfig(plan.config, /*resumes=*/true).SerializeAsString());
  for (const auto& [name, value] : plan.fingerprints) {
    WorkerIdentity::Fingerprint* fingerprint = own.add_fingerprints();
    fingerprint->set_name(name);
    fingerprint->set_value(value);
  }
  return own;
}

}  // namespace

absl::Status SetMeetingTerms(const Plan& plan, const std::vector<EraRecord>& eras,
                             Meeting::Options* options) {
  options->network.silence = SilenceOf(plan.config, !options->network.sites.empty(), eras);
  const WorkerIdentity own = IdentityOf(plan);
  if (!own.SerializeToString(&options->identity)) {
    return absl::InvalidArgumentError("the config is too large to be compared");
  }
  options->misfit = [own, me = options->worker](int worker, const std::string& identity) {
    return Misfit(own, me, identity, worker);
  };
  options->notice = [](const std::string& news) {
    if (HasListener()) std::fprintf(stderr, "note: %s\n", news.c_str());
  };
  return absl::OkStatus();
}

absl::Status CheckAllFit(const Plan& plan, ProcessGroup* group) {
  // All are connected and answer at once. The group notices a lost process sooner.
  constexpr absl::Duration kPatience = absl::Minutes(10);
  RollCall roll_call(group);
  ASSIGN_OR_RETURN(const std::vector<std::string> identities,
                   roll_call.Gather(IdentityOf(plan).SerializeAsString(), kPatience));
  WorkerIdentity leads;
  if (!leads.ParseFromString(identities[0])) {
    return absl::FailedPreconditionError("the first worker runs another version of Starling");
  }
  for (size_t process = 1; process < identities.size(); ++process) {
    if (identities[process] == identities[0]) continue;
    const std::string reason =
        Misfit(leads, group->workers()[0], identities[process], group->workers()[process]);
    if (reason.empty()) continue;
    return absl::FailedPreconditionError(
        absl::StrCat(reason, ". If these are two jobs, each needs its own MASTER_PORT"));
  }
  return absl::OkStatus();
}

}  // namespace starling
