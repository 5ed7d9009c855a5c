// A second base class for an algorithm whose workers all hold the same model after each mixing, as
// the clients of a server do.
#ifndef OPTIM_SERVER_STATE_H_
#define OPTIM_SERVER_STATE_H_

#include <string>
#include <utility>
#include <vector>

#include "core/buffer.h"

namespace starling {

// Under client sampling, a worker may then skip the rounds for which it is not sampled, and copy
// this state from one that was.
class ServerState {
 public:
  using Arrays = std::vector<std::pair<std::string, Buffer>>;

  virtual ~ServerState() = default;

  // Returns, after Algorithm::Start, x and the other arrays that are equal on all workers after
  // each mixing. A round changes nothing else in a worker that is not sampled, and changes its x
  // only in the mixing. Returns nothing if the algorithm's settings rule that out.
  virtual Arrays server_state() = 0;
};

}  // namespace starling

#endif  // OPTIM_SERVER_STATE_H_
