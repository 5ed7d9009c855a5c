#include "comm/live/port_prober.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/live/job_report.h"

namespace starling {
namespace {

template <typename Result>
bool HasProbeEnded(const std::future<Result>& probe) {
  return probe.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
}

std::string ProbeRecord(const std::vector<std::string>& jobs, const std::vector<bool>& are_open) {
  live::Greetings results;
  for (size_t i = 0; i < jobs.size(); ++i) {
    if (are_open[i]) {
      results.add_open(jobs[i]);
    } else {
      results.add_closed(jobs[i]);
    }
  }
  return results.SerializeAsString();
}

}  // namespace

PortProber::PortProber(ProcessName name, const ChangeRules& rules, const MembershipLog* log,
                       LinkFactory* links, Publish publish)
    : name_(std::move(name)),
      interval_(rules.probe_interval),
      reachability_timeout_(rules.reachability_timeout()),
      log_(log),
      links_(links),
      publish_(std::move(publish)) {}

void PortProber::ProbeReachability(int64_t change, bool is_member) {
  // Probes are batched into one key, but a later batch does not wait for a port that drops packets.
  if (!has_batch_ended_ && absl::Now() < last_batch_ + interval_) return;
  const std::string kind = absl::StrCat("greet", probed_jobs_.size());
  std::vector<std::string> jobs;
  std::vector<std::string> addresses;
  for (const auto& [job, address] : AddressesToProbe(*log_, change, name_, is_member)) {
    if (!probed_jobs_.insert(job).second) continue;
    jobs.push_back(job);
    addresses.push_back(address);
  }
  if (jobs.empty()) return;
  has_batch_ended_ = false;
  last_batch_ = absl::Now();
  batches_.remove_if(HasProbeEnded<void>);
  const auto probe = [this, change, kind, jobs, addresses, ended = ended_changes_.load()] {
    const absl::Time deadline = absl::Now() + reachability_timeout_;
    const auto should_continue = [&] { return ended_changes_ == ended && absl::Now() < deadline; };
    const std::vector<bool> are_open = links_->Reach(addresses, should_continue);
    has_batch_ended_ = true;
    publish_(change, LogKey(change, kind.c_str(), name_), ProbeRecord(jobs, are_open));
  };
  batches_.push_back(std::async(std::launch::async, probe));
}

void PortProber::CollectLivenessResults() {
  for (auto probe = liveness_probes_.begin(); probe != liveness_probes_.end();) {
    const bool has_ended = HasProbeEnded(probe->second);
    if (has_ended && probe->second.get()) gone_.insert(probe->first);
    probe = has_ended ? liveness_probes_.erase(probe) : std::next(probe);
  }
}

void PortProber::StartLivenessProbe(const std::string& job,
                                    const std::vector<std::string>& addresses) {
  if (liveness_probes_.count(job) > 0) return;
  liveness_probes_[job] = std::async(std::launch::async, [this, addresses] {
    return absl::c_any_of(addresses, [this](const auto& one) { return links_->IsRefused(one); });
  });
}

void PortProber::ProbeLiveness(int64_t change, const std::vector<int>& awaited) {
  CollectLivenessResults();
  const MembershipLog::Slot& slot = log_->slot(change);
  const absl::Time now = absl::Now();
  if (now - std::max(last_liveness_probe_, slot.last_update) < interval_) return;
  last_liveness_probe_ = now;
  const auto probe = [&](int site, const std::string& job, const std::vector<std::string>& ports) {
    // A wait for a queued job may take days, and a job that is gone needs no second probe.
    if (absl::c_linear_search(awaited, site) && gone_.count(job) == 0)
      StartLivenessProbe(job, ports);
  };
  for (const auto& [site, job_report] : JobReportsOf(*log_, change)) {
    std::vector<std::string> addresses(job_report.shards.size());
    absl::c_transform(job_report.shards, addresses.begin(),
                      [](auto* one) { return one->address(); });
    probe(site, job_report.job, addresses);
  }
  const live::Alarm& alarm = *slot.alarm;
  if (alarm.applies()) probe(alarm.by(), alarm.job(), {alarm.address()});
  if (change == 0) return;
  for (const auto& [site, place] : log_->slot(change - 1).entry->place()) {
    probe(site, place.job(), {place.address().begin(), place.address().end()});
  }
}

void PortProber::EndChange() {
  ++ended_changes_;
  probed_jobs_.clear();
  gone_.clear();  // A firewall may have refused the connection.
}

void PortProber::Stop() {
  EndChange();
  liveness_probes_.clear();
  batches_.clear();
}

}  // namespace starling
