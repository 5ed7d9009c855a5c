#include "experiments/launch/tcp_workers.h"

#include <cstdio>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "core/config/text.h"
#include "core/config/worker_placeholder.h"
#include "core/status.h"
#include "experiments/launch/launch.h"
#include "experiments/launch/meeting_terms.h"
#include "experiments/launch/own_site.h"
#include "experiments/launch/restart_point.h"
#include "experiments/monitor/socket_bytes.h"
#include "experiments/plan/faults/take_part.h"
#include "experiments/record/era_log.h"
#include "experiments/sites/founding.h"
#include "experiments/training/run/resume.h"

namespace starling {
namespace {

// So long a majority of the sites waits for the others at the start. These may join later.
constexpr absl::Duration kStartPatience = absl::Seconds(60);

// Tells the user once, after ten seconds, what a start waits for.
class Patience {
 public:
  explicit Patience(std::string directory) : directory_(std::move(directory)) {}

  void Look() {
    if (told_ || absl::Now() - begin_ < absl::Seconds(10)) return;
    told_ = true;
    if (OwnSite() != nullptr) {
      std::fprintf(stderr,
                   "waiting for other sites; `starling doctor --site=%s` checks the network\n",
                   OwnSite()->folder.c_str());
    } else if (IsLead()) {
      std::fprintf(stderr, "waiting for other workers; all must see the same directory %s\n",
                   directory_.c_str());
    }
  }

