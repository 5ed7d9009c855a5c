// Finds names that people may have typed for the same thing.
#ifndef DATA_SIMILAR_NAMES_H_
#define DATA_SIMILAR_NAMES_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/types/span.h"

namespace starling {

// Returns pairs of places in `names`, which are distinct and occur `counts` times. The rarer name
// comes first. Two names are similar if
//
//   - they differ only in capitals, accents, blanks, punctuation or leading zeros, or
//   - one is at most a quarter as frequent and has one letter added, dropped, replaced or swapped.
//     Numbers and words of up to two letters, as in "site 2" and "ward B", must be equal. This
//     compares all pairs, so it is left out beyond 2,000 names.
std::vector<std::pair<size_t, size_t>> SimilarNames(absl::Span<const std::string> names,
                                                    absl::Span<const int64_t> counts);

}  // namespace starling

#endif  // DATA_SIMILAR_NAMES_H_
