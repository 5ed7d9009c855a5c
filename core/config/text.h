// Reads configs as people write them: protobuf's text format, with two comforts.
//
//  * The config of a plug-in needs no type in brackets, because the plug-in's name determines it:
//      algorithm { name: "gossip" config { order: AWC } }
//    means config { [type.googleapis.com/starling.GossipConfig] { order: AWC } }. Both forms are
//    accepted everywhere. Resolved configs are printed in the long form.
//  * A mistake is answered with file:line:column, what was found and what would be right. All
//    mistakes are reported at once, but a mistake in the syntax is reported alone, because others
//    may only follow from it.
#ifndef CORE_CONFIG_TEXT_H_
#define CORE_CONFIG_TEXT_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "core/config/problem.h"
#include "google/protobuf/message.h"

namespace starling {

struct TextValue;  // text_tree.h

// Parses `text` into `message`, which is cleared first. `file` is the name for error messages.
// INVALID_ARGUMENT has one line per mistake, "file:line:col: ...". Lines and columns count from 1,
// and columns count characters. `locations`, unless null, gets the place of every value, for
// problems that only Resolve or the caller can find.
absl::Status ParseText(absl::string_view text, absl::string_view file,
                       google::protobuf::Message* message, TextLocations* locations = nullptr);

// The same, but `edit` may first change the tree of the text.
absl::Status ParseEditedText(absl::string_view text, absl::string_view file,
                             const std::function<void(TextValue* root)>& edit,
                             google::protobuf::Message* message, TextLocations* locations);

// Reads and parses a file. NOT_FOUND or PERMISSION_DENIED name the path and the reason.
absl::Status LoadText(const std::string& path, google::protobuf::Message* message,
                      TextLocations* locations = nullptr);

// Returns whether `text` has a field `name` at its top, whatever message it is meant for. A text
// with a mistake in its syntax has none.
bool HasTopField(absl::string_view text, absl::string_view name);

// Returns `message` as text that ParseText can read again, in the long form and with fields in the
// order of their numbers.
std::string PrintText(const google::protobuf::Message& message);

// Applies one assignment "path=value", e.g. "train.epochs=3", "optimizer.config.lr=1e-3",
// "optimizer.name=adam", "optimizer={name: \"adam\" config {lr: 1e-3}}", "partition.config={alpha:
// 0.5}", "milestones=[10, 20]", "arm[1].name=b" (entries of lists count from 0). The new value
// replaces the old one. Strings may be unquoted. Paths may lead into the config of a plug-in.
//
// Assigning another plug-in's name keeps those fields of the config that the new plug-in also has,
// with the same name and type. The others are dropped, and `notes` gets a line for each of them.
//
// INVALID_ARGUMENT names the assignment, the wrong part of the path or the wrong value, and what
// would be right. `message` is then unchanged.
absl::Status SetField(google::protobuf::Message* message, absl::string_view assignment,
                      std::vector<std::string>* notes);

}  // namespace starling

#endif  // CORE_CONFIG_TEXT_H_
