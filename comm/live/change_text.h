// Formats membership changes for the sites' messages and for `starling status`.
#ifndef COMM_LIVE_CHANGE_TEXT_H_
#define COMM_LIVE_CHANGE_TEXT_H_

#include <string>

#include "absl/types/span.h"
#include "comm/live/notes.pb.h"

namespace starling {

std::string SitesText(absl::Span<const int> sites);  // "site 1", or "sites 1, 2"
std::string ChangeText(const live::Entry& entry);

// Tells a site that it has come after the end of `run`, and what it can do.
std::string MissedEndText(const live::Run& run);

}  // namespace starling

#endif  // COMM_LIVE_CHANGE_TEXT_H_
