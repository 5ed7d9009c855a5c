// Fragments of a model, which workers exchange in turn.
#ifndef OPTIM_ALGORITHMS_DILOCO_FRAGMENTS_H_
#define OPTIM_ALGORITHMS_DILOCO_FRAGMENTS_H_

#include <string>
#include <vector>

#include "core/layout.h"

namespace starling {

// One fragment: tensors that follow each other.
struct Fragment {
  std::vector<int> buckets;    // of Fragments::layout
  std::vector<Range> tensors;  // with their padding; those that count in a norm
};

struct Fragments {
  // The model's layout, whose buckets are cut further so that each belongs to one fragment. The
  // pieces of a split tensor are tensors of their own.
  Layout layout;
  std::vector<Fragment> parts;
};

// Cuts a layout into `count` fragments of about the same size. Which tensors one has does not
// depend on the layout's buckets. With `split_tensors` a fragment may end between two rows of a
// tensor, if that leaves `least_rows` on either side. Otherwise tensors stay whole, so a fragment
// may be empty if one is very large. A tensor that pipeline stages share is cut by itself, and so
// alike in all of them.
Fragments CutIntoFragments(const Layout& layout, int count, bool split_tensors,
                           int64_t least_rows = 1);

// Cuts the buckets into pieces of at most `most` elements, or with `whole_tensors` of one tensor if
// that is larger. Returns the size of the largest.
int64_t CutBucketsIntoPieces(int64_t most, bool whole_tensors, Fragments* fragments);

// Returns a warning if one of these fragments is empty or much larger than its share, or "".
std::string WarnOfUnevenFragments(const Layout& layout, int count, bool split_tensors);

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_FRAGMENTS_H_
