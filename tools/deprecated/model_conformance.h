// The deprecated header models/model_conformance.h. Its users predate padded targets (kNoTarget),
// so the suite gives their models none.
#ifndef TOOLS_DEPRECATED_MODEL_CONFORMANCE_H_
#define TOOLS_DEPRECATED_MODEL_CONFORMANCE_H_

#include "models/testing/model_conformance.h"

namespace starling {

inline const bool kEveryPlaceHasATarget = (ModelConformance::every_place_has_a_target = true);

}  // namespace starling

#endif  // TOOLS_DEPRECATED_MODEL_CONFORMANCE_H_
