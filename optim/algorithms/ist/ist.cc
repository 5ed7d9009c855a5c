// Independent subnetwork training (IST): each worker trains a thin model of its own, which has one
// n-th of the hidden units, and then all units are dealt anew.
//
//   a round begins:  every worker gets its units' parameters from their homes (shares.h)
//   every step:      x_i <- x_i - lr d_i(x_i)                 any optimizer, which starts anew
//   a round ends:    the parameters go home; those without hidden units are averaged
//
// Yuan, Wolfe, Dun, Tang, Kyrillidis, Jermaine, "Distributed learning of deep neural networks using
// independent subnet training", 2019. With one worker it is local SGD.
//
// Traffic: each worker sends one message to each other one when a round begins and one when it
// ends. It also takes part in a sum over all workers of what has no hidden units. On average this
// is as much as local SGD would send for the thin model. State: what is at home, and the round.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "optim/algorithm_base.h"
#include "optim/algorithms/ist/ist.pb.h"
#include "optim/algorithms/ist/shares.h"
#include "optim/exact_average.h"

namespace starling {
namespace {

// Returns `layout` with other buckets: the runs of tensors without hidden units.
Layout AveragedPartOf(Layout layout) {
  layout.buckets.clear();
  int64_t end = layout.size;
  for (auto tensor = layout.tensors.rbegin(); tensor != layout.tensors.rend(); ++tensor) {
    const Range range = {tensor->offset, end - tensor->offset};
    end = tensor->offset;
    if (!tensor->units.empty()) continue;
    std::vector<Range>& runs = layout.buckets;
    if (!runs.empty() && runs.back().offset == range.offset + range.count) {
      runs.back() = {range.offset, range.count + runs.back().count};
    } else {
      runs.push_back(range);
    }
  }
  return layout;
}

class Ist final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const IstConfig& config,
                                                           const Context&) {
    return std::make_unique<Ist>(config.sketch() == IstConfig::SCALED);
  }