 private:
  const std::string directory_;
  const absl::Time begin_ = absl::Now();
  bool told_ = false;
};

// Sites that know the run under different names would read different keys of etcd.
void AddRunName(const std::string& name, Meeting::Options* options) {
  options->identity = absl::StrCat(name, "/", options->identity);
  options->misfit = [name, others = std::move(options->misfit)](int worker,
                                                                const std::string& identity) {
    const size_t end = identity.find('/');
    std::string why = others(worker, identity.substr(end + 1));
    const std::string theirs = identity.substr(0, end);
    if (!why.empty() || theirs == name) return why;
    return absl::StrCat("--run_dir ends in \"", theirs, "\" at worker ", worker, " and in \"", name,
                        "\" here; with min_workers that is the run's name, and must be equal");
  };
}

}  // namespace

absl::StatusOr<std::unique_ptr<TcpWorkers>> TcpWorkers::Meet(const Plan& plan, int worker,
                                                             const std::string& run_directory,
                                                             Accept accept) {
  std::unique_ptr<TcpWorkers> self(new TcpWorkers(worker, run_directory));
  self->survives_ = plan.config.has_min_workers();
  absl::Status met = self->survives_ ? self->Enter(plan, accept) : absl::OkStatus();
  if (met.ok()) met = self->Gather(plan);
  if (self->site_ != nullptr && (met.ok() || absl::IsCancelled(met))) {
    self->site_->StopWatching();
    // The run that has ended may have begun, with another config, while this site waited.
    if (!met.ok()) RETURN_IF_ERROR(self->CheckExperiment(*self->Latest(), plan, accept));
    const absl::Status caught_up = met.ok() && self->leads()
                                       ? NoteClusterInRun(*OwnSite(), run_directory)
                                       : self->site_->CatchUp();
    if (absl::IsUnavailable(caught_up)) return absl::AbortedError(caught_up.message());
    RETURN_IF_ERROR(caught_up);
  }
  RETURN_IF_ERROR(met);
  RETURN_IF_ERROR(ParseText(self->gathering_.text, "the lead's faults", &self->faults_));
  return self;
}

RunStore* TcpWorkers::store() {
  if (site_ != nullptr) return site_->store();
  return survives_ ? &directory_ : nullptr;
}

std::shared_ptr<const RunHead> TcpWorkers::Latest() {
  if (site_ != nullptr) return site_->Latest();
  if (survives_) {
    if (auto head = directory_.Read(); head.ok())
      seen_ = std::make_shared<const RunHead>(*std::move(head));
  }
  return seen_;
}

bool TcpWorkers::IsOver() {
  if (!survives_) return false;
  const std::string end = site_ != nullptr ? Latest()->end : RunDirectory::EndAt(run_directory_);
  return !end.empty() && end != earlier_end_;
}

absl::Status TcpWorkers::CheckExperiment(const RunHead& head, const Plan& plan,
                                         Accept accept) const {
  if (head.checkpoints.empty()) return absl::OkStatus();
  absl::Status fits =
      CheckBeforeMeeting(run_directory_, head.checkpoints[0].manifest, plan, accept);
  if (site_ == nullptr || !CheckpointDirectory(run_directory_).Steps().empty()) return fits;
  return WithContext(fits,
                     absl::StrCat("the sites already know a run \"", RunNameOf(run_directory_),
                                  "\", and a new run needs another last part of --run_dir"));
}

absl::Status TcpWorkers::Enter(const Plan& plan, Accept accept) {
  const Experiment& config = plan.config;
  if (OwnSite() != nullptr) {
    ASSIGN_OR_RETURN(site_, SiteEntry::Open(*OwnSite(), run_directory_));
  } else {
    RETURN_IF_ERROR(directory_.Read().status());
  }
  const std::shared_ptr<const RunHead> head = Latest();
  earlier_end_ = head->end;
  if (head->checkpoints.empty() && config.faults().leave_size() > 0) {
    return absl::InvalidArgumentError(
        "faults.leave: a run with min_workers writes down itself who leaves; to repeat one, use "
        "--set backend.name=threads");
  }
  RETURN_IF_ERROR(CheckExperiment(*head, plan, accept));
  const bool missed_end =
      head->latest_step() >= plan.steps && !head->checkpoints[0].HasFileOf(worker_);
  const bool is_done = site_ != nullptr && head->status == RunStatus::kDone &&
                       !head->checkpoints.empty() &&
                       HasSameCourse(head->checkpoints[0].manifest, plan);
  if (missed_end || is_done) return absl::CancelledError("the run has ended");
  if (site_ == nullptr) return absl::OkStatus();
  site_->HandInNote();
  return site_->AwaitTurn(config.min_workers(), [this] { return IsOver(); });
}

absl::Status TcpWorkers::Gather(const Plan& plan) {
  const Experiment& config = plan.config;
  Patience patience(run_directory_);
  Meeting::Options options;
  options.directory = WorkersDirectory(run_directory_);
  options.worker = worker_;
  options.workers = config.workers();
  options.min_workers = survives_ ? config.min_workers() : config.workers();
  // On a single machine nobody else needs to reach them.
  if (Launch()->local_size == config.workers()) options.host = "127.0.0.1";
  if (OwnSite() != nullptr) options.network = OwnSite()->network;
  options.newest = [this, workers = options.workers, least = options.min_workers] {
    return ChooseRestartPoint(*Latest(), workers, least).writers;
  };
  options.is_over = [&] {
    patience.Look();
    NoteSocketBytes();  // The meeting closes its connections when the era begins.
    return IsOver();
  };
  options.begin = [&](const Writers& from,
                      const std::vector<int>& members) -> absl::StatusOr<std::string> {
    NoteSocketBytes();
    if (!survives_) return PrintText(config.faults());
    auto faults = BeginEra(config, from.step, members);
    if (absl::IsUnavailable(faults.status())) return absl::AbortedError(faults.status().message());
    return faults;
  };
  RETURN_IF_ERROR(SetMeetingTerms(plan, Latest()->eras, &options));
  if (OwnSite() != nullptr) AddRunName(survives_ ? RunNameOf(run_directory_) : "", &options);
  if (site_ != nullptr) {
    options.fenced = true;
    options.is_gone = [this](int worker) { return site_->IsGone(worker); };
    // The plan of private data needs every site's description.
    if (!HasWorkerPlaceholder(config.dataset())) options.start_patience = kStartPatience;
  }
  ASSIGN_OR_RETURN(meeting_, Meeting::Open(std::move(options)));
  ASSIGN_OR_RETURN(gathering_, meeting_->Join());
  return absl::OkStatus();
}

absl::StatusOr<std::string> TcpWorkers::BeginEra(const Experiment& config, int64_t step,
                                                 const std::vector<int>& members) {
  ASSIGN_OR_RETURN(head_, store()->Read());
  const RestartPoint point = ChooseRestartPoint(head_, config.workers(), config.min_workers());
  const auto lacks = [&](int worker) { return absl::c_linear_search(point.lacking, worker); };
  if (point.writers.step != step || absl::c_any_of(members, lacks)) return Superseded();
  Faults before = config.faults();
  Experiment recorded;
  if (point.saved != nullptr && ParseText(point.saved->manifest.config, "", &recorded).ok()) {
    before = recorded.faults();
  }
  if (site_ != nullptr) RETURN_IF_ERROR(site_->store()->CatchUp(head_));
  const EraRecord era = NextEra(head_.eras, head_.ends, worker_, step, members, config.workers());
  RETURN_IF_ERROR(store()->BeginEra(era, &head_));
  news_ = EraText(era, config.workers());
  return PrintText(TakePartFrom(step, members, config.workers(), before));
}

void TcpWorkers::WatchForReturns(std::function<void()> returned) {
  if (watch_.joinable()) {
    end_of_watch_->Notify();
    watch_.join();
  }
  if (!returned || !leads()) return;
  end_of_watch_ = std::make_unique<absl::Notification>();
  watch_ = std::thread([this, returned = std::move(returned)] {
    while (!end_of_watch_->WaitForNotificationWithTimeout(absl::Milliseconds(200))) {
      if (meeting_->somebody_waits()) return returned();
    }
  });
}

}  // namespace starling
