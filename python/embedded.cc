#include "python/embedded.h"

#include "core/python/interpreter.h"

// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): Python's name for it
extern "C" PyObject* PyInit__engine();

namespace starling {
namespace {

// The program itself is starling._engine. Loading that library too would register everything twice.
[[maybe_unused]] const bool offered =
    OfferPackage("starling", PackageInPython(), "starling._engine", PyInit__engine);

}  // namespace
}  // namespace starling
