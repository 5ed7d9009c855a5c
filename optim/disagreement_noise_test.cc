#include <cmath>
#include <memory>
#include <optional>
#include <string>

#include "core/create_from_text.h"
#include "core/random/random.h"
#include "core/registry.h"
#include "core/status.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"
#include "optim/algorithm_base.h"
#include "optim/disagreement.h"
#include "optim/mixer.h"
#include "topology/topology.h"

namespace starling {
namespace {

struct NoiseSettings {
  enum Where { kGradient, kMessage, kResult };
  Where where = kGradient;
  double deviation = 1;
  int every_steps = 1;
  bool mixes = true;
};

NoiseSettings noise_settings;
int noisy_steps = 0;  // of worker 0

class GossipWithNoise final : public AlgorithmBase {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const google::protobuf::Empty&,
                                                           const Context&) {
    return std::make_unique<GossipWithNoise>();
  }
  AlgorithmFacts facts() const override { return {}; }
  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    ASSIGN_OR_RETURN(mixer_, Mixer::Create(worker, x.type));
    return AlgorithmBase::Start(worker, x, g);
  }
  absl::Status OnBucketReady(const StepInfo& info, int bucket) override {
    noisy_steps += worker().id == 0;
    AddNoise(NoiseSettings::kGradient, info, g(bucket));
    RETURN_IF_ERROR(worker().optimizer->Update(UpdateOf(info, bucket)));
    AddNoise(NoiseSettings::kMessage, info, x(bucket));
    if (noise_settings.mixes) {
      RETURN_IF_ERROR(mixer_->Begin(info.round, bucket, {x(bucket)}));
      RETURN_IF_ERROR(mixer_->Mix(bucket, x(bucket)));
    }
    AddNoise(NoiseSettings::kResult, info, x(bucket));
    return absl::OkStatus();
  }
  absl::Status OnStepEnd(const StepInfo&) override { return absl::OkStatus(); }

 private:
  void AddNoise(NoiseSettings::Where where, const StepInfo& info, Buffer values) const {
    if (where != noise_settings.where || (info.step + 1) % noise_settings.every_steps != 0) return;
    Random random(worker().stream(Purpose::kAlgorithm, info.step));
    for (double& value : values.as<double>()) value += noise_settings.deviation * random.Normal();
  }

  std::unique_ptr<Mixer> mixer_;
};

STARLING_REGISTER_PLUGIN(Algorithm, GossipWithNoise, google::protobuf::Empty,
                         PluginFacts{"noisy", "for tests"});

std::optional<double> NoisyGrowth(const NoiseSettings& settings, const std::string& topology,
                                  const MixingOptions& mixing = {}) {
  noise_settings = settings;
  noisy_steps = 0;
  Topology::Context context;
  context.workers = context.workers_per_node = 8;
  const auto made = CreateFromText<Topology>(topology, "", context);
  CHECK_OK(made);
  PluginRef ref;
  ref.set_name("noisy");
  const auto growth = DisagreementGrowth(ref, made->get(), mixing);
  CHECK_OK(growth);
  return *growth;
}

const double kRingOfEight = (1 + std::sqrt(2.0)) / 3;

TEST(DisagreementUnderNoise, IsThatWithoutNoise) {
  for (const auto where :
       {NoiseSettings::kGradient, NoiseSettings::kMessage, NoiseSettings::kResult}) {
    for (const double deviation : {1e-6, 0.01, 1.0, 1e6}) {
      EXPECT_NEAR(NoisyGrowth({where, deviation}, "ring").value_or(-1), kRingOfEight, 1e-3)
          << where << " " << deviation;
      EXPECT_LT(noisy_steps, 320);
    }
  }
  EXPECT_EQ(NoisyGrowth({NoiseSettings::kResult}, "complete"), 0);
}

TEST(DisagreementUnderNoise, FindsNoiseThatComesNowAndThen) {
  EXPECT_NEAR(NoisyGrowth({NoiseSettings::kMessage, 1, /*every_steps=*/12}, "ring").value_or(-1),
              kRingOfEight, 1e-3);
}

TEST(DisagreementUnderNoise, StillFindsGrowth) {
  for (const double deviation : {0.0, 0.01, 100.0}) {
    for (const double growth : {1.0, 1.002, 1.03, 1.5}) {
      MixingOptions overshoots;
      overshoots.gamma = 0.75 * (1 + growth);  // turns the eigenvalue -1/3 into -growth
      const auto found = NoisyGrowth({NoiseSettings::kMessage, deviation}, "ring", overshoots);
      EXPECT_NEAR(found.value_or(-1), growth, 1e-6) << deviation;
      if (growth == 1) {
        EXPECT_LT(noisy_steps, 500) << "a factor of exactly 1 ends the measurement";
      }
    }
  }
}

TEST(DisagreementUnderNoise, IsOneForWorkersThatNeverMix) {
  for (const double deviation : {0.0, 1.0}) {
    NoiseSettings settings{NoiseSettings::kGradient, deviation};
    settings.mixes = false;
    EXPECT_NEAR(NoisyGrowth(settings, "ring").value_or(-1), 1, 1e-9);
  }
}

TEST(DisagreementUnderNoise, TellsANoiseFloorFromGrowthUnderCompression) {
  const auto top_k = CreateFromText<Compressor>("top_k", "fraction: 0.1", {});
  CHECK_OK(top_k);
  MixingOptions mixing;
  mixing.compressor = top_k->get();
  for (const double deviation : {0.01, 1.0, 100.0}) {
    mixing.gamma = 0.1;
    EXPECT_LT(NoisyGrowth({NoiseSettings::kGradient, deviation}, "ring", mixing).value_or(0), 1);
    mixing.gamma = 1;
    EXPECT_GT(NoisyGrowth({NoiseSettings::kGradient, deviation}, "ring", mixing).value_or(0), 1.01);
  }
}

}  // namespace
}  // namespace starling
