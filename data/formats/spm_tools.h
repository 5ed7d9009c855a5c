// The text of spm_tools.py. The build generates the function.
#ifndef DATA_FORMATS_SPM_TOOLS_H_
#define DATA_FORMATS_SPM_TOOLS_H_

#include <utility>
#include <vector>

namespace starling {

// Returns the name and the text of the one file.
const std::vector<std::pair<const char*, const char*>>& SpmToolsInPython();

}  // namespace starling

#endif  // DATA_FORMATS_SPM_TOOLS_H_
