// AD-PSGD: workers average in pairs, and nobody ever waits for anybody.
//
//   x_i, x_j <- (x_i + x_j) / 2          when worker j answers a question of worker i
//   x_i      <- x_i - lr d_i(x_i)        in every step of worker i
//
// Source: Lian, Zhang, Zhang, Liu, "Asynchronous decentralized parallel stochastic gradient
// descent", ICML 2018. With mixing.every_steps it is SwarmSGD (arXiv 1910.12308), whose workers
// make some local steps between two meetings.
//
// A question is a copy y of x_i. The worker that gets it moves by (x_j - y) / 2 towards y, and
// answers with that difference, which i adds to whatever x_i is by then. So the sum of all x is
// kept. While its question is open, worker i answers nobody, so only its own steps change x_i. If
// the moment of the answer counts as that of the meeting, and what i has done since it asked as
// done afterwards, this is the published recursion. With mixing.gamma both move by that share.
//
// Every worker has a colour, which is another one than those of its neighbours, and asks only
// neighbours of higher colours. So a question stays open only while the one who was asked has an
// open question of its own, which went to a higher colour still. Those of the highest colour ask
// nobody. That is why every question is answered, on any graph.
//
// To average with a neighbour of a lower colour, a worker invites it to ask. An open invitation
// blocks nothing. Messages are handled as they complete, on a copy of x, because a worker takes
// part in two averages per step and x must stand still while the model reads it. Without
// `background` there are no invitations, and messages are handled on x itself when a step begins.
//
// Traffic: two vectors for each meeting, and a byte for an invitation. Memory: a question and an
// answer each way, the copy, and its change. State: the neighbour whose turn is next.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <set>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "core/device/arena.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/ad_psgd/ad_psgd.pb.h"
#include "optim/algorithms/ad_psgd/request_line.h"
#include "topology/analysis/analysis.h"

namespace starling {
namespace {

// Returns all that `worker` mixes with in any of these rounds, except itself.
std::set<int> NeighboursOf(int worker, const std::vector<MixingRound>& rounds) {
  std::set<int> neighbours;
  for (const MixingRound& round : rounds) {
    for (const Edge& edge : round.in(worker)) neighbours.insert(edge.from);
  }
  neighbours.erase(worker);
  return neighbours;
}

// Returns the colours of all workers. Each in turn gets the lowest that no neighbour has yet, so
// there are no more than one worker has neighbours, and one.
std::vector<int> ColoursOf(int workers, const std::vector<MixingRound>& rounds) {
  std::vector<int> colours;
  for (int worker = 0; worker < workers; ++worker) {
    std::set<int> taken;
    for (const int neighbour : NeighboursOf(worker, rounds)) {
      if (neighbour < worker) taken.insert(colours[neighbour]);
    }
    int colour = 0;
    while (taken.count(colour) > 0) ++colour;
    colours.push_back(colour);
  }
  return colours;
}

class AdPsgd final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const AdPsgdConfig& config,
                                                           const Context&) {
    return std::make_unique<AdPsgd>(config.background());
  }

  explicit AdPsgd(bool background) : background_(background) {}

