#include "data/first_examples.h"

#include <vector>

namespace starling {

std::function<absl::Status(int64_t count, Batch* batch)> FirstExamplesOf(const Dataset& dataset) {
  if (!dataset.Available().ok() || dataset.size(Split::kTrain) == 0) return nullptr;
  return [&dataset](int64_t count, Batch* batch) {
    // Data are often sorted by class, so the second one is from the middle.
    const int64_t second = dataset.spec().is_stream ? 1 : dataset.size(Split::kTrain) / 2;
    std::vector<int64_t> examples(count);
    for (int64_t i = 1; i < count; i += 2) examples[i] = second;
    return dataset.Read(Split::kTrain, examples, /*stream=*/0, batch);
  };
}

}  // namespace starling
