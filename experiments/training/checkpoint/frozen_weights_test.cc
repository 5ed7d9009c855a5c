#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/files/safetensors_parts.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "core/status.h"
#include "experiments/record/checkpoints/find_weights.h"
#include "experiments/training/run/run.h"
#include "experiments/training/try_training.h"
#include "gmock/gmock.h"
#include "google/protobuf/empty.pb.h"
#include "gtest/gtest.h"
#include "models/model.h"

namespace starling {
namespace {

using ::google::protobuf::Empty;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Key;

constexpr int64_t kBase = 100000;

// How the next models are made.
struct {
  float base = 3;
  DType type = DType::kF32;
  bool base_is_state = false;  // as in format 2
} next_model;

// Pulls its parameters towards its frozen base plus the worker's number, which is also its
// statistic.
class Adapter final : public Model {
 public:
  static absl::StatusOr<std::unique_ptr<Model>> Create(const Empty&, const Context& context) {
    return std::make_unique<Adapter>(context.worker);
  }
  explicit Adapter(int worker) : statistic_(static_cast<float>(worker)), worker_(worker) {
    std::vector<TensorInfo> tensors(1);
    tensors[0].name = "adapter";
    tensors[0].shape = {kTensorPadding};
    layout_ = MakeLayout(tensors, 1, sizeof(float));
    std::vector<float> values(kBase, next_model.base);
    ops::Convert(AsBuffer(absl::MakeSpan(values)), base_.buffer());
  }
  const Layout& layout() const override { return layout_; }
  absl::Status Initialize(uint64_t, Buffer x) override {
    ops::Zero(x);
    return absl::OkStatus();
  }
  absl::Status Bind(Buffer x, Buffer g) override {
    x_ = x;
    g_ = g;
    return absl::OkStatus();
  }
  absl::StatusOr<Forwarded> Forward(const Batch&, Buffer, uint64_t, int) override {
    return Forwarded{AsBuffer(absl::MakeSpan(&loss_, 1)), 1};
  }
  absl::StatusOr<Buffer> Backward(int, Buffer, const BucketReady& ready) override {
    ops::WeightedSum({{1, x_}, {-1, base_.buffer().Slice(0, x_.count)}}, g_);
    for (float& value : g_.as<float>()) value -= static_cast<float>(worker_);
    RETURN_IF_ERROR(ready(0));
    return Buffer();
  }
  absl::StatusOr<Buffer> Evaluate(const Batch& batch, Buffer, MetricSums* sums) override {
    sums->targets += batch.size;
    return Buffer();
  }
  absl::Status VisitState(StateVisitor* visitor) override {
    if (next_model.base_is_state) RETURN_IF_ERROR(VisitBase(visitor));
    return visitor->Visit("statistic", AsBuffer(absl::MakeSpan(&statistic_, 1)));
  }
  absl::Status VisitFrozen(StateVisitor* visitor) override {
    return next_model.base_is_state ? absl::OkStatus() : VisitBase(visitor);
  }
  std::map<std::string, std::string> other_names() const override { return {{"tied", "base"}}; }

 private:
  absl::Status VisitBase(StateVisitor* visitor) {
    return visitor->VisitTensor("base", {2, kBase / 2}, base_.buffer());
  }

  Layout layout_;
  Arena base_{kBase, next_model.type};
  float statistic_, loss_ = 1;
  const int worker_;
  Buffer x_, g_;
};
STARLING_REGISTER_PLUGIN(Model, Adapter, Empty, PluginFacts{"adapter", "for tests"});

class FrozenWeightsTest : public testing::Test {
 protected:
  void SetUp() override { next_model = {}; }

  static std::string Dir(const std::string& name) {
    return absl::StrCat(std::filesystem::canonical(testing::TempDir()).string(), "/",
                        testing::UnitTest::GetInstance()->current_test_info()->name(), name);
  }

  // Trains in the directory `name`, from the newest checkpoint in `source` if that is given.
  absl::StatusOr<RunResult> Train(const std::string& name, int steps,
                                  const std::string& source = "") const {
    ASSIGN_OR_RETURN(const auto plan,
                     TryPlan(R"(workers: 4 topology { name: "ring" } model { name: "adapter" }
                                dataset { name: "no_data" } train { local_batch_size: 1 }
                                checkpoint { every_steps: 2 })",
                             {absl::StrCat("train.max_steps=", steps), faults_}));
    const auto open = [&]() -> absl::StatusOr<Output> {
      Output output;
      std::vector<std::string> notes;
      if (!source.empty()) {
        ASSIGN_OR_RETURN(output.resume, FindResumePoint({Dir(source)}, *plan, &notes));
      }
      ASSIGN_OR_RETURN(output.directory, name == source ? RunDirectory::Open(Dir(name))
                                                        : RunDirectory::Create(Dir(name)));
      return output;
    };
    Progress progress(stderr, /*live=*/false);
    RunOptions options;
    options.progress = &progress;
    return RunTraining(*plan, open, options);
  }

