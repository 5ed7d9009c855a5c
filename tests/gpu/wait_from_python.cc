// Lets Python code in a test wait for the calling thread's stream, through ctypes.
#include "core/device/device.h"

extern "C" bool StarlingWaitForStream() {
  return starling::LinkedDevice()->Wait(starling::CurrentQueue()).ok();
}
