// Parameter groups give some tensors their own learning rate and weight decay, like the
// param_groups of a PyTorch optimizer. A tensor belongs to the first group that matches its name.
#ifndef OPTIM_PARAM_GROUPS_H_
#define OPTIM_PARAM_GROUPS_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "core/layout.h"

namespace starling {

struct ParamGroup {
  // Names of tensors ("fc1.weight") or of modules around them ("fc1"), with shell wildcards.
  std::vector<std::string> match = {};

  // The learning rate before the schedule, or its ratio to the optimizer's. At most one is set.
  std::optional<double> lr = {};
  std::optional<double> lr_factor = {};

  // If set, it holds for all tensors of the group, biases and norms too.
  std::optional<double> weight_decay = {};
};

// Returns whether any of `patterns`, which are as in ParamGroup::match, matches `name`.
bool MatchesAny(absl::Span<const std::string> patterns, const std::string& name);

// Returns INVALID_ARGUMENT, in the name of the config's `field`, if `pattern` matches no tensor.
absl::Status CheckPatternMatches(const std::string& field, const std::string& pattern,
                                 const Layout& whole_model);

// Returns how many of the model's tensors `patterns` match, and the names of some.
std::string DescribeMatches(absl::Span<const std::string> patterns, const Layout& whole_model);

// Returns the group of the tensor with this name, or null.
const ParamGroup* GroupOf(absl::Span<const ParamGroup> groups, const std::string& tensor);

// Returns the ratio of the group's learning rate to the optimizer's, `lr`; 1 for null.
double LrFactor(const ParamGroup* group, double lr);

// Returns INVALID_ARGUMENT for values that an optimizer with learning rate `lr` cannot take.
absl::Status CheckGroupValues(absl::Span<const ParamGroup> groups, double lr);

// Returns INVALID_ARGUMENT for a pattern that gives its group no tensor of the model.
absl::Status CheckGroupsMatch(absl::Span<const ParamGroup> groups, const Layout& whole_model);

// Returns a sentence for each group that says which tensors it has.
std::vector<std::string> DescribeGroups(absl::Span<const ParamGroup> groups,
                                        const Layout& whole_model);

}  // namespace starling

#endif  // OPTIM_PARAM_GROUPS_H_
