// Compares the properties of two sites. Unlike a term of agreement, a property may be absent, so
// sites of different frameworks can train together.
#ifndef COMM_LIVE_PROPERTIES_H_
#define COMM_LIVE_PROPERTIES_H_

#include <string>
#include <vector>

#include "comm/live/notes.pb.h"

namespace starling {

// A property for which two sites report different values.
struct PropertyDifference {
  std::string text;
  bool is_required = false;  // by both sites
};

// Takes the reports of the two sites' first shards.
std::vector<PropertyDifference> CompareProperties(int site, const live::Report& report,
                                                  int reference, const live::Report& of_reference);

}  // namespace starling

#endif  // COMM_LIVE_PROPERTIES_H_
