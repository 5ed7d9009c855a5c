// The version of this release, for the program, the Python package and the wheel.
#ifndef CORE_VERSION_H_
#define CORE_VERSION_H_

namespace starling {

// tools/wheel/metadata.py reads this line. Raise it for every release, and enter it in CITATION.cff
// and in the table of formats in docs/stored_work.md.
inline constexpr char kStarlingVersion[] = "0.8.0";

}  // namespace starling

#endif  // CORE_VERSION_H_
