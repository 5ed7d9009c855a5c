#include <cmath>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "comm/compressor.h"
#include "core/create_from_text.h"
#include "core/ops/host_threads.h"
#include "core/random/random.h"
#include "core/status.h"
#include "gtest/gtest.h"
#include "optim/engine.h"
#include "optim/stream_control.h"
#include "optim/testing/algorithm_testing.h"

namespace starling {
namespace {

// Hides the kind of a compressor's residual, so that the arithmetic runs on whole pieces.
class PlainCompressor final : public Compressor {
 public:
  explicit PlainCompressor(const Compressor* inner) : inner_(*inner) {}

  int64_t Bytes(const TensorInfo& tensor, DType type) const override {
    return inner_.Bytes(tensor, type);
  }
  void Encode(const TensorInfo& tensor, Buffer values, const MessageStreams& streams,
              Buffer message) const override {
    inner_.Encode(tensor, values, streams, message);
  }
  absl::Status AddDecoded(const TensorInfo& tensor, absl::Span<const Source> messages,
                          uint64_t shared, Buffer out) const override {
    return inner_.AddDecoded(tensor, messages, shared, out);
  }

 private:
  const Compressor& inner_;
};

struct SweptRun {
  std::string config;
  std::vector<std::vector<int64_t>> shapes;
  int interval = 2;
  int steps = 6;
  DType stored_type = DType::kF32;
  int64_t overflow_step = -1;  // in worker 1
  bool is_fused = true;
  std::string compressor = "one_bit";
  bool masks_gradients = false;  // Every third entry is 0.
};

absl::Status TrainSwept(const SweptRun& run, Communicator* comm, std::vector<float>* x) {
  std::vector<TensorInfo> tensors(run.shapes.size());
  for (size_t t = 0; t < tensors.size(); ++t) {
    tensors[t].name = std::to_string(t);
    tensors[t].shape = run.shapes[t];
    tensors[t].number = static_cast<int>(t);
  }
  const Layout layout = MakeLayout(tensors, 1 << 13, 4);
  ASSIGN_OR_RETURN(const auto compressor, CreateFromText<Compressor>(run.compressor, ""));
  const PlainCompressor plain(compressor.get());
  Engine::Parts parts;
  ASSIGN_OR_RETURN(parts.algorithm, CreateFromText<Algorithm>("overlapped_diloco", run.config));
  ASSIGN_OR_RETURN(parts.optimizer, CreateFromText<Optimizer>("adam", ""));
  std::vector<DType> types(tensors.size(), run.stored_type);
  types.back() = DType::kF32;
  dynamic_cast<StreamControl&>(*parts.algorithm).SetStoredTypes(types);
  parts.worker.comm = comm;
  parts.worker.layout = &layout;
  parts.worker.mixing.compressor = run.is_fused ? compressor.get() : &plain;
  parts.worker.mixing.memory = 0.9;
  parts.worker.mixing.every_steps = run.interval;
  x->assign(layout.size, 0);
  parts.x = AsBuffer(absl::MakeSpan(*x));
  ASSIGN_OR_RETURN(const auto engine, Engine::Start(std::move(parts)));

  Random random(comm->rank());
  std::vector<float> noise(1031);
  const absl::Span<float> g = engine->g().as<float>();
  for (StepInfo info; info.step < run.steps; ++info.step) {
    info.mixes = (info.step + 1) % run.interval == 0;
    info.round = info.step / run.interval;
    info.lr = 0.01;
    info.tokens = 1 + comm->rank();
    for (float& value : noise) value = static_cast<float>(random.Normal() + comm->rank());
    if (info.step == run.overflow_step && comm->rank() == 1) noise[0] = NAN;
    for (const TensorInfo& tensor : layout.tensors) {
      for (int64_t i = 0; i < tensor.count; ++i) {
        g[tensor.offset + i] = run.masks_gradients && i % 3 == 0 ? 0 : noise[i % noise.size()];
      }
    }
    RETURN_IF_ERROR(engine->BeginStep(info));
    for (size_t b = 0; b < layout.buckets.size(); ++b) {
      RETURN_IF_ERROR(engine->BucketReady(static_cast<int>(b)));
    }
    RETURN_IF_ERROR(engine->EndStep());
  }
  return engine->Quiesce();
}

std::vector<std::vector<float>> WeightsAfter(const SweptRun& run) {
  std::vector<std::vector<float>> x(2);
  CHECK_OK(RunWorkers(2, 1,
                      [&](Communicator* comm) { return TrainSwept(run, comm, &x[comm->rank()]); }));
  return x;
}

TEST(OuterVectors, Bfloat16StateChangesTheWeightsByFarLessThanTheyHaveMoved) {
  SweptRun run{"fragments: 4 outer_momentum: 0.6", {{37, 129}, {9, 1000}}, 4, 12};
  const std::vector<float> wide = WeightsAfter(run)[0];
  run.config += " bfloat16_state: true";
  const std::vector<float> narrow = WeightsAfter(run)[0];
  double moved = 0;
  double changed = 0;
  for (size_t i = 0; i < wide.size(); ++i) {
    moved += std::abs(wide[i]);
    changed += std::abs(wide[i] - narrow[i]);
  }
  EXPECT_GT(changed, 0);
  EXPECT_LT(changed, moved / 256);
}

TEST(OuterVectors, FusedSweepsGiveTheBitsOfSeparateOperations) {
  const std::string slow_link =
      "fragments: 16 scale_inner_lr: true outer_momentum: 0.6 row_weights: true";
  const std::pair<std::string, int> methods[] = {
      {"", 2}, {"delay: 1", 3}, {"reject_above: 3", 2}, {slow_link, 2}, {slow_link, 16}};
  for (const auto& [config, interval] : methods) {
    for (const DType type : {DType::kF32, DType::kBF16}) {
      SweptRun run{config, {{37, 129}, {5}, {2048}, {700, 3}, {9, 1000}}, interval, 4 * interval};
      run.stored_type = type;
      run.overflow_step = interval;
      const auto fused = WeightsAfter(run);
      run.is_fused = false;
      EXPECT_TRUE(fused == WeightsAfter(run))
          << config << ", " << interval << ", " << DTypeName(type);
    }
  }
}

TEST(OuterVectors, UnderTiledHadamardOnlyWeightsWithAGradientMove) {
  constexpr int64_t kRows = 64;
  constexpr int64_t kColumns = 129;
  SweptRun run{"fragments: 4 outer_momentum: 0.6 bfloat16_state: true", {{kRows, kColumns}}, 4, 12};
  run.compressor = "tiled_hadamard";
  run.masks_gradients = true;
  for (const std::vector<float>& x : WeightsAfter(run)) {
    for (int64_t i = 0; i < kRows * kColumns; ++i) ASSERT_EQ(x[i] == 0, i % 3 == 0) << i;
  }
}

TEST(OuterVectors, GiveTheSameBitsOnAnyNumberOfThreads) {
  const SweptRun run{"outer_momentum: 0.5", {{801, 1001}}, /*interval=*/1, /*steps=*/3};
  ops::SetMostSweepThreads(1);
  const auto on_one_thread = WeightsAfter(run);
  ops::SetMostSweepThreads(6);
  EXPECT_TRUE(WeightsAfter(run) == on_one_thread);
  ops::SetMostSweepThreads(0);
}

}  // namespace
}  // namespace starling
