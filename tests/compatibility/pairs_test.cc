// Trains every pair of an algorithm and an option, and every pair of options. What `verify` accepts
// must train to its end, and it must accept exactly what the compatibility table allows.
#include <algorithm>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "comm/backend.h"
#include "comm/backend_facts.h"
#include "core/config/text.h"
#include "core/create_from_text.h"
#include "core/files/file_io.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/plan/check_experiment.h"
#include "experiments/plan/compatibility/compatibility.h"
#include "experiments/plan/compatibility/compatibility_text.h"
#include "experiments/training/rehearsal/rehearsal.h"
#include "experiments/training/rehearsal/trial.h"
#include "experiments/training/try_training.h"
#include "gmock/gmock.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"
#include "models/model.h"
#include "models/model_wrapper.h"

namespace starling {
namespace {

using F = Feature;

// Long enough for what algorithms begin late: consensus_control first measures in mixing 32.
constexpr char kBase[] = R"(
    workers: 4
    topology { name: "ring" }
    optimizer { name: "sgd" config { lr: 0.01 } }
    mixing { gamma: 0.5 allow_divergence: true }
    model { name: "mlp" config { hidden: [8, 8] } }
    dataset { name: "synthetic_classification" config {
      shape: [4] train_examples: 64 validation_examples: 8 test_examples: 8 } }
    train { local_batch_size: 2 max_steps: 40 eval_every_steps: 16 consensus_every_steps: 12 })";

// Stands for backend "nccl", whose facts it has, on the mock device.
struct Ordered {
  static absl::StatusOr<std::unique_ptr<Backend>> Create(const google::protobuf::Empty&,
                                                         const Backend::Context& context) {
    return CreateFromText<Backend>("threads", "device: \"cuda:0\"", context);
  }
};
STARLING_REGISTER_PLUGIN(Backend, Ordered, google::protobuf::Empty,
                         PluginFacts{"ordered", "for tests"});
[[maybe_unused]] const bool declared = [] {
  BackendFacts facts;
  facts.on_gpu = facts.ordered = facts.writes_at_rank_0 = true;
  return DeclareBackend("ordered", facts);
}();

// Debian's LibTorch has no F16 on the CPU. This model leaves F16's loss scaling on, in F32.
struct AnyPrecision {
  static absl::StatusOr<std::unique_ptr<Model>> Create(const google::protobuf::Empty&,
                                                       Model::Context context) {
    context.autocast.reset();
    return CreateFromText<Model>("mlp", "hidden: [8, 8]", context);
  }
};
STARLING_REGISTER_PLUGIN(Model, AnyPrecision, google::protobuf::Empty,
                         PluginFacts{"any_precision", "for tests"});

// Stands for a Python module. It makes the passes of a stack one after the other.
class Stackable final : public ModelWrapper {
 public:
  using ModelWrapper::ModelWrapper;
  static absl::StatusOr<std::unique_ptr<Model>> Create(const google::protobuf::Empty&,
                                                       const Model::Context& context) {
    ASSIGN_OR_RETURN(auto model, CreateFromText<Model>("mlp", "hidden: [8, 8]", context));
    return std::make_unique<Stackable>(std::move(model));
  }

  ModelTraits traits() const override {
    ModelTraits traits = model_->traits();
    traits.why_not_stacked.clear();
    return traits;
  }

  absl::Status StackedPass(absl::Span<StackedWorker> workers,
                           const StackedVectors& vectors) override {
    for (size_t w = 0; w < workers.size(); ++w) {
      StackedWorker& worker = workers[w];
      if (worker.model == nullptr) continue;
      ASSIGN_OR_RETURN(worker.forwarded,
                       worker.model->Forward(*worker.batch, {}, worker.stream, /*pass=*/0));
      ops::Copy(worker.forwarded.values, vectors.losses.Slice(w, 1));
      RETURN_IF_ERROR(worker.model->Backward(0, {}, [](int) { return absl::OkStatus(); }).status());
    }
    return absl::OkStatus();
  }
};
STARLING_REGISTER_PLUGIN(Model, Stackable, google::protobuf::Empty,
                         PluginFacts{"stackable", "for tests"});

// What turns features on.
struct Sample {
  std::vector<Feature> features;
  std::vector<std::string> settings;

