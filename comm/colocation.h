// What workers share if all of them run in one process, as on the backends "threads" and "sim".
#ifndef COMM_COLOCATION_H_
#define COMM_COLOCATION_H_

#include <any>
#include <map>
#include <memory>
#include <mutex>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "comm/compute_pool.h"
#include "core/status.h"

namespace starling {

// It outlives the communicators of its run. Any worker may use it.
class Colocation {
 public:
  explicit Colocation(int cores) : pool_(cores) {}

  ComputePool* pool() { return &pool_; }

  // Returns the object with this key. The first worker that asks for it makes it.
  template <typename T>
  absl::StatusOr<T*> Shared(int key, absl::FunctionRef<absl::StatusOr<std::unique_ptr<T>>()> make) {
    const std::lock_guard<std::mutex> lock(mutex_);
    std::any& object = objects_[key];
    if (!object.has_value()) {
      ASSIGN_OR_RETURN(std::shared_ptr<T> made, make());
      object = std::move(made);
    }
    return std::any_cast<const std::shared_ptr<T>&>(object).get();
  }

 private:
  std::mutex mutex_;
  std::map<int, std::any> objects_;
  ComputePool pool_;  // ends first, because its tasks may use the objects
};

}  // namespace starling

#endif  // COMM_COLOCATION_H_
