#include "comm/live/directory_store.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <filesystem>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "comm/processes/names.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {
namespace {

// A WriteOnceStore that keeps one file per key, and polls the directory for new ones.
class DirectoryStore final : public WriteOnceStore {
 public:
  DirectoryStore(std::string path, const std::string& word)
      : path_(std::move(path)), temporary_(absl::StrCat(path_, "/.", word)) {}

  ~DirectoryStore() override {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      stops_ = true;
    }
    wakeup_.notify_all();
    if (thread_.joinable()) thread_.join();
  }

  void Listen(Listener listener) override {
    listener_ = std::move(listener);
    thread_ = std::thread([this] { Run(); });
  }

  void Put(const std::string& key, const std::string& value) override {
    const std::lock_guard<std::mutex> lock(mutex_);
    unwritten_.emplace(key, value);
    wakeup_.notify_all();
  }

 private:
  using SteadyClock = std::chrono::steady_clock;
  static constexpr SteadyClock::duration kShortestPause = std::chrono::milliseconds(20);
  static constexpr SteadyClock::duration kLongestPause = std::chrono::seconds(1);

  void Run() {
    StoreKeys pending;
    bool has_error = false;
    std::unique_lock<std::mutex> lock(mutex_);
    while (!stops_) {
      pending.merge(unwritten_);
      unwritten_.clear();
      lock.unlock();
      // The first listing would take this client's own keys for old ones.
      absl::Status status =
          listener_.log_prefix && !has_notified_ ? absl::OkStatus() : Write(&pending);
      status.Update(Read());
      if (!status.ok()) listener_.on_error(absl::UnavailableError(status.message()));
      if (status.ok() && has_error) listener_.on_keys({});  // signals the recovery
      has_error = !status.ok();
      lock.lock();
      wakeup_.wait_for(lock, std::exchange(pause_, kShortestPause),
                       [this] { return stops_ || !unwritten_.empty(); });
    }
  }

  absl::Status Write(StoreKeys* pending) {
    for (; !pending->empty(); pending->erase(pending->begin())) {
      const auto& [key, value] = *pending->begin();
      const std::string file = absl::StrCat(path_, "/", key);
      RETURN_IF_ERROR(WriteFileAtomically(temporary_, value));
      const int error = link(temporary_.c_str(), file.c_str()) == 0 ? 0 : errno;
      unlink(temporary_.c_str());
      if (error != 0 && error != EEXIST) return FileError(error, "write", file);
      if (known_.erase(key) > 0) is_read_ = false;  // The first listing may have skipped it.
    }
    return absl::OkStatus();
  }

  // Opening the directory makes NFS ask its server. A timestamp may be as coarse as a second.
  absl::StatusOr<bool> MayHaveChanged() {
    const int directory = open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return FileError(errno, "read", path_);
    struct stat status {};
    fstat(directory, &status);
    close(directory);
    const std::pair<int64_t, int64_t> stamp(status.st_mtim.tv_sec, status.st_mtim.tv_nsec);
    if (stamp_ != stamp) {
      stamp_ = stamp;
      changed_ = SteadyClock::now();
    }
    return listed_ - changed_ < std::chrono::seconds(2) || !is_read_;
  }

  absl::Status Read() {
    ASSIGN_OR_RETURN(const bool may_have_changed, MayHaveChanged());
    if (!may_have_changed) return absl::OkStatus();
    is_read_ = false;
    listed_ = SteadyClock::now();
    StoreKeys names;
    std::error_code error;
    for (std::filesystem::directory_iterator file(path_, error), end; !error && file != end;
         file.increment(error)) {
      const std::string key = file->path().filename();
      if (key[0] != '.' && known_.count(key) == 0) names.emplace(key, "");
    }
    if (error) return FileError(error.value(), "read", path_);
    pause_ = std::clamp(4 * (SteadyClock::now() - listed_), kShortestPause, kLongestPause);
    const bool skips = listener_.log_prefix && !has_notified_;
    const std::string horizon = skips ? HighestHorizon(names, *listener_.log_prefix).key : "";
    if (!horizon.empty()) {
      ASSIGN_OR_RETURN(names[horizon], ReadFile(absl::StrCat(path_, "/", horizon)));
    }
    StoreKeys keys = skips ? RecentKeys(names, *listener_.log_prefix) : names;
    for (auto& [key, value] : keys) {
      ASSIGN_OR_RETURN(value, ReadFile(absl::StrCat(path_, "/", key)));
    }
    for (const auto& [key, value] : names) known_.insert(key);
    is_read_ = true;
    const bool is_first = !has_notified_;
    has_notified_ = true;
    if (is_first || !keys.empty()) listener_.on_keys(keys);
    return absl::OkStatus();
  }

  const std::string path_;
  const std::string temporary_;
  Listener listener_;

  std::set<std::string> known_;
  std::pair<int64_t, int64_t> stamp_;
  SteadyClock::time_point changed_;
  SteadyClock::time_point listed_;
  SteadyClock::duration pause_ = kShortestPause;
  bool is_read_ = false;
  bool has_notified_ = false;

  std::mutex mutex_;  // guards the next two
  StoreKeys unwritten_;
  bool stops_ = false;
  std::condition_variable wakeup_;
  std::thread thread_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<WriteOnceStore>> OpenDirectoryStore(const std::string& path) {
  std::error_code error;
  std::filesystem::create_directories(path, error);
  if (error) return FileError(error.value(), "make", path);
  if (access(path.c_str(), W_OK) != 0) return FileError(errno, "write to", path);
  ASSIGN_OR_RETURN(const std::string word, RandomWord());
  return std::make_unique<DirectoryStore>(path, word);
}

}  // namespace starling
