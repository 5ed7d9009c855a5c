// Finds the settings that are lost when an override replaces a whole block.
#ifndef CORE_CONFIG_DROPPED_SETTINGS_H_
#define CORE_CONFIG_DROPPED_SETTINGS_H_

#include <string>

#include "google/protobuf/message.h"

namespace starling {

// Returns a warning that names what `before` sets in the block at `path` and `after` does not, or
// "" if nothing is lost. Defaults do not count, nor do the options of a plug-in in whose place
// `after` names another.
std::string DroppedSettingsWarning(const google::protobuf::Message& before,
                                   const google::protobuf::Message& after, const std::string& path);

}  // namespace starling

#endif  // CORE_CONFIG_DROPPED_SETTINGS_H_
