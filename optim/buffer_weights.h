// A second base class for an algorithm whose rounds also average the model's buffers.
#ifndef OPTIM_BUFFER_WEIGHTS_H_
#define OPTIM_BUFFER_WEIGHTS_H_

#include <vector>

namespace starling {

// An algorithm does not see the model, so it gives the weights and the trainer averages.
class BufferWeights {
 public:
  virtual ~BufferWeights() = default;

  // Returns, after Algorithm::Start, a weight for each rank, or nothing if it asks for no average.
  virtual std::vector<double> buffer_weights() const = 0;
};

}  // namespace starling

#endif  // OPTIM_BUFFER_WEIGHTS_H_
