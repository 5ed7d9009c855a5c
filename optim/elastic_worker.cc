#include "optim/elastic_worker.h"

#include <utility>

#include "absl/strings/string_view.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/state.h"
#include "core/status.h"
#include "topology/repair.h"

namespace starling {
namespace {

// The first byte of a download's items.
constexpr char kStateItem = 's', kOuterStepItem = 'o', kLoopItem = 'l', kLastItem = 'z';

// Appends all state that it is shown to an item, or replaces it by what an item holds.
class ItemVisitor final : public StateVisitor {
 public:
  explicit ItemVisitor(char kind) : item_(1, kind), reads_(false) {}
  explicit ItemVisitor(std::string item) : item_(std::move(item)), reads_(true) {}

  std::string Release() { return std::move(item_); }

  absl::Status Visit(absl::string_view name, Buffer state) override {
    if (state.count == 0 || IsErrorFeedback(name)) return absl::OkStatus();
    const size_t at = std::exchange(end_, end_ + state.bytes());
    if (!reads_) item_.resize(end_);
    if (end_ > item_.size()) return absl::DataLossError("a peer's state does not fit this worker");
    const Buffer own{state.data, state.bytes(), DType::kByte, state.place};
    const Buffer in_item{&item_[at], state.bytes(), DType::kByte};
    reads_ ? ops::Copy(in_item, own) : ops::Copy(own, in_item);
    return own.place == Place::kDevice ? LinkedDevice()->Wait(CurrentQueue()) : absl::OkStatus();
  }

  absl::Status VisitBytes(absl::string_view, std::string* state) override {
    auto size = static_cast<int64_t>(state->size());
    RETURN_IF_ERROR(Visit("size", AsBuffer(absl::MakeSpan(&size, 1))));
    state->resize(size);
    return Visit("bytes", {state->data(), size, DType::kByte});
  }

 private:
  std::string item_;
  const bool reads_;
  size_t end_ = 1;
};

// All of a joiner's state but x.
absl::Status VisitTakenState(Engine* engine, StateVisitor* visitor) {
  Algorithm* const algorithm = engine->algorithm();
  if (algorithm->catch_up() != nullptr) return algorithm->catch_up()->VisitShared(visitor);
  if (!algorithm->facts().state_is_shared) return absl::OkStatus();
  RETURN_IF_ERROR(engine->optimizer()->VisitState(visitor));
  return algorithm->VisitState(visitor);
}

}  // namespace

absl::Status ElasticWorker::SetMembers(const Faults::Change& change, Engine* engine) {
  ++membership_.epoch;
  membership_.alive.assign(workers_, false);
  for (const int worker : change.worker()) membership_.alive[worker] = true;
  const std::unique_ptr<Topology> earlier = std::move(repaired_);  // The engine still has it.
  if (topology_ != nullptr && change.worker_size() < workers_) {
    repaired_ = RepairTopology(*topology_, membership_.alive);
  }
  membership_.topology = repaired_ != nullptr ? repaired_.get() : topology_;
  return engine->RestoreMembers(membership_);
}

absl::Status ElasticWorker::Give(const Turn::Gift& gift, Engine* engine, Loop* loop) {
  const bool catches_up = engine->algorithm()->catch_up() != nullptr;
  const auto give_of_loop = [&](char kind, Loop::Part part) -> absl::Status {
    ASSIGN_OR_RETURN(std::string saved, loop->Save(part));
    return members_->Give(gift.worker, std::move(saved.insert(0, 1, kind)));
  };
  if (gift.begins) {
    ItemVisitor state(kStateItem);
    if (!catches_up) RETURN_IF_ERROR(state.Visit("parameters", engine->x()));
    RETURN_IF_ERROR(VisitTakenState(engine, &state));
    RETURN_IF_ERROR(members_->Give(gift.worker, state.Release()));
    if (gift.with_frozen) RETURN_IF_ERROR(give_of_loop(kLoopItem, Loop::Part::kFrozen));
  }
  if (!gift.ends) return absl::OkStatus();
  const bool shares = !catches_up && engine->algorithm()->facts().state_is_shared;
  RETURN_IF_ERROR(
      give_of_loop(kLastItem, shares ? Loop::Part::kWithOptimizer : Loop::Part::kWithoutOptimizer));
  return members_->Admit(gift.worker);
}

absl::Status ElasticWorker::Load(std::string item, Loop* loop) {
  ASSIGN_OR_RETURN(Engine * engine, loop->GetEngine(/*anew=*/false));
  CatchUp* const catch_up = engine->algorithm()->catch_up();
  const char kind = item[0];
  if (kind == kLastItem && catch_up != nullptr) RETURN_IF_ERROR(catch_up->SetOut());
  if (kind == kLoopItem || kind == kLastItem) return loop->Load(std::move(item.erase(0, 1)));
  ItemVisitor visitor(std::move(item));
  if (kind == kOuterStepItem) return catch_up->RepeatOuterStep(&visitor);
  if (catch_up == nullptr) RETURN_IF_ERROR(visitor.Visit("parameters", engine->x()));
  membership_.epoch = 0;
  ASSIGN_OR_RETURN(engine, loop->GetEngine(/*anew=*/true));
  return VisitTakenState(engine, &visitor);
}

absl::StatusOr<std::optional<int64_t>> ElasticWorker::BeforeStep(
    int64_t step, const std::function<int64_t(int64_t)>& boundary_after, Loop* loop) {
  while (true) {
    ASSIGN_OR_RETURN(const Turn turn, members_->Next(step, boundary_after(step)));
    if (turn.kind == Turn::kStep) return step;
    if (turn.kind == Turn::kLeave) return std::nullopt;
    ASSIGN_OR_RETURN(Engine * engine, loop->GetEngine(/*anew=*/false));
    RETURN_IF_ERROR(engine->Quiesce());
    if (turn.kind == Turn::kApply) {
      ASSIGN_OR_RETURN(Standing standing, loop->Describe());
      standing.step = step;
      members_->Apply(standing);
    } else if (turn.kind == Turn::kChange) {
      RETURN_IF_ERROR(SetMembers(*turn.change, engine));
      for (const Turn::Gift& gift : turn.gifts) RETURN_IF_ERROR(Give(gift, engine, loop));
    } else if (turn.kind == Turn::kDownload) {
      while (true) {
        ASSIGN_OR_RETURN(std::optional<std::string> item, members_->Take());
        if (!item) break;
        RETURN_IF_ERROR(Load(*std::move(item), loop));
      }
      ASSIGN_OR_RETURN(const Faults::Change* const change, members_->Enter());
      if (change == nullptr) continue;
      ASSIGN_OR_RETURN(engine, loop->GetEngine(/*anew=*/false));
      RETURN_IF_ERROR(SetMembers(*change, engine));
      step = change->at_step();
    }
  }
}

absl::Status ElasticWorker::OnOuterStep(Algorithm* algorithm) {
  for (const int worker : members_->Downloaders()) {
    ItemVisitor visitor(kOuterStepItem);
    RETURN_IF_ERROR(algorithm->catch_up()->ShowOuterStep(&visitor));
    RETURN_IF_ERROR(members_->Give(worker, visitor.Release()));
  }
  return absl::OkStatus();
}

}  // namespace starling
