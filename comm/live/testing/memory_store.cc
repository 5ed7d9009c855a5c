#include "comm/live/testing/memory_store.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"

namespace starling {

// One process's connection to the store.
class MemoryStore::Client final : public WriteOnceStore {
 public:
  Client(MemoryStore* store, const ProcessLiveness* liveness, DeliveryQueue* queue)
      : store_(store), liveness_(liveness), queue_(queue) {}
  ~Client() override {
    const std::lock_guard<std::mutex> lock(store_->mutex_);
    store_->listening_.erase(liveness_);
  }

  void Listen(Listener listener) override {
    const std::lock_guard<std::mutex> lock(store_->mutex_);
    listener_ = std::move(listener);
    store_->listening_[liveness_] = this;
    const StoreKeys& all = store_->keys_;
    const StoreKeys first = listener_.log_prefix ? RecentKeys(all, *listener_.log_prefix) : all;
    store_->largest_reading_ = std::max(store_->largest_reading_, first.size());
    Notify(first);
  }

  void Put(const std::string& key, const std::string& value) override {
    if (!liveness_->MaySend()) return;
    const std::lock_guard<std::mutex> lock(store_->mutex_);
    ++store_->requests_;
    if (!store_->is_unavailable_) return store_->Write(key, value);
    store_->waiting_.emplace(key, value);
    listener_.on_error(absl::UnavailableError("it is away"));
  }

  void Notify(const StoreKeys& keys) {
    queue_->Post(store_, liveness_, [store = store_, liveness = liveness_, keys] {
      const std::lock_guard<std::mutex> lock(store->mutex_);
      const auto client = store->listening_.find(liveness);
      if (client == store->listening_.end() || liveness->is_dead) return;
      client->second->listener_.on_keys(keys);
    });
  }

 private:
  MemoryStore* const store_;
  const ProcessLiveness* const liveness_;
  DeliveryQueue* const queue_;
  Listener listener_;
};

std::unique_ptr<WriteOnceStore> MemoryStore::Connect(const ProcessLiveness* liveness,
                                                     DeliveryQueue* queue) {
  return std::make_unique<Client>(this, liveness, queue);
}

void MemoryStore::Write(const std::string& key, const std::string& value) {
  if (!keys_.emplace(key, value).second) return;
  for (const auto& [liveness, client] : listening_) client->Notify({{key, value}});
}

void MemoryStore::SetUnavailable(bool is_unavailable) {
  const std::lock_guard<std::mutex> lock(mutex_);
  is_unavailable_ = is_unavailable;
  if (is_unavailable) return;
  for (const auto& [key, value] : std::exchange(waiting_, {})) Write(key, value);
}

std::vector<std::string> MemoryStore::names() {
  const std::lock_guard<std::mutex> lock(mutex_);
  std::vector<std::string> names;
  names.reserve(keys_.size());
  for (const auto& [name, value] : keys_) names.push_back(name);
  return names;
}

size_t MemoryStore::largest_reading() {
  const std::lock_guard<std::mutex> lock(mutex_);
  return largest_reading_;
}

int64_t MemoryStore::requests() {
  const std::lock_guard<std::mutex> lock(mutex_);
  return requests_;
}

}  // namespace starling
