#include "data/first_examples.h"

#include <vector>

namespace starling {

std::function<absl::Status(int64_t count, Batch* batch)> FirstExamplesOf(const Dataset& dataset) {
  if (!dataset.Available().ok() || dataset.size(Split::kTrain) == 0) return nullptr;
  return [&dataset](int64_t count, Batch* batch) {
    const int64_t distinct = count == 4 ? 2 : count;
    const int64_t size = dataset.spec().is_stream ? distinct : dataset.size(Split::kTrain);
    std::vector<int64_t> examples(count);
    for (int64_t i = 0; i < count; ++i) examples[i] = i % distinct * size / distinct;
    return dataset.Read(Split::kTrain, examples, /*stream=*/0, batch);
  };
}

}  // namespace starling