  // Whether one would undo the other, because both set the same field.
  bool Overlaps(const Sample& other) const {
    const auto field = [](const std::string& set) { return set.substr(0, set.find('=')); };
    for (const std::string& own : settings) {
      for (const std::string& others : other.settings) {
        if (own != others && field(own) == field(others)) return true;
      }
    }
    return false;
  }
};

std::string WriteTemporary(const std::string& name, const std::string& text) {
  std::string path = absl::StrCat(testing::TempDir(), "/", name);
  std::ofstream(path) << text;
  return path;
}

// Returns the setting that places a model of 9 GB on machines with so much memory.
std::string PlacedOn(const std::vector<int>& memory_gb) {
  std::string sites;
  for (const int gb : memory_gb) {
    absl::StrAppend(&sites, "site { name: \"m", sites.size(), "\" gbps: 1 memory_gb: ", gb, " }\n");
  }
  return absl::StrCat(R"(pipeline.placement={name: "ravnest" config { model_gb: 9 cluster: ")",
                      WriteTemporary("sites.textproto", sites), "\" }}");
}

// Returns the setting for four workers with files of unequal size.
std::string PrivateData() {
  for (int worker = 0; worker < 4; ++worker) {
    std::string text;
    for (int i = 0; i < 20 + 10 * worker; ++i) {
      absl::StrAppend(&text, i % 3, " 1:", i % 3, " 2:0.", i, " 4:0.", worker, "\n");
    }
    WriteTemporary(absl::StrCat("part", worker), text);
  }
  return absl::StrCat(R"(dataset={name: "libsvm" config { path: ")", testing::TempDir(),
                      "/part{worker}\" }}");
}