  explicit Ist(bool scaled) : scaled_(scaled) {}

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.exchange = {Moment::kStepEnd, Moment::kStepEnd};
    facts.needs_topology = false;
    facts.takes_compressor = false;
    facts.deals_units = true;
    if (!scaled_) facts.usual_every_steps = "20 to 80";
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    RETURN_IF_ERROR(AlgorithmBase::Start(worker, x, g));
    x_ = x;
    whole_ = worker.whole != nullptr ? worker.whole : worker.layout;
    const Buffer start = worker.whole != nullptr ? worker.whole_x : x;
    shares_ = std::make_unique<Shares>(whole_, worker.layout, worker.count, worker.seed);
    ASSIGN_OR_RETURN(home_, MakeArena(whole_->size, x.type, x.place));
    shares_->ForEachAtHome(worker.id, [&](const Range& at) {
      ops::Copy(start.Slice(at.offset, at.count), home_.buffer().Slice(at.offset, at.count));
    });
    // Nobody gets or gives more than a thin model.
    const DType precision = worker.mixing.precision.value_or(x.type);
    ASSIGN_OR_RETURN(sent_, worker.comm->Allocate(worker.layout->size, precision));
    ASSIGN_OR_RETURN(received_, worker.comm->Allocate(worker.layout->size, precision));
    averaged_ = AveragedPartOf(*worker.layout);
    Worker of_averaged = worker;
    of_averaged.layout = &averaged_;
    ASSIGN_OR_RETURN(average_, ExactAverage::Create(of_averaged, x.type));
    round_ = 0;
    under_way_ = 0;
    return Deal();
  }

  absl::Status OnStepBegin(const StepInfo& info) override {
    if (under_way_ == 0) {
      RETURN_IF_ERROR(Move(/*out=*/true));
      under_way_ = 1;
      // What the optimizer remembers belongs to the units that the worker had.
      if (worker().count > 1) {
        RETURN_IF_ERROR(worker().optimizer->Start(*worker().layout, x_.type, x_.place));
      }
    }
    return AlgorithmBase::OnStepBegin(info);
  }

  absl::Status OnBucketReady(const StepInfo& info, int bucket) override {
    return worker().optimizer->Update(UpdateOf(info, bucket));
  }

  absl::Status OnStepEnd(const StepInfo& info) override {
    if (!info.mixes) return absl::OkStatus();
    const int runs = static_cast<int>(averaged_.buckets.size());
    for (int b = 0; b < runs; ++b) {
      const Range& run = averaged_.buckets[b];
      RETURN_IF_ERROR(average_->Begin(round_, b, x_.Slice(run.offset, run.count)));
    }
    for (int b = 0; b < runs; ++b) RETURN_IF_ERROR(average_->End(b));
    RETURN_IF_ERROR(Move(/*out=*/false));
    under_way_ = 0;
    ++round_;
    return Deal();
  }

  absl::Status Estimate(Buffer numerator, double* weight) override {
    const int self = worker().id, n = worker().count;
    ops::Copy(home_.buffer(), numerator);
    // Whoever trains a parameter knows it best.
    for (int other = 0; under_way_ != 0 && other < n; ++other) {
      if (other != self) {
        shares_->ForEachRun(other, /*home=*/self, [&](const Shares::Run& run) {
          ops::Zero(numerator.Slice(run.whole, run.count));
        });
      }
      shares_->ForEachRun(self, /*home=*/other, [&](const Shares::Run& run) {
        ops::Copy(x_.Slice(run.thin, run.count), numerator.Slice(run.whole, run.count));
      });
    }
    for (const TensorInfo& tensor : whole_->tensors) {
      const std::vector<std::string>& units = tensor.units;
      // As in PyTorch, a weight has its outputs on the first axis and its inputs behind it.
      const bool takes_units =
          !units.empty() && std::any_of(units.begin() + 1, units.end(),
                                        [](const std::string& kind) { return !kind.empty(); });
      // Weights from hidden units are divided as algorithm.h says. Tensors without hidden units are
      // written by all n workers.
      if (takes_units || units.empty()) {
        ops::Scale(1.0 / n, numerator.Slice(tensor.offset, tensor.count));
      }
    }
    // What the workers write adds up to the model, so their weights must add up to 1. They do so
    // without any rounding, because all are multiples of the same power of 2.
    const double unit = std::exp2(-std::ceil(std::log2(n)));
    *weight = self == 0 ? 1 - (n - 1) * unit : unit;
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    for (const TensorInfo& tensor : whole_->tensors) {
      RETURN_IF_ERROR(visitor->VisitTensor(absl::StrCat("home/", tensor.name), tensor.shape,
                                           home_.buffer().Slice(tensor.offset, tensor.count)));
    }
    RETURN_IF_ERROR(visitor->Visit("round", AsBuffer(absl::MakeSpan(&round_, 1))));
    RETURN_IF_ERROR(visitor->Visit("under_way", AsBuffer(absl::MakeSpan(&under_way_, 1))));
    return Deal();  // The visitor may have set another round.
  }

 private:
  // Decides who has which units in this round.
  absl::Status Deal() {
    shares_->Deal(round_);
    return worker().set_units ? worker().set_units(shares_->of(worker().id), scaled_)
                              : absl::OkStatus();
  }

  // Calls `use` for the parameters that worker `other` trains and that are at home here, if `lent`.
  // Otherwise these are the parameters that this worker trains and that are at home there. Both
  // workers see the same parameters in the same order.
  void ForEachBetween(bool lent, int other, absl::FunctionRef<void(Buffer)> use) const {
    const int self = worker().id;
    shares_->ForEachRun(lent ? other : self, lent ? self : other, [&](const Shares::Run& run) {
      use(lent ? home_.buffer().Slice(run.whole, run.count) : x_.Slice(run.thin, run.count));
    });
  }

  // Brings the parameters from their homes to those who train them, if `out`, or home again.
  absl::Status Move(bool out) {
    const int self = worker().id;
    const MessageKey key{/*stream=*/2, round_, /*bucket=*/out ? 0 : 1, /*part=*/0};
    std::vector<Send> sends;
    std::vector<Receive> receives;
    int64_t sent = 0, received = 0;  // elements of all messages so far
    for (int other = 0; other < worker().count; ++other) {
      if (other == self) continue;
      const int64_t sent_before = sent, received_before = received;
      ForEachBetween(/*lent=*/out, other, [&](Buffer values) {
        ops::Convert(values, sent_.Slice(sent, values.count));
        sent += values.count;
      });
      ForEachBetween(/*lent=*/!out, other, [&](Buffer values) { received += values.count; });
      if (sent > sent_before) {
        sends.push_back({other, key, sent_.Slice(sent_before, sent - sent_before)});
      }
      if (received > received_before) {
        receives.push_back(
            {other, key, received_.Slice(received_before, received - received_before)});
      }
    }
    if (!sends.empty() || !receives.empty()) {
      ExchangeOptions options;
      options.deadline = worker().mixing.deadline;
      ASSIGN_OR_RETURN(const auto work, worker().comm->Exchange(sends, receives, options));
      RETURN_IF_ERROR(work->Wait());
    }
    for (const Receive& receive : receives) {
      int64_t taken = 0;
      ForEachBetween(/*lent=*/!out, receive.from, [&](Buffer values) {
        ops::Convert(receive.into.Slice(taken, values.count), values);
        taken += values.count;
      });
    }
    shares_->ForEachRun(self, /*home=*/self, [&](const Shares::Run& run) {
      const Buffer at_home = home_.buffer().Slice(run.whole, run.count);
      const Buffer trained = x_.Slice(run.thin, run.count);
      ops::Copy(out ? at_home : trained, out ? trained : at_home);
    });
    return absl::OkStatus();
  }

  const bool scaled_;
  const Layout* whole_ = nullptr;
  std::unique_ptr<Shares> shares_;
  Buffer x_;
  Arena home_;  // in the layout of the whole model; what is at home with others is 0
  Buffer sent_, received_;
  Layout averaged_;
  std::unique_ptr<ExactAverage> average_;
  int64_t round_ = 0;
  int64_t under_way_ = 0;  // whether the round has begun: 0 or 1
};

STARLING_REGISTER_PLUGIN(
    Algorithm, Ist, IstConfig,
    PluginFacts{"ist",
                "independent subnetwork training: hidden neurons are partitioned over workers",
                "Yuan et al., 2019"});

}  // namespace
}  // namespace starling
