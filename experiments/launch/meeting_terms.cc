#include "experiments/launch/meeting_terms.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "comm/backend_facts.h"
#include "comm/live/rules.h"
#include "comm/processes/network.h"
#include "core/status.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/worker_identity.pb.h"
#include "experiments/monitor/socket_bytes.h"
#include "experiments/plan/identity/fingerprints.h"
#include "experiments/plan/identity/identity.h"
#include "experiments/record/era_log.h"
#include "experiments/record/origin/build_stamp.h"

namespace starling {

std::string IdentityOf(Experiment config, const Fingerprints& fingerprints) {
  WorkerIdentity own;
  own.set_commit(BuildCommit());
  // Fingerprints stand for the files. Intervals of measurements and checkpoints stay: they change
  // no result, but workers that disagree about them would deadlock.
  ClearPaths(&config);
  for (const char* path : {"name", "backend.config", "metric_sink", "mixing.timeout_seconds"}) {
    ClearField(path, &config);
  }
  own.set_config(config.SerializeAsString());
  for (const auto& [name, value] : fingerprints) {
    WorkerIdentity::Fingerprint* fingerprint = own.add_fingerprints();
    fingerprint->set_name(name);
    fingerprint->set_value(value);
  }
  return own.SerializeAsString();
}

std::string Misfit(int worker, const std::string& identity, int me, const std::string& others) {
  WorkerIdentity own, other;
  Experiment own_config, other_config;
  if (!own.ParseFromString(others) || !other.ParseFromString(identity) ||
      !other_config.ParseFromString(other.config()) || !own_config.ParseFromString(own.config())) {
    return absl::StrCat("worker ", worker, " runs another version of Starling than worker ", me);
  }
  if (!own.commit().empty() && !other.commit().empty() && own.commit() != other.commit()) {
    return absl::StrCat("worker ", worker, " runs Starling's commit ", other.commit(),
                        ", and worker ", me, " runs ", own.commit(),
                        "; install the same version on all machines");
  }
  std::vector<std::string> fields;
  for (const ConfigDifference& difference : Differences(own_config, other_config)) {
    fields.push_back(
        absl::StrCat(difference.path.empty() ? "a field of another version" : difference.path,
                     " is ", difference.now, " and not ", difference.before));
  }
  if (!fields.empty()) {
    return absl::StrCat("the config of worker ", worker, " differs from that of worker ", me, ": ",
                        absl::StrJoin(fields, ", "),
                        "; start all workers with the same config and flags");
  }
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

absl::Duration SilenceOf(const Experiment& config, absl::Duration usual) {
  const double chosen = BackendFactsOf(config.backend()).silence_seconds;
  return chosen > 0 ? absl::Seconds(chosen) : usual;
}

absl::StatusOr<std::unique_ptr<FixedMeeting>> OpenMeeting(
    const Plan& plan, const std::string& run_directory, const Network& network,
    const std::function<void()>& on_long_wait) {
  FixedMeeting::Options options;
  options.directory = WorkersDirectory(run_directory);
  options.worker = Launch()->rank;
  options.workers = plan.config.workers();
  // On a single machine nobody else needs to reach them.
  if (Launch()->local_size == options.workers) options.host = "127.0.0.1";
  options.network = network;
  options.network.silence = SilenceOf(plan.config, network.silence);
  options.awaits_absent_workers = !network.sites.empty() && AwaitsAbsentSites();
  options.is_over = [on_long_wait, tells = absl::Now() + absl::Seconds(10)]() mutable {
    NoteSocketBytes();  // The meeting closes its connections when the run begins.
    if (absl::Now() < tells) return false;
    tells = absl::InfiniteFuture();
    on_long_wait();
    return false;
  };
  options.identity = IdentityOf(plan.config, plan.fingerprints);
  options.misfit = [own = options.identity, me = options.worker](int worker,
                                                                 const std::string& identity) {
    return Misfit(worker, identity, me, own);
  };
  return FixedMeeting::Open(std::move(options));
}

absl::Status CheckAllFit(const Plan& plan, ProcessGroup* group) {
  // All are connected and answer at once. The group notices a lost process sooner.
  constexpr absl::Duration kPatience = absl::Minutes(10);
  ASSIGN_OR_RETURN(const std::vector<std::string> identities,
                   group->AllGather(IdentityOf(plan.config, plan.fingerprints), kPatience));
  for (size_t process = 1; process < identities.size(); ++process) {
    if (identities[process] == identities[0]) continue;
    const std::string reason =
        Misfit(group->workers()[process], identities[process], group->workers()[0], identities[0]);
    if (reason.empty()) continue;
    return absl::FailedPreconditionError(
        absl::StrCat(reason, ". If these are two jobs, each needs its own MASTER_PORT"));
  }
  return absl::OkStatus();
}

}  // namespace starling