std::vector<Sample> Options() {
  std::string text;
  for (int line = 0; line < 60; ++line) absl::StrAppend(&text, "line ", line, "\n");
  const std::string stages = "pipeline.stages=2", sim = "backend={name: \"sim\"}";
  return {
      {{F::kGpu}, {R"(backend={name: "threads" config { device: "cuda:0" }})"}},
      {{F::kOrderedBackend, F::kGpu, F::kRank0Writes, F::kOwnProcesses},
       {R"(backend={name: "ordered"})"}},
      {{F::kTimeOnly}, {R"(backend={name: "sim" config { mode: TIME_ONLY }})"}},
      {{F::kStages}, {stages}},
      {{F::kUnequalReplicas}, {stages, "pipeline.replicas=2", PlacedOn({8, 2, 5, 5})}},
      {{F::kTiedStages},
       {stages, R"(model={name: "gpt2" config { layers: 2 heads: 1 width: 4 }})",
        absl::StrCat(R"(dataset={name: "text" config { context: 4 path: ")",
                     WriteTemporary("text.txt", text), "\" }}")}},
      {{F::kGpipe}, {stages, "pipeline.schedule=GPIPE"}},
      {{F::kDelayedUpdates}, {stages, "pipeline.flush_every_steps=3"}},
      {{F::kMinWorkers}, {"min_workers=4"}},
      {{F::kFewerWorkers}, {"min_workers=3"}},
      {{F::kLeave}, {"faults={leave { worker: 2 at_step: 2 return_at_step: 21 }}"}},
      {{F::kRank0Leaves}, {"faults={leave { worker: 0 at_step: 2 return_at_step: 21 }}"}},
      {{F::kSlowLink}, {sim, "faults={slow_link { worker: 0 other_worker: 1 rate: 0.5 }}"}},
      {{F::kSyncSeconds}, {"train.sync_seconds=0.001"}},
      {{F::kEverySteps}, {"mixing.every_steps=3"}},
      {{F::kQsr}, {"mixing.qsr_alpha=0.015"}},
      {{F::kCompressor}, {R"(mixing.compressor={name: "quantize"})"}},
      {{F::kPrecision}, {"mixing.precision=BF16"}},
      {{F::kStaleness}, {"mixing.staleness=1"}},
      {{F::kRounds}, {"mixing.rounds=2"}},
      {{F::kContinueFromAverage}, {"train.continue_from_average=true"}},
      {{F::kAutocastF16}, {"train.autocast=F16", R"(model={name: "any_precision"})"}},
      {{F::kClipPerBucket}, {"train.grad_clip_norm=1", "train.grad_clip_per=BUCKET"}},
      {{F::kClipMean}, {"train.grad_clip_norm=1", "train.grad_clip_per=MEAN"}},
      {{F::kWholeGraph},
       {R"(model={name: "gcn" config { hidden: 8 }})",
        R"(dataset={name: "block_model" config { size: 10 fanout: [2, 2] }})",
        R"(partition={name: "random_nodes" config { whole_graph: true }})"}},
      {{F::kStatefulOptimizer}, {R"(optimizer={name: "adam"})"}},
      {{F::kParamGroups}, {R"(param_group={match: "*" lr_factor: 0.5 weight_decay: 0.1})"}},
      {{F::kStatefulOptimizer}, {R"(optimizer={name: "muon"})"}},
      {{F::kPrivateData}, {PrivateData()}},
      {{F::kStackedPasses}, {"train.workers_per_pass=3", R"(model={name: "stackable"})"}},
      {{F::kSampling}, {"conditions.sampled_workers=2"}},
      {{F::kMessageLoss}, {"conditions.message_loss=0.3"}},
      {{F::kForgedMessages},
       {"conditions.byzantine_ranks=[1]", "conditions.attack=A_LITTLE_IS_ENOUGH"}},
      {{F::kLabelFlip}, {"conditions.byzantine_ranks=[1]", "conditions.attack=LABEL_FLIP"}},
      {{F::kLocalParameters}, {R"(local_parameters=["*.bias"])"}},
  };
}

// Every algorithm with its defaults, and the configs that change what one can do.
std::vector<Sample> Algorithms() {
  const auto with = [](const std::string& name, const std::string& config) {
    return absl::StrCat("algorithm={name: \"", name, "\" config { ", config, " }}");
  };
  std::vector<Sample> samples = {
      {{}, {with("gossip", "order: ATC")}},
      {{}, {with("diloco", "fragments: 2")}},
      {{}, {with("diloco", "norm_penalty: 1")}},
      {{}, {with("diloco", "eager: true")}},
      {{F::kEverySteps}, {with("diloco", "delay: 1"), "mixing.every_steps=3"}},
      {{}, {with("powersgd", "start_step: 5")}},
  };
  for (const std::string& name : Registry<Algorithm>::Global().Names()) {
    samples.push_back({{}, {with(name, name == "dssfn" ? "iterations: 2" : "")}});
    // These two train only some models.
    std::vector<std::string>& settings = samples.back().settings;
    if (name == "dssfn") settings.emplace_back(R"(model={name: "ssfn" config { nodes: 24 }})");
    if (name == "ist") settings.emplace_back(R"(model={name: "mlp" config { hidden: [8, 8] }})");
  }
  return samples;
}

// Does what `verify` does.
absl::StatusOr<std::unique_ptr<Plan>> Verified(const std::vector<std::string>& settings) {
  ASSIGN_OR_RETURN(auto plan, TryPlan(kBase, settings));
  RETURN_IF_ERROR(VerifyPlan(plan.get(), {}).status());
  RETURN_IF_ERROR(TryModel(*plan, {}));
  return plan;
}

