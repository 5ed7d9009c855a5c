// The text of python/starling/fetch.py. The build generates the function.
#ifndef EXPERIMENTS_COMMANDS_FETCH_SCRIPT_H_
#define EXPERIMENTS_COMMANDS_FETCH_SCRIPT_H_

#include <utility>
#include <vector>

namespace starling {

// Returns the name and the text of the one file.
const std::vector<std::pair<const char*, const char*>>& FetchScript();

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_FETCH_SCRIPT_H_