  static double CopiesOnDisk(const std::string& name) {
    double bytes = 0;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(Dir(name))) {
      if (entry.path().extension() == ".safetensors")
        bytes += static_cast<double>(entry.file_size());
    }
    return bytes / static_cast<double>(kBase * SizeOf(next_model.type));
  }

  std::string faults_ = "faults={}";
};

TEST_F(FrozenWeightsTest, AreOnDiskOnceAndNeverSent) {
  next_model.type = DType::kBF16;
  const RunResult result = Train("a", 7).value();
  EXPECT_NEAR(CopiesOnDisk("a"), 1.05, 0.05);
  EXPECT_LT(result.bytes_sent + result.overhead.total(), kBase);
  std::vector<std::string> notes;
  for (const int worker : {kAverageOfWorkers, 3}) {
    const StoredModel model = ReadRunModel(Dir("a"), worker, &notes).value();
    ASSERT_THAT(model.tensors,
                ElementsAre(Key("adapter"), Key("base"), Key("statistic"), Key("tied")));
    EXPECT_THAT(model.frozen, ElementsAre("base", "tied"));
    EXPECT_EQ(model.tensors.at("tied").values.type, DType::kBF16);
    EXPECT_THAT(model.tensors.at("base").shape, ElementsAre(2, kBase / 2));
    EXPECT_EQ(model.tensors.at("statistic").values.as<float>()[0], worker < 0 ? 1.5 : 3);
    EXPECT_THAT(model.metadata, ElementsAre(Key("format"), Key("other_name/tied"), Key("step")));
  }
  const auto on_the_way =
      OpenSafetensorsParts(FindWeights(Dir("a/checkpoints/step_000006")).value());
  ASSERT_EQ(on_the_way.value().size(), 2u);
  EXPECT_EQ(on_the_way.value()[0]->tensors().at("statistic").values.as<float>()[0], 1.5);
  EXPECT_THAT(on_the_way.value()[1]->tensors(), ElementsAre(Key("base")));
}

TEST_F(FrozenWeightsTest, AResumeHasTheStoredValuesEvenInAWorkerThatWasAway) {
  faults_ = "faults={leave {worker: 1 at_step: 1 return_at_step: 5}}";
  const uint64_t whole = Train("whole", 9).value().state_digest;
  ASSERT_EQ(Train("a", 3).status(), absl::OkStatus());
  next_model.base = 7;
  ASSERT_EQ(Train("a", 4, "a").status(), absl::OkStatus());
  ASSERT_EQ(Train("b", 7, "a").status(), absl::OkStatus());
  std::filesystem::remove_all(Dir("a"));
  EXPECT_EQ(Train("b", 9, "b").value().state_digest, whole);
  EXPECT_NE(Train("other", 9).value().state_digest, whole);
}

TEST_F(FrozenWeightsTest, ComeFromTheWorkersFilesOfFormat2) {
  next_model.base_is_state = true;
  const uint64_t whole = Train("whole", 6).value().state_digest;
  ASSERT_EQ(Train("a", 3).status(), absl::OkStatus());
  next_model = {7, DType::kF32, /*base_is_state=*/false};
  EXPECT_EQ(Train("b", 6, "a").value().state_digest, whole);
  EXPECT_LT(CopiesOnDisk("b"), 1.1);
  next_model.type = DType::kBF16;
  const uint64_t narrowed = Train("c", 6, "a").value().state_digest;
  next_model.base = 3;
  EXPECT_EQ(narrowed, Train("narrow", 6).value().state_digest);
}

TEST_F(FrozenWeightsTest, DamageIsFound) {
  ASSERT_EQ(Train("a", 3).status(), absl::OkStatus());
  const std::string average = FindWeights(Dir("a")).value();
  const std::string path = Dir("a/checkpoints/frozen.safetensors");
  std::string bytes = ReadFile(path).value();
  bytes.back() ^= 1;
  ASSERT_EQ(WriteFileAtomically(path, bytes), absl::OkStatus());
  std::vector<std::string> notes;
  for (const absl::Status& status :
       {Train("b", 6, "a").status(), ReadRunModel(Dir("a"), 0, &notes).status(),
        FindWeights(Dir("a")).status(), OpenSafetensorsParts(average).status()}) {
    EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
    EXPECT_THAT(std::string(status.message()), HasSubstr(path));
  }
}

}  // namespace
}  // namespace starling
