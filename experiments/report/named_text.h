// A file of a report, before it is written.
#ifndef EXPERIMENTS_REPORT_NAMED_TEXT_H_
#define EXPERIMENTS_REPORT_NAMED_TEXT_H_

#include <string>

namespace starling {

// The name and the contents of a file.
struct NamedText {
  std::string name, text;
};

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_NAMED_TEXT_H_
