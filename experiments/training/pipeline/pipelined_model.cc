#include "experiments/training/pipeline/pipelined_model.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <string>
#include <utility>

#include "comm/stage_streams.h"
#include "core/device/arena.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "experiments/plan/pipeline/activation_type.h"

namespace starling {
namespace {

// Memory that messages of one type come into or leave from. It is used again and again, and grows
// to the size of the largest message.
class Memory {
 public:
  absl::StatusOr<Buffer> Get(int64_t count, DType type, Place place) {
    if (arena_.count() < count) {
      ASSIGN_OR_RETURN(arena_, MakeArena(count, type, place));
    }
    return arena_.buffer().Slice(0, count);
  }

 private:
  Arena arena_;
};

// Messages of equal size that another worker sends while this one computes. The next ones are asked
// for before they are needed. So they can travel meanwhile, and follow each other closely even if
// the way is long.
class Incoming {
 public:
  // Returns how many messages a worker asks for at a time. Four keep a connection busy over which a
  // message travels for up to three times as long as it takes to leave. Cards begin what has been
  // asked of them in order (comm/backends/nccl/lanes.h), so what they send would wait for all of
  // these messages.
  static int AtATime(const Communicator& comm) { return comm.place() == Place::kDevice ? 1 : 4; }

  // The last `kept` messages stay as they are. `comes_soon` tells whether a message, by its number,
  // comes soon after the one before it. If any time may pass, or none comes, it is not asked for
  // before it is needed.
  Incoming(Communicator* comm, int from, uint16_t stream, int kept,
           std::function<bool(int64_t)> comes_soon, const ExchangeOptions* options)
      : comm_(comm),
        from_(from),
        stream_(stream),
        comes_soon_(std::move(comes_soon)),
        options_(options),
        messages_(kept + AtATime(*comm)) {}

  absl::StatusOr<Buffer> Next(int64_t count, DType type) {
    if (asked_ == next_) RETURN_IF_ERROR(Ask(count, type));
    RETURN_IF_ERROR(AskForMore(count, type));
    Message& message = messages_[next_ % messages_.size()];
    RETURN_IF_ERROR(message.work->Wait());
    message.work = nullptr;
    ++next_;
    RETURN_IF_ERROR(AskForMore(count, type));
    return message.memory.Get(count, type, comm_->place());
  }

 private:
  struct Message {
    Memory memory;
    std::unique_ptr<Work> work;  // null unless it is under way
  };

  absl::Status AskForMore(int64_t count, DType type) {
    while (asked_ < next_ + AtATime(*comm_) && comes_soon_(asked_)) {
      RETURN_IF_ERROR(Ask(count, type));
    }
    return absl::OkStatus();
  }

  absl::Status Ask(int64_t count, DType type) {
    Message& message = messages_[asked_ % messages_.size()];
    ASSIGN_OR_RETURN(const Buffer into, message.memory.Get(count, type, comm_->place()));
    ASSIGN_OR_RETURN(
        message.work,
        comm_->Exchange({}, {Receive{from_, {stream_, asked_++, 0, 0}, into}}, *options_));
    return absl::OkStatus();
  }

