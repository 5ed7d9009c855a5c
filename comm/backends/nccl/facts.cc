// Apart from nccl.cc, so that programs without CUDA can check configs for this backend.
#include "comm/backend_facts.h"

namespace starling {
namespace {

[[maybe_unused]] const bool declared = [] {
  BackendFacts facts;
  facts.on_gpu = true;
  facts.ordered = true;  // see lanes.h
  facts.needs_launcher = true;
  facts.writes_at_rank_0 = true;
  return DeclareBackend("nccl", facts);
}();

}  // namespace
}  // namespace starling
