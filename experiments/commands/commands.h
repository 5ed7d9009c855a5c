// Lets files add verbs to the command line. Each verb has a file of its own, which registers it at
// its end:
//
//   struct ReportOptions {
//     std::string run;
//     void AddTo(Flags* flags) { flags->Add("run", &run, "the directory of a run"); }
//   };
//   absl::StatusOr<int> Report(const ReportOptions& options, const Call& call) { ... }
//
//   const bool registered = RegisterVerb(
//       {"report", "report --run=DIR", "show a run in a browser", "say --run=DIR"}, Report);
//
// A program has the verbs whose files are linked into it. The argument `verbs` of
// starling_experiment (experiments/experiment.bzl) chooses them.
#ifndef EXPERIMENTS_COMMANDS_COMMANDS_H_
#define EXPERIMENTS_COMMANDS_COMMANDS_H_

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/status.h"
#include "experiments/launch/built_in_config.h"
#include "experiments/launch/flags.h"

namespace starling {

// What a verb is told about its call besides its flags.
struct Call {
  std::vector<std::string> words;         // the arguments that are no flags
  std::vector<std::string> command_line;  // all words that the user typed, the program first
  BuiltInConfig built_in;
  char** argv;  // those of main, with which the program can execute itself again
  // Runs this program with other arguments, in a process that was forked for it. May be empty.
  std::function<int(char** argv)> main = nullptr;
};

struct Command {
  Verb verb;
  // Reads the flags in `args` and runs the verb.
  std::function<absl::StatusOr<int>(const std::vector<std::string>& args, Call call)> run;
};

// Returns the verbs that are linked into this program, by name.
std::map<std::string, Command>& LinkedCommands();

// Prints how to use a verb, and returns the exit code.
int PrintHelp(const Verb& verb, const Flags& flags);

// Makes `run` a verb of this program. Options is a struct whose AddTo(Flags*) binds flags to its
// fields; `run` gets them filled in, and returns the exit code or an error to tell the user.
template <typename Options>
bool RegisterVerb(const Verb& verb, absl::StatusOr<int> (*run)(const Options&, const Call&)) {
  const auto parse_and_run = [verb, run](const std::vector<std::string>& args,
                                         Call call) -> absl::StatusOr<int> {
    Options options;
    Flags flags;
    options.AddTo(&flags);
    ASSIGN_OR_RETURN(Arguments arguments, flags.Parse(verb, args));
    if (arguments.help) return PrintHelp(verb, flags);
    call.words = std::move(arguments.words);
    // Launchers append flags to this, which must be able to override a directory.
    std::copy_n(arguments.spelled_out.rbegin(), std::min(args.size(), call.command_line.size()),
                call.command_line.rbegin());
    return run(options, call);
  };
  return LinkedCommands().emplace(verb.name, Command{verb, parse_and_run}).second;
}

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_COMMANDS_H_