  Communicator* const comm_;
  const int from_;
  const uint16_t stream_;
  const std::function<bool(int64_t)> comes_soon_;
  const ExchangeOptions* const options_;
  std::vector<Message> messages_;
  int64_t next_ = 0, asked_ = 0;  // the numbers of the next messages to return and to ask for
};

class PipelinedModel final : public Model {
 public:
  PipelinedModel(std::unique_ptr<Model> model, const std::vector<int>& replica, Communicator* world,
                 const PipelineWork& work, Range steps, absl::Duration deadline,
                 std::optional<DType> activations)
      : model_(std::move(model)), world_(world), activation_type_(activations) {
    // Others compute while this worker waits for them: one half pass in each stage, both ways, and
    // as much for each message that comes before.
    options_.deadline = deadline * (2 * (work.stages + Incoming::AtATime(*world) - 1));
    const auto own = std::find(replica.begin(), replica.end(), world->rank());
    if (own != replica.begin()) before_ = *(own - 1);
    if (own + 1 != replica.end()) after_ = *(own + 1);
    // All earlier stages wait for a step's last gradient, which a network card would queue behind
    // this stage's buckets. Holding these back costs the overlap with one micro-batch. Simulated
    // cards have no queue, and GPUs must keep the order of their messages.
    sends_first_ = before_ >= 0 && work.steps == 1 && work.parts > 1 &&
                   world->place() == Place::kHost && world->simulation() == nullptr;
    const int under_way = PassesUnderWay(work, static_cast<int>(own - replica.begin()));
    const auto comes_soon = [work, steps](int64_t message) {
      if (message % work.parts != 0) return true;
      const int64_t step = steps.offset + message / work.parts;
      return step % work.steps != 0 && step < steps.offset + steps.count;
    };
    inputs_ = std::make_unique<Incoming>(world, before_, kActivationsStream, under_way, comes_soon,
                                         &options_);
    // GPUs must begin their messages in one order (comm/backends/nccl/lanes.h). The next stage asks
    // for an input before it sends a gradient, so this one cannot ask for that gradient ahead.
    std::function<bool(int64_t)> gradient_comes_soon = comes_soon;
    if (world->place() == Place::kDevice) gradient_comes_soon = [](int64_t) { return false; };
    gradients_ = std::make_unique<Incoming>(world, after_, kGradientsStream, 1,
                                            std::move(gradient_comes_soon), &options_);
    examples_.resize(under_way);
    wide_inputs_.resize(under_way);
  }

  const Layout& layout() const override { return model_->layout(); }
  absl::Status Initialize(uint64_t stream, Buffer x) override {
    return model_->Initialize(stream, x);
  }
  absl::Status Bind(Buffer x, Buffer g) override {
    type_ = x.type;
    return model_->Bind(x, g);
  }

  absl::StatusOr<Forwarded> Forward(const Batch& batch, Buffer input, uint64_t stream,
                                    int pass) override {
    if (before_ >= 0) {
      ASSIGN_OR_RETURN(input, inputs_->Next(batch.size * layout().inputs, ForwardType()));
      ASSIGN_OR_RETURN(input, Widened(input, &wide_inputs_[pass]));
    }
    ASSIGN_OR_RETURN(const Forwarded forwarded, model_->Forward(batch, input, stream, pass));
    if (after_ < 0) return forwarded;
    examples_[pass] = batch.size;
    RETURN_IF_ERROR(SendTo(after_, {kActivationsStream, activations_++, 0, 0}, forwarded.values,
                           ForwardType()));
    return Forwarded{{}, /*targets=*/0, forwarded.weight};
  }

  absl::StatusOr<Buffer> Backward(int pass, Buffer gradient, const BucketReady& ready) override {
    if (after_ >= 0) {
      ASSIGN_OR_RETURN(gradient,
                       gradients_->Next(examples_[pass] * layout().outputs, BackwardType()));
      ASSIGN_OR_RETURN(gradient, Widened(gradient, &wide_gradient_));
    }
    int held = 0;
    const BucketReady hold = [&held](int) {
      ++held;
      return absl::OkStatus();
    };
    ASSIGN_OR_RETURN(const Buffer back,
                     model_->Backward(pass, gradient, sends_first_ ? hold : ready));
    if (before_ >= 0) {
      RETURN_IF_ERROR(
          SendTo(before_, {kGradientsStream, backwards_++, 0, 0}, back, BackwardType()));
    }
    for (int bucket = 0; bucket < held; ++bucket) RETURN_IF_ERROR(ready(bucket));
    return Buffer();
  }

