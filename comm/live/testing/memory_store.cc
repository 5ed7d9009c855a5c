#include "comm/live/testing/memory_store.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"

namespace starling {

class MemoryStore::Client final : public OnceStore {
 public:
  Client(MemoryStore* store, const ProcessLife* life, Courier* courier)
      : store_(store), life_(life), courier_(courier) {}
  ~Client() override {
    const std::lock_guard<std::mutex> lock(store_->mutex_);
    store_->listening_.erase(life_);
  }

  void Listen(Listener listener) override {
    const std::lock_guard<std::mutex> lock(store_->mutex_);
    listener_ = std::move(listener);
    store_->listening_[life_] = this;
    const StoreKeys& all = store_->keys_;
    const StoreKeys first = listener_.ledger ? RecentKeys(all, *listener_.ledger) : all;
    store_->largest_reading_ = std::max(store_->largest_reading_, first.size());
    Tell(first);
  }

  void Put(const std::string& key, const std::string& value) override {
    if (!life_->MaySend()) return;
    const std::lock_guard<std::mutex> lock(store_->mutex_);
    ++store_->requests_;
    if (!store_->is_away_) return store_->Write(key, value);
    store_->waiting_.emplace(key, value);
    listener_.on_trouble(absl::UnavailableError("it is away"));
  }

  void Tell(const StoreKeys& keys) {
    courier_->Carry(store_, life_, [store = store_, life = life_, keys] {
      const std::lock_guard<std::mutex> lock(store->mutex_);
      const auto client = store->listening_.find(life);
      if (client == store->listening_.end() || life->is_over) return;
      client->second->listener_.on_keys(keys);
    });
  }

 private:
  MemoryStore* const store_;
  const ProcessLife* const life_;
  Courier* const courier_;
  Listener listener_;
};

std::unique_ptr<OnceStore> MemoryStore::Connect(const ProcessLife* life, Courier* courier) {
  return std::make_unique<Client>(this, life, courier);
}

void MemoryStore::Write(const std::string& key, const std::string& value) {
  if (!keys_.emplace(key, value).second) return;
  for (const auto& [life, client] : listening_) client->Tell({{key, value}});
}

void MemoryStore::SetAway(bool is_away) {
  const std::lock_guard<std::mutex> lock(mutex_);
  is_away_ = is_away;
  if (is_away) return;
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
