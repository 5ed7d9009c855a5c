// The number by which sites tell whether their versions of Starling can train together.
#ifndef COMM_LIVE_PROTOCOL_H_
#define COMM_LIVE_PROTOCOL_H_

#include <string>

#include "comm/live/notes.pb.h"

namespace starling {

// Raise it with any change to what sites send one another, or to a rule that all must follow alike.
inline constexpr int kSiteProtocol = 3;

// Returns Starling's version, which every site reports.
live::Property VersionProperty();

// Returns the refusal for two sites with different protocols, and else "". Takes the reports of
// their first shards.
std::string ProtocolMismatch(int site, const live::Report& report, int reference,
                             const live::Report& of_reference);

}  // namespace starling

#endif  // COMM_LIVE_PROTOCOL_H_
