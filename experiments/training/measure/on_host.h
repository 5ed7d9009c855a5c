// Reads and writes state on the host without holding a copy of all that lies on a GPU.
#ifndef EXPERIMENTS_TRAINING_MEASURE_ON_HOST_H_
#define EXPERIMENTS_TRAINING_MEASURE_ON_HOST_H_

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/state.h"

namespace starling {

// Calls `read` with consecutive pieces of `values`. All but the last have 2^20 elements.
absl::Status ReadOnHost(Buffer values, absl::FunctionRef<void(Buffer piece)> read);

// Returns a digest of the bits of `values`.
absl::StatusOr<uint64_t> DigestOnHost(Buffer values);

// Like HostState, but each copy lives only as long as its visit.
class BrieflyOnHost final : public StateVisitor {
 public:
  enum class Access { kRead, kWrite };

  // `visitor` is not owned. With kWrite, what it changes goes back to the GPU.
  BrieflyOnHost(StateVisitor* visitor, Access access) : visitor_(visitor), access_(access) {}

  absl::Status Visit(absl::string_view name, Buffer state) override;
  absl::Status VisitTensor(absl::string_view name, absl::Span<const int64_t> shape,
                           Buffer state) override;
  absl::Status VisitBytes(absl::string_view name, std::string* state) override {
    return visitor_->VisitBytes(name, state);
  }

 private:
  StateVisitor* const visitor_;
  const Access access_;
};

// Calls a function with all state that is an array of numbers, wherever it lies.
class EachArray final : public StateVisitor {
 public:
  using Function = std::function<absl::Status(absl::string_view name, Buffer state)>;
  explicit EachArray(Function function) : function_(std::move(function)) {}

  absl::Status Visit(absl::string_view name, Buffer state) override {
    return function_(name, state);
  }
  absl::Status VisitBytes(absl::string_view, std::string*) override { return absl::OkStatus(); }

 private:
  const Function function_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_MEASURE_ON_HOST_H_