// Returns the traits of the algorithm that these settings name.
FeatureSet TraitsIn(const std::vector<std::string>& settings) {
  Experiment config;
  config.mutable_algorithm()->set_name("gossip");
  std::vector<std::string> notes;
  for (const std::string& setting : settings) CHECK_OK(SetField(&config, setting, &notes));
  return TraitsOf(FactsOf(config.algorithm()).value());
}

void ExpectRefusedOrTrained(const Sample& one, const Sample& other) {
  std::vector<std::string> settings = one.settings;
  settings.insert(settings.end(), other.settings.begin(), other.settings.end());
  SCOPED_TRACE(absl::StrJoin(settings, "  "));
  const auto plan = Verified(settings);
  if (!one.Overlaps(other)) {
    FeatureSet features = TraitsIn(settings);
    for (const Sample* sample : {&one, &other}) {
      for (const Feature feature : sample->features) features.Add(feature);
    }
    EXPECT_EQ(plan.ok(), AreCompatible(features)) << plan.status();
  }
  if (!plan.ok()) {
    EXPECT_TRUE(absl::IsInvalidArgument(plan.status())) << plan.status();
    return;
  }
  const absl::StatusOr<Trained> trained = TryTraining(**plan);
  ASSERT_TRUE(trained.ok()) << trained.status();
  EXPECT_EQ(trained->result.status, RunStatus::kDone) << trained->result.message;
  EXPECT_EQ(trained->result.steps, (*plan)->steps);
}

TEST(PairsTest, EveryOptionHasASample) {
  FeatureSet sampled;
  for (const Sample& sample : Options()) sampled.Add(sample.features[0]);
  for (const FeatureInfo& info : AllFeatures()) {
    EXPECT_TRUE(info.kind != FeatureInfo::Kind::kOption || sampled.Has(info.feature)) << info.name;
  }
}

TEST(PairsTest, EveryAlgorithmWithEveryOption) {
  const std::vector<Sample> options = Options();
  for (const Sample& algorithm : Algorithms()) {
    for (const Sample& option : options) ExpectRefusedOrTrained(algorithm, option);
  }
}

TEST(PairsTest, EveryPairOfOptions) {
  const std::vector<Sample> options = Options();
  for (size_t i = 0; i < options.size(); ++i) {
    for (size_t j = 0; j < i; ++j) ExpectRefusedOrTrained(options[j], options[i]);
  }
}

// Only the topology says that sgp exchanges weights, so the dry run must find this.
TEST(PairsTest, PushSumOverADirectedGraphIsRefusedForUnequalReplicas) {
  // Among two replicas random_push is a plain average.
  const std::vector<std::string> settings = {"workers=6",           "pipeline.stages=2",
                                             "pipeline.replicas=3", PlacedOn({8, 2, 5, 5, 5, 5}),
                                             "algorithm.name=sgp",  "topology.name=random_push"};
  EXPECT_THAT(Verified(settings).status().ToString(), testing::HasSubstr("nothing but parameters"));
}

TEST(PairsTest, FragmentsUntieWeightsUnlessTheAlgorithmTakesShards) {
  Experiment config;
  config.mutable_pipeline()->set_stages(2);
  TensorInfo tied;
  tied.stages = {0, 1};
  AlgorithmFacts facts;
  facts.exchange.vectors = 0.5;
  const auto unties = [&] {
    RunSetup setup(config, facts);
    setup.tied = &tied;
    std::vector<Problem> problems;
    CheckCompatibility(setup, &problems);
    return std::any_of(problems.begin(), problems.end(), [](const Problem& problem) {
      return absl::StrContains(problem.message, "share the tensor");
    });
  };
  EXPECT_TRUE(unties());
  facts.takes_shards = true;
  EXPECT_FALSE(unties());
}

TEST(PairsTest, TheManualShowsTheTable) {
  EXPECT_EQ(ReadFile("docs/compatibility.md").value(), CompatibilityPage())
      << "./starling describe compatibility > docs/compatibility.md";
}

}  // namespace
}  // namespace starling
