#include "experiments/training/batch_loader.h"

#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "core/device/arena.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "glog/logging.h"

namespace starling {
namespace {

class ReadNow final : public BatchLoader {
 public:
  ReadNow(Read read, int kept) : read_(std::move(read)), batches_(kept) {}

  absl::StatusOr<const Batch*> Next(int64_t step, int part) override {
    Batch* const batch = &batches_[next_++ % batches_.size()];
    RETURN_IF_ERROR(read_(step, part, batch));
    return batch;
  }

 private:
  Read read_;
  std::vector<Batch> batches_;
  size_t next_ = 0;
};

// Returns page-locked memory, or other memory if no more can be locked. Copies from that are
// slower.
Arena PageLocked(int64_t count, DType type) {
  auto arena = MakePageLockedArena(count, type);
  return arena.ok() ? *std::move(arena) : Arena(count, type);
}

// Copies `from` to `to`, which lies on the device, on this thread's queue.
absl::Status Upload(const Batch& from, Batch* to) {
  to->size = from.size;
  to->object = from.object;
  to->fields.resize(from.fields.size());
  for (size_t f = 0; f < from.fields.size(); ++f) {
    BatchField& field = to->fields[f];
    const Buffer memory = from.fields[f].values.buffer();
    if (field.values.count() < memory.count || field.values.buffer().type != memory.type) {
      RETURN_IF_ERROR(LinkedDevice()->Wait(CurrentQueue()));  // nobody uses the old one any more
      ASSIGN_OR_RETURN(field.values, MakeArena(memory.count, memory.type, Place::kDevice));
    }
    field.shape = from.fields[f].shape;
    ops::Copy(from.fields[f].buffer(), field.buffer());
  }
  return absl::OkStatus();
}

// The loader has one more of these than it keeps batches. That one is filled while the worker uses
// the batches in the others.
struct Slot {
  bool Holds(int64_t its_step, int its_part) const { return step == its_step && part == its_part; }

  int64_t step = -1;  // whose batch this is; -1 if there is none
  int part = 0;
  Batch host, device;
  OwnedQueue queue;   // copies from host to device
  QueuePoint copied;  // when `device` is complete
  QueuePoint used;    // when the worker no longer needs `device`
};

class ReadAhead final : public BatchLoader {
 public:
  static absl::StatusOr<std::unique_ptr<BatchLoader>> Create(Read read, int parts, int64_t steps,
                                                             int kept) {
    auto loader = std::make_unique<ReadAhead>(std::move(read), parts, steps, kept);
    for (Slot& slot : loader->slots_) {
      ASSIGN_OR_RETURN(slot.queue, OwnedQueue::New());
      slot.host.allocate = PageLocked;
    }
    return loader;
  }

  ReadAhead(Read read, int parts, int64_t steps, int kept)
      : read_(std::move(read)),
        parts_(parts),
        steps_(steps),
        card_(LinkedDevice()->CurrentCard()),
        slots_(kept + 1) {
    thread_ = std::thread([this] { ReadWhatIsAskedFor(); });
  }

  ~ReadAhead() override {
    {
      std::lock_guard<std::mutex> lock(mutex_);
      ends_ = true;
    }
    changed_.notify_all();
    thread_.join();
    const QueuePoint used = QueuePoint::After(CurrentQueue());
    for (Slot& slot : slots_) {
      if (slot.queue.get() == nullptr) continue;  // it could not be made
      used.HoldBack(slot.queue.get());
      LinkedDevice()->Wait(slot.queue.get()).IgnoreError();  // whoever used the batch tells
    }
  }

  absl::StatusOr<const Batch*> Next(int64_t step, int part) override {
    // If reading ahead has failed, the batch is read again below, and that error is returned.
    AwaitReading().IgnoreError();
    if (!slots_[ahead_].Holds(step, part)) {
      StartReading(step, part);
      RETURN_IF_ERROR(AwaitReading());
    }
    Slot* const current = &slots_[ahead_];
    ahead_ = (ahead_ + 1) % slots_.size();
    slots_[ahead_].used = QueuePoint::After(CurrentQueue());
    const bool ends_step = part + 1 == parts_;
    if (!ends_step) {
      StartReading(step, part + 1);
    } else if (step + 1 < steps_) {
      StartReading(step + 1, 0);
    }
    current->copied.HoldBack(CurrentQueue());
    return &current->device;
  }

 private:
  // Has the thread fill slots_[ahead_]. Nobody else may use that until AwaitReading has returned.
  void StartReading(int64_t step, int part) {
    {
      std::lock_guard<std::mutex> lock(mutex_);
      reading_ = true;
      step_ = step;
      part_ = part;
    }
    changed_.notify_all();
  }

  absl::Status AwaitReading() {
    std::unique_lock<std::mutex> lock(mutex_);
    changed_.wait(lock, [this] { return !reading_; });
    return status_;
  }

  void ReadWhatIsAskedFor() {
    const absl::Status usable = LinkedDevice()->UseCard(card_);
    std::unique_lock<std::mutex> lock(mutex_);
    for (;;) {
      changed_.wait(lock, [this] { return reading_ || ends_; });
      if (ends_) return;
      lock.unlock();
      const absl::Status status = usable.ok() ? Fill(step_, part_, &slots_[ahead_]) : usable;
      lock.lock();
      status_ = status;
      reading_ = false;
      changed_.notify_all();
    }
  }

  absl::Status Fill(int64_t step, int part, Slot* slot) {
    const QueueScope scope(slot->queue.get());
    slot->step = -1;
    RETURN_IF_ERROR(LinkedDevice()->Wait(CurrentQueue()));  // the last copy has left slot->host
    RETURN_IF_ERROR(read_(step, part, &slot->host));
    slot->used.HoldBack(CurrentQueue());
    RETURN_IF_ERROR(Upload(slot->host, &slot->device));
    slot->copied = QueuePoint::After(CurrentQueue());
    slot->step = step;
    slot->part = part;
    return absl::OkStatus();
  }

  const Read read_;
  const int parts_;
  const int64_t steps_;
  const int card_;
  std::vector<Slot> slots_;
  size_t ahead_ = 0;  // the slot that is filled next

  std::mutex mutex_;
  std::condition_variable changed_;
  bool reading_ = false, ends_ = false;
  int64_t step_ = 0;  // what to read
  int part_ = 0;
  absl::Status status_;  // of the last reading
  std::thread thread_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<BatchLoader>> BatchLoader::Create(Read read, int parts,
                                                                 int64_t steps, int kept,
                                                                 Place place) {
  if (place == Place::kDevice) return ReadAhead::Create(std::move(read), parts, steps, kept);
  CHECK(place == Place::kHost) << "there is nothing to read where there are no numbers";
  return std::make_unique<ReadNow>(std::move(read), kept);
}

}  // namespace starling
