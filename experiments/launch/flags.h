// Command lines of the form `starling VERB [words] --flag=value`. The flags of a verb are fields of
// a struct, which the verb binds to names:
//
//   struct MakeOptions {
//     int count = 3;
//     void AddTo(Flags* flags) { flags->Add("count", &count, "how many; default: 3"); }
//   };
#ifndef EXPERIMENTS_LAUNCH_FLAGS_H_
#define EXPERIMENTS_LAUNCH_FLAGS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace starling {

// Describes a verb to its users and says how many words it takes.
struct Verb {
  static constexpr size_t kAnyNumber = SIZE_MAX;

  std::string name;
  std::string usage;    // such as "train --config=FILE [flags]"
  std::string summary;  // one line
  // The advice for a user who gives a word too many, such as "the config is --config=FILE".
  std::string hint;
  size_t words = 0;  // the most that it takes, without its flags
};

struct Arguments {
  bool help = false;
  std::vector<std::string> words;  // all arguments that are no flags
  // The arguments, with a directory that was given as a word written as its flag.
  std::vector<std::string> spelled_out;
};

class Flags {
 public:
  // The field that gets a flag's value. An optional one tells whether the user has given the flag.
  // A vector gets a value each time that the flag is repeated.
  using Field =
      std::variant<std::string*, bool*, int32_t*, int64_t*, double*, std::optional<int32_t>*,
                   std::optional<double>*, std::vector<std::string>*>;

  // Binds the flag --`name` to a field, which holds the default and outlives this object.
  // `bare_value` is the value of a flag that is given without one. If it is empty, the user must
  // give a value, except for a bool.
  void Add(const std::string& name, Field field, const std::string& help,
           const std::string& bare_value = "");

  // Reads the arguments that follow the verb into the fields. A flag is written as `--name=value`
  // or `--name value`, and a boolean also as `--name` or `--noname`. One dash is as good as two,
  // and '-' within a name is as good as '_'. An INVALID_ARGUMENT error names the flag, the value
  // and what would be right.
  //
  // A verb that takes no words takes its directory as one: that of --run_dir, --sweep_dir or
  // --site, whichever it has first in this order.
  absl::StatusOr<Arguments> Parse(const Verb& verb, const std::vector<std::string>& args) const;

  // Returns the text for --help: the flags with their types, defaults and meanings. No line is
  // longer than 80 characters.
  std::string Help() const;

 private:
  struct Flag {
    std::string name;
    Field field;
    std::string help, bare_value;
  };

  const Flag* Find(absl::string_view name) const;
  const Flag* DirectoryFlag(const Verb& verb) const;
  absl::Status UnknownFlag(const Verb& verb, const std::string& name) const;

  std::vector<Flag> flags_;
};

}  // namespace starling

#endif  // EXPERIMENTS_LAUNCH_FLAGS_H_
