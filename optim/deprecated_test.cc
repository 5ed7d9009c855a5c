// An algorithm and an optimizer in the spellings of release 4f9cbba.
#include <cstdint>
#include <memory>

#include "core/create_from_text.h"
#include "core/registry.h"
#include "core/status.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"
#include "optim/algorithm_base.h"
#include "optim/exact_average.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

// Local SGD that keeps its own period of three steps.
class EveryThird final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(
      const google::protobuf::Empty& /*config*/, const Context& /*context*/) {
    return std::make_unique<EveryThird>();
  }

  AlgorithmFacts facts() const override {
    AlgorithmFacts facts;
    facts.launch = AlgorithmFacts::Launch::kBucketReady;
    facts.needed = AlgorithmFacts::Needed::kStepEnd;
    facts.needed_steps_later = 1;
    facts.vectors_per_message = 2;
    facts.groups_as_edges = true;
    facts.exchange_every = 3;
    facts.needs_topology = false;
    return facts;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(average_, ExactAverage::Create(worker, /*stream=*/1, x.type));
    return AlgorithmBase::Start(worker, x, g);
  }

  absl::Status OnBucketReady(const StepInfo& info, int b) override {
    RETURN_IF_ERROR(worker().optimizer->Update(UpdateOf(info, b)));
    if (info.step % 3 != 2) return absl::OkStatus();
    RETURN_IF_ERROR(average_->Begin(info.step, b, x(b)));
    return average_->End(b);
  }

  absl::Status OnStepEnd(const StepInfo& /*info*/) override { return absl::OkStatus(); }

 private:
  std::unique_ptr<ExactAverage> average_;
};

STARLING_REGISTER_PLUGIN(Algorithm, EveryThird, google::protobuf::Empty,
                         PluginFacts{"every_third", "a test"});

TEST(DeprecatedAlgorithm, FactsAreTranslated) {
  const AlgorithmFacts facts = CurrentFacts(EveryThird());
  EXPECT_EQ(facts.exchange.starts, Moment::kBucketReady);
  EXPECT_EQ(facts.exchange.needed, Moment::kStepEnd);
  EXPECT_EQ(facts.exchange.steps_later, 1);
  EXPECT_EQ(facts.exchange.vectors, 2);
  EXPECT_TRUE(facts.exchange.groups_as_edges);
  EXPECT_FALSE(facts.takes_compressor);
  EXPECT_FALSE(facts.TakesRounds());
}

TEST(DeprecatedAlgorithm, EqualsItsDenseFormula) {
  TestRun run;
  run.algorithm = "every_third";
  run.objective = Quadratics::Heterogeneous(4);
  const Matrix expected = TrainDense(run, [](const DenseStep& step, Matrix* x) {
    step.update(step.gradient(*x), x);
    if (step.step % 3 == 2) *x = Matrix(x->size(), MeanRow(*x));
  });
  EXPECT_LE(RelativeDifference(Train(run).value().x, expected), 1e-12);
}

class SaysMomentum final : public Optimizer {
 public:
  explicit SaysMomentum(bool has) : has_(has) {}

  bool has_momentum() const override { return has_; }
  double lr() const override { return 1; }
  absl::Status Start(const Layout& /*layout*/, DType /*type*/, Place /*place*/) override {
    return absl::OkStatus();
  }
  void BeginStep() override {}
  absl::Status Update(const UpdateArgs& /*args*/) override { return absl::OkStatus(); }
  absl::Status VisitState(StateVisitor* /*visitor*/) override { return absl::OkStatus(); }

 private:
  bool has_;
};

TEST(DeprecatedOptimizer, IsPlainWithoutMomentum) {
  EXPECT_TRUE(SaysMomentum(false).is_plain());
  EXPECT_FALSE(SaysMomentum(true).is_plain());
  EXPECT_FALSE(CreateFromText<Optimizer>("sgd", "").value()->has_momentum());
  EXPECT_TRUE(CreateFromText<Optimizer>("sgd", "momentum: 0.5").value()->has_momentum());
}

}  // namespace
}  // namespace starling
