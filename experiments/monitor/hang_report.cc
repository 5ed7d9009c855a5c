#include "experiments/monitor/hang_report.h"

#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/processes/lost_lead.h"

namespace starling {
namespace {

constexpr auto kPatience = std::chrono::seconds(2);  // how long one waits for an answer
constexpr int kExchanges = 4;                        // that the page shows of each worker
constexpr size_t kMostNamed = 3;                     // workers in an error
constexpr char kSilent[] = " does not answer: it is stopped, or its machine hangs";
constexpr char kTimedOut[] = "has timed out; ";

std::string FirstFew(std::vector<std::string> parts) {
  if (parts.size() > kMostNamed) {
    parts[kMostNamed] = absl::StrCat(parts.size() - kMostNamed, " more in hang_report.txt");
    parts.resize(kMostNamed + 1);
  }
  return absl::StrJoin(parts, "; ");
}

}  // namespace

HangReport::~HangReport() {
  for (std::thread& writer : writers_) writer.join();
}

void HangReport::Attach(int worker, const Recorder* recorder) {
  std::lock_guard<std::mutex> lock(mutex_);
  workers_[worker] = recorder;
}

void HangReport::Detach(int worker) {
  std::lock_guard<std::mutex> lock(mutex_);
  workers_.erase(worker);
  timed_out_.erase(worker);
}

RunMessage::Description HangReport::DescribeWorkers() {
  std::lock_guard<std::mutex> lock(mutex_);  // so that no recorder is detached meanwhile
  RunMessage::Description all;
  for (const auto& [worker, recorder] : workers_) {
    const Recorder::Description one = recorder->Describe(kExchanges);
    const bool timed_out = timed_out_.count(worker) > 0;
    const std::string line = absl::StrCat(one.who, ": ", timed_out ? kTimedOut : "", one.activity);
    absl::StrAppend(all.mutable_text(), line, "\n", one.exchanges);
    if (!one.waits && !timed_out) all.add_busy(line);
  }
  return all;
}

void HangReport::Write(const std::string& reason) { Investigate(reason); }

absl::Status HangReport::Explain(int worker, const absl::Status& timeout) {
  {
    std::lock_guard<std::mutex> lock(mutex_);
    timed_out_.insert(worker);
  }
  const auto finding = Investigate(std::string(timeout.message()));
  if (!finding) {
    if (group_->process() == 0 || group_->aborted()) return timeout;
    return LostLeadError(
        absl::StrCat("worker ", group_->workers()[0], kSilent, "; ", timeout.message()));
  }
  if (!finding->silent().empty()) {
    return {timeout.code(), absl::StrCat(finding->silent(), "; ", timeout.message())};
  }
  if (finding->busy().empty()) return timeout;
  return {timeout.code(), absl::StrCat(timeout.message(), "; held up by ", finding->busy())};
}

std::optional<RunMessage::Finding> HangReport::Investigate(const std::string& reason) {
  if (group_ == nullptr) return Collect(reason);
  std::unique_lock<std::mutex> lock(mutex_);
  const int64_t before = written_;
  if (group_->process() != 0) {
    RunMessage message;
    message.set_page_request(reason);
    group_->Tell(0, message.SerializeAsString());
  } else if (!std::exchange(collecting_, true)) {
    lock.unlock();
    return Collect(reason);
  }
  const auto patience = 2 * kPatience + std::chrono::seconds(1);
  if (!changed_.wait_for(lock, patience, [&] { return written_ > before; })) return std::nullopt;
  return finding_;
}

RunMessage::Finding HangReport::Collect(const std::string& reason) {
  std::lock_guard<std::mutex> one_at_a_time(page_mutex_);
  RunMessage::Description all = DescribeWorkers();
  std::string workers = all.text();
  std::vector<std::string> silent;
  if (group_ != nullptr) {
    RunMessage message;
    {
      std::lock_guard<std::mutex> lock(mutex_);
      message.set_describe(++page_);
      descriptions_.clear();
    }
    group_->TellAll(message.SerializeAsString());
    const int others = group_->processes() - 1;
    std::unique_lock<std::mutex> lock(mutex_);
    changed_.wait_for(lock, kPatience,
                      [&] { return static_cast<int>(descriptions_.size()) == others; });
    for (int process = 1; process <= others; ++process) {
      if (const auto found = descriptions_.find(process); found != descriptions_.end()) {
        workers += found->second.text();
        all.mutable_busy()->MergeFrom(found->second.busy());
        continue;
      }
      silent.push_back(absl::StrCat("worker ", group_->workers()[process], kSilent));
      absl::StrAppend(&workers, silent.back(), "\n");
    }
  }
  publish_(absl::StrCat(reason, "\n\n", workers));
  RunMessage message;
  RunMessage::Finding& finding = *message.mutable_page_written();
  finding.set_silent(FirstFew(std::move(silent)));
  finding.set_busy(FirstFew({all.busy().begin(), all.busy().end()}));
  if (group_ == nullptr) return finding;
  std::lock_guard<std::mutex> lock(mutex_);
  group_->TellAll(message.SerializeAsString());
  collecting_ = false;
  finding_ = finding;
  ++written_;
  changed_.notify_all();
  return finding;
}

void HangReport::OnMessage(int from, const RunMessage& message) {
  switch (message.kind_case()) {
    case RunMessage::kPageRequest: {
      // The answers come on this very thread, so another thread must wait for them.
      std::lock_guard<std::mutex> lock(mutex_);
      if (std::exchange(collecting_, true)) return;
      writers_.emplace_back([this, reason = message.page_request()] { Collect(reason); });
      return;
    }
    case RunMessage::kDescribe: {
      RunMessage answer;
      *answer.mutable_description() = DescribeWorkers();
      answer.mutable_description()->set_page(message.describe());
      return group_->Tell(0, answer.SerializeAsString());
    }
    case RunMessage::kDescription: {
      std::lock_guard<std::mutex> lock(mutex_);
      if (message.description().page() != page_) return;  // an answer that came too late
      descriptions_[from] = message.description();
      changed_.notify_all();
      return;
    }
    case RunMessage::kPageWritten: {
      std::lock_guard<std::mutex> lock(mutex_);
      finding_ = message.page_written();
      ++written_;
      changed_.notify_all();
      return;
    }
    default:
      return;
  }
}

}  // namespace starling
