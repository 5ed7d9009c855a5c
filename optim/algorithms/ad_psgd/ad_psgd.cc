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
// done afterwards, this is the published recursion. All of it happens at the beginning of a step,
// so that x stands still while the model reads it. With mixing.gamma both move by that share.
//
// Every worker has a colour, which is another one than those of its neighbours, and asks only
// neighbours of higher colours. So a question stays open only while the one who was asked has an
// open question of its own, which went to a higher colour still. Those of the highest colour ask
// nobody. That is why every question is answered, on any graph.
//
// Traffic: two vectors for each meeting. Memory: four vectors, a question and an answer each way.
// State: whom the worker asks next.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <set>
#include <vector>

#include "absl/types/span.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/ad_psgd/ad_psgd.pb.h"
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
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const AdPsgdConfig&, const Context&) {
    return std::make_unique<AdPsgd>();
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
    x_ = x;
    scratch_ = g;  // The gradient's memory is free until the model writes to it.
    const DType type = worker.mixing.precision.value_or(x.type);
    for (Buffer* vector : {&asked_.question, &asked_.answer, &heard_.question, &heard_.answer}) {
      ASSIGN_OR_RETURN(*vector, worker.comm->Allocate(x.count, type, x.place));
    }
    RETURN_IF_ERROR(AlgorithmBase::Start(worker, x, g));
    Meet(*worker.topology);
    return absl::OkStatus();
  }

  absl::Status OnStepBegin(const StepInfo& info) override {
    if (quiet_) RETURN_IF_ERROR(BeginToListen());
    if (asking_ != nullptr && asking_->Done()) RETURN_IF_ERROR(TakeAnswer());
    while (asking_ == nullptr && HasMessage()) RETURN_IF_ERROR(Hear());
    if (asking_ == nullptr && info.mixes && !higher_.empty()) RETURN_IF_ERROR(Ask());
    return AlgorithmBase::OnStepBegin(info);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    return worker().optimizer->Update(UpdateOf(info, b));
  }

  absl::Status OnStepEnd(const StepInfo&) override { return absl::OkStatus(); }

  // Every worker takes its last answer, and then says farewell to all whom it could ask. They
  // answer that when all who could ask them have said farewell. So nobody goes on before every
  // question of its neighbours is answered.
  absl::Status Quiesce() override {
    if (quiet_) return absl::OkStatus();
    if (asking_ != nullptr) RETURN_IF_ERROR(TakeAnswer());
    ExchangeOptions options;
    options.deadline = worker().mixing.deadline;
    const Buffer nothing = asked_.question.Slice(0, 0);
    std::vector<Send> farewells, answers;
    std::vector<Receive> answered;
    for (const int neighbour : higher_) {
      farewells.push_back({neighbour, Key(kQuestion), nothing});
      answered.push_back({neighbour, Key(kAnswer), nothing});
    }
    ASSIGN_OR_RETURN(asking_, worker().comm->Exchange(farewells, answered, options));
    while (farewells_ < lower_.size()) RETURN_IF_ERROR(Hear());
    if (answering_ != nullptr) RETURN_IF_ERROR(answering_->Wait());
    for (const int neighbour : lower_) answers.push_back({neighbour, Key(kAnswer), nothing});
    ASSIGN_OR_RETURN(answering_, worker().comm->Exchange(answers, {}, options));
    RETURN_IF_ERROR(answering_->Wait());
    RETURN_IF_ERROR(asking_->Wait());
    asking_.reset();
    answering_.reset();
    quiet_ = true;
    return absl::OkStatus();
  }

  absl::Status OnNewParameters() override { return absl::OkStatus(); }

  absl::Status OnMembership(const Membership& membership) override {
    epoch_ = membership.epoch;
    Meet(*membership.topology);
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    return visitor->Visit("questions", AsBuffer(absl::MakeSpan(&questions_, 1)));
  }

 private:
  enum Part : uint16_t { kQuestion, kAnswer };

  // Two neighbours may be in different epochs for a moment, and must not take each other's
  // messages for those of before.
  MessageKey Key(Part part) const { return {/*stream=*/1, epoch_, /*bucket=*/0, part}; }

  // Finds out who asks whom. Each worker begins with the neighbour whose rank comes next after its
  // own, so that not all ask the same one first.
  void Meet(const Topology& topology) {
    const std::vector<MixingRound> rounds = PeriodOf(topology);
    const std::vector<int> colours = ColoursOf(topology.size(), rounds);
    const std::set<int> neighbours = NeighboursOf(worker().id, rounds);
    const auto next = neighbours.upper_bound(worker().id);
    higher_.clear();
    lower_.clear();
    const auto add = [&](int neighbour) {
      (colours[neighbour] > colours[worker().id] ? higher_ : lower_).push_back(neighbour);
    };
    std::for_each(next, neighbours.end(), add);
    std::for_each(neighbours.begin(), next, add);
    questions_ = 0;
    quiet_ = true;
  }

  absl::Status BeginToListen() {
    quiet_ = false;
    farewells_ = 0;
    return lower_.empty() ? absl::OkStatus() : Listen();
  }

  // A question may come at any time or not at all. So this has no deadline, and it does not count
  // as communication of the training.
  absl::Status Listen() {
    ExchangeOptions options;
    options.traffic = Traffic::kMeasurement;
    ASSIGN_OR_RETURN(hearing_, worker().comm->Exchange(
                                   {}, {{kAnyone, Key(kQuestion), heard_.question}}, options));
    return absl::OkStatus();
  }

  // Returns whether a message has come that can be answered without waiting.
  bool HasMessage() {
    return hearing_ != nullptr && hearing_->Done() && (answering_ == nullptr || answering_->Done());
  }

  // Takes the next message from a neighbour of a lower colour. An empty one is its farewell.
  absl::Status Hear() {
    RETURN_IF_ERROR(hearing_->Wait());
    const Arrival arrival = hearing_->arrivals()[0];
    hearing_.reset();
    if (arrival.count == 0) {
      ++farewells_;
    } else {
      RETURN_IF_ERROR(Answer(arrival.from));
    }
    return farewells_ < lower_.size() ? Listen() : absl::OkStatus();
  }

  absl::Status Answer(int neighbour) {
    if (answering_ != nullptr) RETURN_IF_ERROR(answering_->Wait());
    const double share = worker().mixing.gamma / 2;
    ops::WeightedSum({{share, x_}, {-share, heard_.question}}, scratch_);
    ops::Convert(scratch_, heard_.answer);
    ops::WeightedSum({{1, x_}, {-1, heard_.answer}}, x_);
    ASSIGN_OR_RETURN(answering_,
                     worker().comm->Exchange({{neighbour, Key(kAnswer), heard_.answer}}, {}, {}));
    return absl::OkStatus();
  }

  // A slow neighbour may take long to answer, so this has no deadline.
  absl::Status Ask() {
    const int neighbour = higher_[questions_++ % higher_.size()];
    ops::Convert(x_, asked_.question);
    ASSIGN_OR_RETURN(asking_,
                     worker().comm->Exchange({{neighbour, Key(kQuestion), asked_.question}},
                                             {{neighbour, Key(kAnswer), asked_.answer}}, {}));
    return absl::OkStatus();
  }

  absl::Status TakeAnswer() {
    RETURN_IF_ERROR(asking_->Wait());
    asking_.reset();
    ops::WeightedSum({{1, x_}, {1, asked_.answer}}, x_);
    return absl::OkStatus();
  }

  struct Talk {
    Buffer question, answer;
  };

  Buffer x_, scratch_;
  int64_t epoch_ = 0;                // of the membership
  std::vector<int> higher_, lower_;  // neighbours of higher colours, and of lower ones
  int64_t questions_ = 0;            // asked so far, to ask all neighbours in turn
  Talk asked_, heard_;               // what this worker asks, and what others ask it

  // Exchanges under way. They are null if there are none, as always when the worker is quiet.
  std::unique_ptr<Work> asking_, hearing_, answering_;
  size_t farewells_ = 0;  // that have come since the worker was quiet
  bool quiet_ = true;
};

STARLING_REGISTER_PLUGIN(Algorithm, AdPsgd, AdPsgdConfig,
                         PluginFacts{
                             "ad_psgd",
                             "asynchronous pairwise gossip without a barrier; any optimizer",
                             "Lian et al., ICML 2018",
                             {"swarm_sgd"}});

}  // namespace
}  // namespace starling