  absl::StatusOr<Buffer> Evaluate(const Batch& batch, Buffer input, MetricSums* sums) override {
    options_.traffic = Traffic::kMeasurement;
    const MessageKey key{kEvaluatedStream, evaluations_++, 0, 0};
    if (before_ >= 0) {
      ASSIGN_OR_RETURN(input, evaluated_.Get(batch.size * layout().inputs, type_, world_->place()));
      ASSIGN_OR_RETURN(auto work, world_->Exchange({}, {Receive{before_, key, input}}, options_));
      RETURN_IF_ERROR(work->Wait());
    }
    ASSIGN_OR_RETURN(const Buffer output, model_->Evaluate(batch, input, sums));
    if (after_ >= 0) RETURN_IF_ERROR(SendTo(after_, key, output, type_));
    options_.traffic = Traffic::kTraining;
    // Until the next stage has taken this batch, the first one would run ahead by the whole split.
    for (const Message& message : sent_) RETURN_IF_ERROR(message.work->Wait());
    return Buffer();
  }

  absl::Status VisitState(StateVisitor* visitor) override { return model_->VisitState(visitor); }
  absl::Status VisitFrozen(StateVisitor* visitor) override { return model_->VisitFrozen(visitor); }
  ModelTraits traits() const override { return model_->traits(); }
  std::map<std::string, std::string> other_names() const override { return model_->other_names(); }

 private:
  // A message that this worker sends, and the memory that it leaves from.
  struct Message {
    DType type = DType::kF32;
    Memory memory;
    std::unique_ptr<Work> work;
  };

  DType ForwardType() const { return activation_type_.value_or(type_); }
  DType BackwardType() const { return GradientType(ForwardType()); }

  // Returns `message` in the type of the parameters.
  absl::StatusOr<Buffer> Widened(Buffer message, Memory* memory) const {
    if (message.type == type_) return message;
    ASSIGN_OR_RETURN(const Buffer wide, memory->Get(message.count, type_, message.place));
    ops::Convert(message, wide);
    return wide;
  }

  // Sends a copy of `data`, which the model may overwrite in its next pass.
  absl::Status SendTo(int to, MessageKey key, Buffer data, DType type) {
    auto free = std::find_if(sent_.begin(), sent_.end(), [type](const Message& message) {
      return message.type == type && message.work->Done();
    });
    if (free == sent_.end()) {
      free = sent_.emplace(sent_.end());
      free->type = type;
    } else {
      RETURN_IF_ERROR(free->work->Wait());
    }
    ASSIGN_OR_RETURN(const Buffer copy, free->memory.Get(data.count, type, data.place));
    ops::Convert(data, copy);
    ASSIGN_OR_RETURN(free->work, world_->Exchange({Send{to, key, copy}}, {}, options_));
    return absl::OkStatus();
  }

  const std::unique_ptr<Model> model_;
  Communicator* const world_;
  const std::optional<DType> activation_type_;
  ExchangeOptions options_;
  bool sends_first_ = false;  // whether buckets are handed over only after the gradient is sent
  int before_ = -1,
      after_ = -1;            // the workers with the stages beside this one; -1 if there is none
  DType type_ = DType::kF32;  // of parameters, and of what the stage takes and returns
  std::unique_ptr<Incoming> inputs_, gradients_;
  int64_t activations_ = 0, backwards_ = 0, evaluations_ = 0;  // sent so far
  std::vector<int64_t> examples_;                              // of the passes under way
  std::vector<Memory> wide_inputs_;                            // of the same
  Memory wide_gradient_, evaluated_;
  std::list<Message> sent_;
};

}  // namespace

std::unique_ptr<Model> MakePipelinedModel(std::unique_ptr<Model> stage,
                                          const std::vector<int>& replica, Communicator* world,
                                          const PipelineWork& work, Range steps,
                                          absl::Duration deadline,
                                          std::optional<DType> activations) {
  return std::make_unique<PipelinedModel>(std::move(stage), replica, world, work, steps, deadline,
                                          activations);
}

}  // namespace starling
