// The streams of messages (message.h) between workers that hold different stages of a model.
#ifndef COMM_STAGE_STREAMS_H_
#define COMM_STAGE_STREAMS_H_

#include "comm/message.h"
#include "comm/streams.h"

namespace starling {

// Activations go from a stage to the next one, and their gradients come back. In an evaluation
// there are only activations. Workers that exchange parameters never have two stages of one
// replica, so these keys meet no others.
//
// Returns whether a message with this key goes from one stage to another.
inline bool IsBetweenStages(const MessageKey& key) {
  return key.stream == kActivationsStream || key.stream == kGradientsStream ||
         key.stream == kEvaluatedStream;
}

}  // namespace starling

#endif  // COMM_STAGE_STREAMS_H_
