// The smallest training loop over Members.
#ifndef COMM_LIVE_TESTING_SUMMING_LOOP_H_
#define COMM_LIVE_TESTING_SUMMING_LOOP_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "comm/live/member_communicator.h"
#include "comm/live/testing/test_sites.h"
#include "core/layout.h"
#include "core/state.h"
#include "core/status.h"
#include "gtest/gtest.h"

namespace starling {

// A test loop whose interval ends with one transaction of an all-reduce and an all-gather. Its
// state is a digest of the committed results.
class SummingLoop {
 public:
  explicit SummingLoop(const TestProcess& process)
      : process_(process),
        members_(process.members),
        comm_(process.site, TestSites::kRanks, Place::kHost, members_) {}

  absl::Status Run(const std::function<void()>& before_step = [] {}) {
    for (; process_.should_continue(step_); ++step_) {
      RETURN_IF_ERROR(BeforeStep());
      ASSIGN_OR_RETURN(const double steps, process_.local_peers->Add(process_.shard, step_));
      EXPECT_TRUE(steps == step_ || steps == 2 * step_) << "the shards are at different steps";
      before_step();
      if (step_ + 1 == boundary()) RETURN_IF_ERROR(RunTransaction());
      process_.note({step_, group_, state_, std::exchange(is_first_, false)});
      RETURN_IF_ERROR(after_step());
    }
    return absl::OkStatus();
  }

  void Load(int64_t step, uint64_t state) {
    step_ = step;
    state_ = state;
  }
  int64_t step() const { return step_; }
  uint64_t state() const { return state_; }
  bool is_first() const { return is_first_; }  // as in CompletedStep

  std::function<absl::Status()> after_step = [] { return absl::OkStatus(); };
  int64_t interval = 1;                                  // steps per transaction
  size_t elements = TestSites::kRanks * kTensorPadding;  // of a sum
  size_t padding_bytes = 0;  // bytes that a download has besides the state
  std::function<void()> before_transfer = [] {};

 private:
  int64_t boundary() const { return (step_ / interval + 1) * interval; }

  absl::Status BeforeStep() {
    while (true) {
      ASSIGN_OR_RETURN(const StepAction action, members_->Next(step_, boundary()));
      if (action.kind == StepAction::kStep) return absl::OkStatus();
      if (action.kind == StepAction::kRequestJoin) {
        RETURN_IF_ERROR(process_.local_peers->Add(process_.shard, -1).status());
        members_->RequestJoin({step_, absl::StrCat(state_), ""});
        is_first_ = true;
      }
      if (action.kind == StepAction::kDownload) RETURN_IF_ERROR(Download());
      if (action.kind != StepAction::kChange) continue;
      group_.assign(action.change->worker().begin(), action.change->worker().end());
      for (const StepAction::Transfer& transfer : action.transfers) {
        before_transfer();
        const std::string item = absl::StrCat("s", std::string(padding_bytes, ' '), state_);
        RETURN_IF_ERROR(members_->SendItem(transfer.worker, item));
        RETURN_IF_ERROR(members_->Admit(transfer.worker));
      }
    }
  }

  absl::Status Download() {
    while (true) {
      ASSIGN_OR_RETURN(const std::optional<std::string> item, members_->ReceiveItem());
      if (!item) break;
      EXPECT_TRUE(absl::SimpleAtoi(item->substr(1), &state_));
    }
    ASSIGN_OR_RETURN(const Faults::Change* const change, members_->Enter());
    if (change == nullptr) return absl::OkStatus();
    group_.assign(change->worker().begin(), change->worker().end());
    step_ = change->at_step();
    is_first_ = true;
    return absl::OkStatus();
  }

  double ValueOf(int site) const { return static_cast<double>((step_ + 1) << (4 * site)); }

  absl::Status RunTransaction() {
    std::vector<double> sums(elements, ValueOf(process_.site));
    std::vector<double> gathered(group_.size(), ValueOf(process_.site));
    std::vector<Buffer> parts;
    parts.reserve(gathered.size());
    for (double& part : gathered) parts.push_back({&part, 1, DType::kF64});
    ASSIGN_OR_RETURN(const auto sum,
                     comm_.AllReduceSum(group_, {1, step_}, AsBuffer(absl::MakeSpan(sums)), {}));
    ExchangeOptions options;
    options.may_be_packed = step_ % 2 == 0;
    ASSIGN_OR_RETURN(const auto gather, comm_.AllGather(group_, {2, step_}, parts, options));
    for (Work* const work : {sum.get(), gather.get()}) {
      if (!work->Wait().ok()) members_->Leave(/*waits=*/false);  // They may still read the values.
      RETURN_IF_ERROR(work->Wait());
    }
    EXPECT_EQ(sum->lost(), gather->lost());
    double expected = 0;
    for (size_t i = 0; i < group_.size(); ++i) {
      if (absl::c_linear_search(sum->lost(), group_[i])) continue;
      EXPECT_EQ(gathered[i], ValueOf(group_[i]));
      expected += ValueOf(group_[i]);
    }
    EXPECT_EQ(sums, std::vector<double>(sums.size(), expected));
    state_ = CombineDigests({state_, static_cast<uint64_t>(expected)});
    return absl::OkStatus();
  }

  const TestProcess& process_;
  Members* const members_;
  MemberCommunicator comm_;
  int64_t step_ = 0;
  uint64_t state_ = 0;
  std::vector<int> group_;
  bool is_first_ = true;
};

}  // namespace starling

#endif  // COMM_LIVE_TESTING_SUMMING_LOOP_H_
