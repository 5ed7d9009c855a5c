#include "comm/processes/process_group.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "comm/first_cause.h"
#include "comm/processes/lost_lead.h"
#include "core/status.h"

namespace starling {
namespace {

// The first byte of a message says what it is. If it is a status, the second byte is its code, and
// its text follows.
constexpr char kAbort = 'a', kEnd = 'e', kResult = 'r', kUser = 'u', kBackend = 'b';
constexpr char kRecord = 'c', kProgress = 'p', kGather = 'g';
constexpr size_t kMostGathered = 60 << 20;  // It is one message of the channel.

std::string Encode(char kind, const absl::Status& status) {
  return absl::StrCat(std::string{kind, static_cast<char>(status.code())}, status.message());
}

absl::Status Decode(const std::string& message) {
  if (message.size() < 2) return absl::InternalError("a message was cut short");
  return {static_cast<absl::StatusCode>(message[1]), message.substr(2)};
}

}  // namespace

ProcessGroup::ProcessGroup(std::unique_ptr<ControlChannel> channel, std::vector<int> workers)
    : channel_(std::move(channel)), workers_(std::move(workers)), ended_(channel_->processes()) {
  if (!workers_.empty()) return;
  workers_.resize(channel_->processes());
  std::iota(workers_.begin(), workers_.end(), 0);
}

ProcessGroup::~ProcessGroup() { channel_->Close(); }

absl::Status ProcessGroup::Start(std::function<void(const absl::Status&)> aborted,
                                 absl::Duration patience) {
  aborted_ = std::move(aborted);
  return channel_->Start(
      {[this](int from, std::string message) { OnMessage(from, message); },
       [this](int process, std::string who, std::string how) { OnLost(process, who, how); }},
      patience);
}

void ProcessGroup::Abort(const absl::Status& reason) {
  // The lead must hear the reason before it hears of workers that end because of it.
  if (process() != 0) channel_->Send(0, Encode(kAbort, reason));
  OnAbort(reason);
}

void ProcessGroup::OnAbort(const absl::Status& reason) {
  {
    std::lock_guard<std::mutex> lock(mutex_);
    if (reason_ || result_) return;
    reason_ = reason;
    failed_ = absl::Now();
    changed_.notify_all();
  }
  {
    std::lock_guard<std::mutex> lock(failure_mutex_);
    if (failure_) failure_();
  }
  if (process() == 0) channel_->SendToAll(Encode(kAbort, reason));
  aborted_(reason);
}

bool ProcessGroup::aborted() {
  std::lock_guard<std::mutex> lock(mutex_);
  return reason_.has_value();
}

void ProcessGroup::WatchFailure(std::function<void()> failed) {
  std::lock_guard<std::mutex> lock(failure_mutex_);
  failure_ = std::move(failed);
  if (failure_ && aborted()) failure_();
}

bool ProcessGroup::lead_is_lost() {
  std::lock_guard<std::mutex> lock(mutex_);
  return lead_is_lost_;
}

absl::Status ProcessGroup::reason() {
  std::lock_guard<std::mutex> lock(mutex_);
  return reason_.value_or(absl::OkStatus());
}

void ProcessGroup::OnLost(int process, const std::string& who, const std::string& how) {
  const std::string news = absl::StrCat("worker ", workers_[process], " (", who, ") ", how);
  const absl::Status reason = process == 0 ? LostLeadError(news) : absl::UnavailableError(news);
  {
    std::lock_guard<std::mutex> lock(mutex_);
    lead_is_lost_ |= process == 0;
    lost_.Update(reason);
  }
  OnAbort(reason);
  OnEnd(process, reason);
}

void ProcessGroup::OnEnd(int process, const absl::Status& status) {
  std::lock_guard<std::mutex> lock(mutex_);
  if (!ended_[process] && !status.ok()) errors_.push_back(status);
  ended_[process] = true;
  changed_.notify_all();
}

void ProcessGroup::OnMessage(int from, const std::string& message) {
  const char kind = message.empty() ? '\0' : message[0];
  if (kind == kAbort) {
    OnAbort(Decode(message));
  } else if (kind == kEnd) {
    const absl::Status status = Decode(message);
    OnEnd(from, status);
    if (!status.ok()) OnAbort(status);
  } else if (kind == kResult) {
    std::lock_guard<std::mutex> lock(mutex_);
    if (!result_) result_ = Decode(message);
    changed_.notify_all();
  } else if (kind == kGather) {
    std::lock_guard<std::mutex> lock(mutex_);
    gathered_[from] = message.substr(1);
    changed_.notify_all();
  } else if (kind == kUser) {
    above_.Deliver(from, message.substr(1));
  } else if (kind == kBackend) {
    backend_.Deliver(from, message.substr(1));
  } else if (kind == kRecord) {
    record_.Deliver(from, message.substr(1));
  } else if (kind == kProgress) {
    if (advanced_) advanced_();
    if (process() == 0) TellProgress();
  }
}

absl::StatusOr<std::vector<std::string>> ProcessGroup::AllGather(
    const std::string& own, absl::Duration patience, const std::function<absl::Status()>& check) {
  const auto too_large = absl::InvalidArgumentError("the workers have too much to tell each other");
  std::string all = absl::StrCat(own.size(), " ", own);
  if (all.size() > kMostGathered) return too_large;
  if (process() != 0) channel_->Send(0, kGather + all);
  std::unique_lock<std::mutex> lock(mutex_);
  const size_t awaited = process() == 0 ? processes() - 1 : 1;
  // What has come counts, even if the group has ended since. This process's own freeze does not.
  for (absl::Duration waited; !changed_.wait_for(lock, std::chrono::milliseconds(100),
                                                 [&] { return gathered_.size() == awaited; });
       waited += absl::Milliseconds(100)) {
    RETURN_IF_ERROR(reason_.value_or(lost_));
    if (check) RETURN_IF_ERROR(check());
    if (waited < patience) continue;
    int late = process() == 0 ? 1 : 0;
    while (gathered_.count(late) > 0) ++late;
    return absl::DeadlineExceededError(absl::StrCat(
        "worker ", workers_[late], " is not ready after ", absl::FormatDuration(patience)));
  }
  if (process() != 0) all.clear();
  for (const auto& [from, part] : std::exchange(gathered_, {})) all += part;
  lock.unlock();
  if (all.size() > kMostGathered) return too_large;
  if (process() == 0) channel_->SendToAll(kGather + all);
  std::vector<std::string> parts;
  for (absl::string_view rest = all; static_cast<int>(parts.size()) < processes();) {
    const size_t begin = rest.find(' ') + 1;
    size_t size = 0;
    if (!absl::SimpleAtoi(rest.substr(0, begin), &size) || size > rest.size() - begin) {
      return absl::DataLossError("a process of another version has joined the run");
    }
    parts.emplace_back(rest.substr(begin, size));
    rest.remove_prefix(begin + size);
  }
  return parts;
}

void ProcessGroup::TellProgress() {
  std::lock_guard<std::mutex> lock(mutex_);
  const absl::Time now = absl::Now();
  if (now < next_progress_ || result_) return;
  next_progress_ = now + absl::Milliseconds(400);
  channel_->SendToAll(std::string(1, kProgress));
}

absl::Status ProcessGroup::Finish(const absl::Status& own) {
  if (!own.ok()) Abort(own);
  std::unique_lock<std::mutex> lock(mutex_);
  const auto wait_for = [&](const auto& done) {
    while (!done() && absl::Now() < failed_ + kGrace) {
      changed_.wait_for(lock, std::chrono::milliseconds(100), done);
    }
  };
  if (process() != 0) {
    // A message to a lead that has left would reset the connection, with the result under way.
    next_progress_ = absl::InfiniteFuture();
    lock.unlock();
    channel_->Send(0, Encode(kEnd, own));
    lock.lock();
    // A lead that has died sends no result.
    wait_for([&] { return result_.has_value() || ended_[0]; });
    if (!result_) result_ = !own.ok() && !absl::IsAborted(own) ? own : reason_;
    return *result_;
  }
  if (!own.ok()) errors_.push_back(own);
  ended_[0] = true;
  wait_for([&] { return std::count(ended_.begin(), ended_.end(), false) == 0; });
  absl::Status result;
  for (const absl::Status& error : errors_) result = FirstCause(result, error);
  const bool all = std::count(ended_.begin(), ended_.end(), false) == 0;
  // Where all have only been told to end, the reason explains it.
  if (reason_ && !(result.ok() && all)) result = FirstCause(result, *reason_);
  result_ = result;
  lock.unlock();
  channel_->SendToAll(Encode(kResult, result));
  return result;
}

void ProcessGroup::Audience::Deliver(int from, std::string message) {
  std::lock_guard<std::mutex> lock(mutex);
  if (listener) {
    listener(from, message);
  } else {
    kept.emplace_back(from, std::move(message));
  }
}

void ProcessGroup::Audience::Listen(std::function<void(int, const std::string&)> now) {
  std::lock_guard<std::mutex> lock(mutex);
  listener = std::move(now);
  if (!listener) return;
  for (const auto& [from, message] : std::exchange(kept, {})) listener(from, message);
}

void ProcessGroup::Listen(std::function<void(int, const std::string&)> listener) {
  above_.Listen(std::move(listener));
}

void ProcessGroup::ListenAsBackend(std::function<void(int, const std::string&)> listener) {
  backend_.Listen(std::move(listener));
}

void ProcessGroup::TellAsBackend(int to, absl::string_view message) {
  channel_->Send(to, absl::StrCat(std::string(1, kBackend), message));
}

void ProcessGroup::ListenAsRecord(std::function<void(int, const std::string&)> listener) {
  record_.Listen(std::move(listener));
}

void ProcessGroup::TellAsRecord(int to, absl::string_view message) {
  channel_->Send(to, absl::StrCat(std::string(1, kRecord), message));
}

void ProcessGroup::Tell(int to, absl::string_view message) {
  channel_->Send(to, absl::StrCat(std::string(1, kUser), message));
}

void ProcessGroup::TellAll(absl::string_view message) {
  channel_->SendToAll(absl::StrCat(std::string(1, kUser), message));
}

}  // namespace starling
