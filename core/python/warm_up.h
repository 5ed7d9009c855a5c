// Lets code that does not link Python start its interpreter ahead of need.
#ifndef CORE_PYTHON_WARM_UP_H_
#define CORE_PYTHON_WARM_UP_H_

namespace starling {

// Imports torch and the Python halves of plug-ins, but none of the user's files, if this program
// has Python. An error is left to whoever needs the interpreter.
void WarmUpPython();

// Libraries call this when they are loaded.
bool OfferWarmUp(void (*warm_up)());

}  // namespace starling

#endif  // CORE_PYTHON_WARM_UP_H_
