// Reads config text without its schema. Labels need that: a report may come from a program that
// does not link the plug-ins which the text names.
#ifndef EXPERIMENTS_OUTPUT_LOOSE_TEXT_H_
#define EXPERIMENTS_OUTPUT_LOOSE_TEXT_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace starling {

// A value of protobuf's text format.
struct LooseValue {
  enum class Kind { kScalar, kBlock, kList };
  Kind kind = Kind::kScalar;
  std::string field;                // its name in the enclosing block, if there is one
  std::string text;                 // of a scalar, without quotes and escapes
  std::vector<LooseValue> entries;  // the fields of a block, or the entries of a list

  // Returns the values of the field `name` of a block, with a list as its entries.
  std::vector<const LooseValue*> All(absl::string_view name) const;
};

// Reads one scalar, { block } or [list]. A type URL in brackets is skipped, so that its fields
// belong to the enclosing block. Returns nothing if `text` is anything else.
std::optional<LooseValue> ParseLooseValue(absl::string_view text);

}  // namespace starling

#endif  // EXPERIMENTS_OUTPUT_LOOSE_TEXT_H_