  ~AdPsgd() override {
    Pause();
    // These wait for calls of MoveOn, which must still find the other members.
    questions_.reset();
    invitations_.reset();
    retired_.clear();
  }

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kStepBegin, Moment::kNever};
    facts.needs_symmetric = true;
    facts.takes_compressor = false;
    facts.takes_new_parameters = true;
    facts.takes_membership = true;
    facts.own_pace = true;
    facts.never_waits = true;
    facts.deterministic = false;
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    x_ = values_ = x;
    RequestLine::Options line;
    line.comm = worker.comm;
    line.stream = 1;
    if (background_) line.completed = [this] { MoveOn(); };
    line.retire = [this](std::unique_ptr<Work> work) {
      const std::lock_guard<std::mutex> lock(mutex_);
      retired_.push_back(std::move(work));
    };
    const DType type = worker.mixing.precision.value_or(x.type);
    for (Buffer* vector :
         {&line.own.request, &line.own.reply, &line.served.request, &line.served.reply}) {
      ASSIGN_OR_RETURN(*vector, worker.comm->Allocate(x.count, type, x.place));
    }
    questions_ = std::make_unique<RequestLine>(line);
    if (background_) {
      ASSIGN_OR_RETURN(copy_, MakeArena(x.count, x.type, x.place));
      ASSIGN_OR_RETURN(change_, MakeArena(x.count, x.type, x.place));
      values_ = copy_.buffer();
      if (x.place == Place::kDevice) queue_ = worker.comm->background_queue();
      line.stream = 2;
      for (RequestLine::Messages* messages : {&line.own, &line.served}) {
        ASSIGN_OR_RETURN(messages->request, worker.comm->Allocate(1, DType::kByte, Place::kHost));
        messages->reply = messages->request.Slice(0, 0);
      }
      invitations_ = std::make_unique<RequestLine>(line);
    }
    // WeightedSum cannot round F64 to a narrower type.
    if (type != x.type && background_) {
      ASSIGN_OR_RETURN(scratch_, worker.comm->Allocate(x.count, x.type, x.place));
    } else {
      scratch_ = background_ ? questions_->served().reply : g;  // g is free between steps.
    }
    RETURN_IF_ERROR(AlgorithmBase::Start(worker, x, g));
    Meet(/*epoch=*/0, *worker.topology);
    return absl::OkStatus();
  }

  absl::Status OnStepBegin(const StepInfo& info) override {
    Reconcile();
    if (std::exchange(quiet_, false)) {
      const QueueScope scope(QueueToUse());
      RETURN_IF_ERROR(questions_->Open());
      if (background_) RETURN_IF_ERROR(invitations_->Open());
    }
    const bool starts = info.mixes && !partners_.empty();
    if (background_) {
      {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (!status_.ok()) return status_;
        paused_ = false;
        due_ = due_ || starts;
      }
      MoveOn();
    } else {
      RETURN_IF_ERROR(HandleQuestions());
      if (starts && !questions_->awaits_reply()) RETURN_IF_ERROR(StartAverage());
    }
    DropRetired();
    return AlgorithmBase::OnStepBegin(info);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    return worker().optimizer->Update(UpdateOf(info, b));
  }

  absl::Status OnStepEnd(const StepInfo&) override { return absl::OkStatus(); }

  // Questions are closed first, since they never wait for invitations. Those still open are
  // declined.
  absl::Status Quiesce() override {
    if (quiet_) return absl::OkStatus();
    Pause();
    if (!status_.ok()) return status_;
    Reconcile();
    {
      const QueueScope scope(QueueToUse());
      const absl::Duration deadline = worker().mixing.deadline;
      if (questions_->awaits_reply()) RETURN_IF_ERROR(TakeAnswer());
      RETURN_IF_ERROR(questions_->Close([this](int) { return Answer(); }, deadline));
      if (background_) {
        RETURN_IF_ERROR(invitations_->TakeReply());
        RETURN_IF_ERROR(invitations_->Close([](int) { return absl::OkStatus(); }, deadline));
      }
    }
    Reconcile();
    DropRetired();
    due_ = wants_ = guest_first_ = false;
    quiet_ = true;
    return absl::OkStatus();
  }

  absl::Status OnNewParameters() override { return absl::OkStatus(); }

  absl::Status OnMembership(const Membership& membership) override {
    Meet(membership.epoch, *membership.topology);
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    return visitor->Visit("questions", AsBuffer(absl::MakeSpan(&started_, 1)));
  }

 private:
  struct Partner {
    int rank;
    bool is_higher;  // in colour
  };

  // Finds out who asks whom. Each worker begins with the neighbour whose rank comes next after its
  // own, so that not all choose the same one first.
  void Meet(int64_t epoch, const Topology& topology) {
    const std::vector<MixingRound> rounds = PeriodOf(topology);
    const std::vector<int> colours = ColoursOf(topology.size(), rounds);
    const std::set<int> neighbours = NeighboursOf(worker().id, rounds);
    const auto next = neighbours.upper_bound(worker().id);
    std::vector<int> higher, lower;
    partners_.clear();
    const auto add = [&](int neighbour) {
      const bool is_higher = colours[neighbour] > colours[worker().id];
      (is_higher ? higher : lower).push_back(neighbour);
      if (is_higher || background_) partners_.push_back({neighbour, is_higher});
    };
    std::for_each(next, neighbours.end(), add);
    std::for_each(neighbours.begin(), next, add);
    questions_->Connect(epoch, higher, lower);
    if (background_) invitations_->Connect(epoch, lower, higher);
    started_ = 0;
    quiet_ = true;
  }

  // Gives x what the averages have changed, and the copy what the last step has.
  void Reconcile() {
    if (!background_) return;
    const std::lock_guard<std::mutex> lock(values_mutex_);
    if (queue_ != nullptr) QueuePoint::After(queue_).HoldBack(CurrentQueue());
    ops::Add(change_.buffer(), x_);
    ops::Zero(change_.buffer());
    ops::Copy(x_, values_);
    if (queue_ != nullptr) QueuePoint::After(CurrentQueue()).HoldBack(queue_);
  }

  // Handles all that has arrived or is due. Any thread may call it, and one that finds another at
  // work leaves the rest to it. No lock is held meanwhile, because starting an exchange may
  // complete those of other workers, and so call their MoveOn.
  void MoveOn() {
    std::unique_lock<std::mutex> lock(mutex_);
    again_ = true;
    if (moving_) return;
    moving_ = true;
    while (again_ && !paused_ && status_.ok()) {
      again_ = false;
      if (std::exchange(due_, false)) wants_ = true;
      lock.unlock();
      const absl::Status status = Advance();
      lock.lock();
      status_ = status;
    }
    moving_ = false;
  }

  absl::Status Advance() {
    const QueueScope scope(QueueToUse());
    while (true) {
      RETURN_IF_ERROR(HandleQuestions());
      if (invitations_->HasReply()) RETURN_IF_ERROR(invitations_->TakeReply());
      const bool may_start =
          wants_ && !(next_partner().is_higher ? questions_ : invitations_)->awaits_reply();
      const bool is_invited = !questions_->awaits_reply() && invitations_->HasRequest();
      if (!may_start && !is_invited) return absl::OkStatus();
      // On a slow network both are always pending. They alternate, so that every edge is used.
      if (is_invited && (guest_first_ || !may_start)) {
        guest_first_ = false;
        RETURN_IF_ERROR(invitations_->ServeNext([this](int guest) { return Ask(guest); }));
      } else {
        guest_first_ = true;
        wants_ = false;
        RETURN_IF_ERROR(StartAverage());
      }
    }
  }

  // Ends the work in the background, until the next step begins. It sleeps on the worker's clock,
  // since on backend sim the thread at work cannot continue while this one blocks.
  void Pause() {
    std::unique_lock<std::mutex> lock(mutex_);
    paused_ = true;
    while (moving_) {
      lock.unlock();
      Clock& clock = worker().comm->clock();
      clock.SleepUntil(clock.NowSeconds() + 1e-5);
      lock.lock();
    }
  }

  void DropRetired() {
    std::vector<std::unique_ptr<Work>> ended;  // Their destructors may wait for calls of MoveOn.
    const std::lock_guard<std::mutex> lock(mutex_);
    ended.swap(retired_);
  }

  Queue* QueueToUse() const { return queue_ != nullptr ? queue_ : CurrentQueue(); }
  const Partner& next_partner() const { return partners_[started_ % partners_.size()]; }

  absl::Status HandleQuestions() {
    if (questions_->HasReply()) RETURN_IF_ERROR(TakeAnswer());
    while (!questions_->awaits_reply() && questions_->HasRequest()) {
      RETURN_IF_ERROR(questions_->ServeNext([this](int) { return Answer(); }));
    }
    return absl::OkStatus();
  }

  absl::Status StartAverage() {
    const Partner partner = next_partner();
    ++started_;
    return partner.is_higher ? Ask(partner.rank) : invitations_->Request(partner.rank);
  }

  absl::Status Ask(int neighbour) {
    {
      const std::lock_guard<std::mutex> lock(values_mutex_);
      ops::Convert(values_, questions_->own().request);
    }
    return questions_->Request(neighbour);
  }

  absl::Status Answer() {
    const auto& [question, answer] = questions_->served();
    const double share = worker().mixing.gamma / 2;
    const std::lock_guard<std::mutex> lock(values_mutex_);
    ops::WeightedSum({{share, values_}, {-share, question}}, scratch_);
    if (scratch_.data != answer.data) ops::Convert(scratch_, answer);
    Shift(-1, answer);
    return absl::OkStatus();
  }

  absl::Status TakeAnswer() {
    RETURN_IF_ERROR(questions_->TakeReply());
    const std::lock_guard<std::mutex> lock(values_mutex_);
    Shift(1, questions_->own().reply);
    return absl::OkStatus();
  }

  // The caller holds values_mutex_.
  void Shift(double sign, Buffer answer) {
    ops::WeightedSum({{1, values_}, {sign, answer}}, values_);
    if (background_) ops::WeightedSum({{1, change_.buffer()}, {sign, answer}}, change_.buffer());
  }

  const bool background_;
  Buffer x_, scratch_;
  Queue* queue_ = nullptr;  // for the background's work on a device
  bool quiet_ = true;

  std::mutex values_mutex_;  // is never held across a call of the communicator
  Buffer values_;            // what is averaged: the copy, or x without `background`
  Arena copy_, change_;      // The change is what averages have added since Reconcile.

  std::mutex mutex_;
  bool paused_ = true;
  bool moving_ = false;  // Some thread is in Advance.
  bool again_ = false;   // There is more for it to look at.
  bool due_ = false;     // A step that mixes has begun.
  absl::Status status_;
  std::vector<std::unique_ptr<Work>> retired_;

  // These belong to the thread in Advance, and while paused to the worker's.
  std::unique_ptr<RequestLine> questions_, invitations_;
  std::vector<Partner> partners_;  // with whom this worker starts averages, in turn
  int64_t started_ = 0;
  bool wants_ = false;  // to start an average. It owes at most one.
  bool guest_first_ = false;
};

STARLING_REGISTER_PLUGIN(Algorithm, AdPsgd, AdPsgdConfig,
                         PluginFacts{
                             "ad_psgd",
                             "asynchronous pairwise gossip without a barrier; any optimizer",
                             "Lian et al., ICML 2018",
                             {"swarm_sgd"}});

}  // namespace
}  // namespace starling
