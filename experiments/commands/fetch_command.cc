// `starling fetch` downloads public datasets. It hands over to python/starling/fetch.py, whose text
// is part of the program, so that the program itself has no code that reaches the internet.
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/installed.h"
#include "experiments/commands/commands.h"
#include "experiments/commands/fetch_script.h"

namespace starling {
namespace {

absl::StatusOr<int> Fetch(const std::vector<std::string>& args, const Call&) {
  // -I keeps modules of the working directory out.
  std::vector<std::string> words = {ScriptPython(), "-I", "-c", FetchScript()[0].second};
  words.insert(words.end(), args.begin(), args.end());
  std::vector<char*> argv;
  argv.reserve(words.size() + 1);
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  execvp(argv[0], argv.data());
  return absl::UnavailableError(absl::StrCat("fetch needs Python 3, but ", words[0],
                                             " cannot be started: ", std::strerror(errno)));
}

// The script reads the flags and prints the help.
const bool registered =
    LinkedCommands()
        .emplace("fetch", Command{{"fetch", "", "download a public dataset", ""}, Fetch})
        .second;

}  // namespace
}  // namespace starling
