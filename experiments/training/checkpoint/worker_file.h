// Reads a worker's state from its file in a checkpoint, tensor by tensor.
#ifndef EXPERIMENTS_TRAINING_CHECKPOINT_WORKER_FILE_H_
#define EXPERIMENTS_TRAINING_CHECKPOINT_WORKER_FILE_H_

#include <cstdint>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "core/files/safetensors.h"
#include "core/layout.h"
#include "core/state.h"
#include "core/state_tensors.h"

namespace starling {

// A TensorLoader for state on the host or on a GPU that keeps no more than one tensor of the file
// in memory.
class WorkerFileLoader final : public StateVisitor {
 public:
  // Neither is owned.
  WorkerFileLoader(const Layout* layout, const SafetensorsFile* file)
      : layout_(layout), file_(file), tensors_(file->tensors()), loader_(nullptr, &tensors_) {}

  absl::Status Visit(absl::string_view name, Buffer state) override;
  absl::Status VisitTensor(absl::string_view name, absl::Span<const int64_t> shape,
                           Buffer state) override;
  absl::Status VisitBytes(absl::string_view name, std::string* state) override {
    return loader_.VisitBytes(name, state);
  }

  // Before loading: if the file lacks this state, it stays as it is.
  void SkipIfAbsent(const std::string& name);

  // After loading: nobody needs this tensor, or those whose names begin with `prefix`.
  void Ignore(const std::string& name) { tensors_.erase(name); }
  void IgnoreAll(const std::string& prefix);

  absl::Status CheckAllUsed() const { return loader_.CheckAllUsed(); }

 private:
  const Layout* const layout_;
  const SafetensorsFile* const file_;
  TensorMap tensors_;
  TensorLoader loader_;
  std::set<std::string> skipped_;
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_CHECKPOINT_WORKER_FILE_H_
