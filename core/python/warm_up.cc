#include "core/python/warm_up.h"

#include <vector>

namespace starling {
namespace {

std::vector<void (*)()>& WarmUps() {
  static auto* const warm_ups = new std::vector<void (*)()>;
  return *warm_ups;
}

}  // namespace

void WarmUpPython() {
  for (const auto warm_up : WarmUps()) warm_up();
}

bool OfferWarmUp(void (*warm_up)()) {
  WarmUps().push_back(warm_up);
  return true;
}

}  // namespace starling
