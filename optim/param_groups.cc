#include "optim/param_groups.h"

#include <fnmatch.h>

#include <algorithm>
#include <cmath>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace starling {
namespace {

bool Matches(const std::string& pattern, const std::string& tensor) {
  return pattern == tensor || fnmatch(pattern.c_str(), tensor.c_str(), /*flags=*/0) == 0 ||
         fnmatch((pattern + ".*").c_str(), tensor.c_str(), /*flags=*/0) == 0;
}

// Returns the names of the tensors that `pick` accepts, roughly from input to output.
template <typename Pick>
std::vector<std::string> NamesOf(const Layout& layout, const Pick& pick) {
  std::vector<std::string> names;
  for (auto tensor = layout.tensors.rbegin(); tensor != layout.tensors.rend(); ++tensor) {
    if (pick(*tensor)) names.push_back(tensor->name);
  }
  return names;
}

// Joins the names, leaving out the middle if there are more than `most`.
std::string Some(std::vector<std::string> names, int most) {
  if (static_cast<int>(names.size()) > most) {
    names.insert(names.erase(names.begin() + most / 2, names.end() - most / 2), "...");
  }
  return absl::StrJoin(names, ", ");
}

template <typename... Words>
absl::Status Invalid(size_t group, const Words&... words) {
  return absl::InvalidArgumentError(absl::StrCat("param_group[", group, "]", words...));
}

std::string Share(const std::vector<std::string>& names, const Layout& layout) {
  return absl::StrCat(names.size(), " of ", layout.tensors.size(), " tensors: ", Some(names, 4));
}

}  // namespace

bool MatchesAny(absl::Span<const std::string> patterns, const std::string& name) {
  return std::any_of(patterns.begin(), patterns.end(),
                     [&](const std::string& pattern) { return Matches(pattern, name); });
}

absl::Status CheckPatternMatches(const std::string& field, const std::string& pattern,
                                 const Layout& layout) {
  const auto matches = [&](const TensorInfo& tensor) { return Matches(pattern, tensor.name); };
  if (std::any_of(layout.tensors.begin(), layout.tensors.end(), matches)) return absl::OkStatus();
  const std::vector<std::string> similar = NamesOf(
      layout, [&](const TensorInfo& tensor) { return absl::StrContains(tensor.name, pattern); });
  const std::string advice =
      similar.empty() || pattern.empty()
          ? absl::StrCat("the model has ",
                         Some(NamesOf(layout, [](const TensorInfo&) { return true; }), 8))
          : absl::StrCat("\"*", pattern, "*\" would match ", Some(similar, 4));
  return absl::InvalidArgumentError(
      absl::StrCat(field, " is \"", pattern, "\", which matches no trained parameter; ", advice));
}

std::string DescribeMatches(absl::Span<const std::string> patterns, const Layout& whole_model) {
  const auto matches = [&](const TensorInfo& tensor) { return MatchesAny(patterns, tensor.name); };
  return Share(NamesOf(whole_model, matches), whole_model);
}

const ParamGroup* GroupOf(absl::Span<const ParamGroup> groups, const std::string& tensor) {
  for (const ParamGroup& group : groups) {
    if (MatchesAny(group.match, tensor)) return &group;
  }
  return nullptr;
}

double LrFactor(const ParamGroup* group, double lr) {
  if (group == nullptr) return 1;
  if (group->lr) return *group->lr == lr ? 1 : *group->lr / lr;
  return group->lr_factor.value_or(1);
}

absl::Status CheckGroupValues(absl::Span<const ParamGroup> groups, double lr) {
  for (size_t i = 0; i < groups.size(); ++i) {
    const ParamGroup& group = groups[i];
    if (group.match.empty()) return Invalid(i, " has no match; name its parameters");
    if (group.lr && group.lr_factor) return Invalid(i, " has lr and lr_factor; give one of them");
    for (const std::optional<double>& value : {group.lr, group.lr_factor, group.weight_decay}) {
      if (!value || (std::isfinite(*value) && *value >= 0)) continue;
      return Invalid(i, " has the value ", *value, "; each must be finite and at least 0");
    }
    // Algorithms hand over the scheduled rate alone, and 0 does not reveal the schedule's factor.
    if (!std::isfinite(LrFactor(&group, lr))) {
      return Invalid(i, ".lr is ", *group.lr, ", and the optimizer's is ", lr,
                     "; make that positive, and give a last group with match \"*\" an lr of 0");
    }
  }
  return absl::OkStatus();
}

absl::Status CheckGroupsMatch(absl::Span<const ParamGroup> groups, const Layout& whole_model) {
  for (size_t i = 0; i < groups.size(); ++i) {
    for (const std::string& pattern : groups[i].match) {
      const std::vector<std::string> names = NamesOf(
          whole_model, [&](const TensorInfo& tensor) { return Matches(pattern, tensor.name); });
      if (names.empty())
        return CheckPatternMatches(absl::StrCat("param_group[", i, "].match"), pattern,
                                   whole_model);
      const auto is_taken = [&](const std::string& name) {
        return GroupOf(groups.first(i), name) != nullptr;
      };
      if (!std::all_of(names.begin(), names.end(), is_taken)) continue;
      return Invalid(i, ".match is \"", pattern,
                     "\", but earlier groups have all that it matches (", Some(names, 4),
                     "); the first match wins, so put the narrower group first");
    }
  }
  return absl::OkStatus();
}

std::vector<std::string> DescribeGroups(absl::Span<const ParamGroup> groups,
                                        const Layout& whole_model) {
  std::vector<std::string> sentences;
  for (size_t i = 0; i < groups.size(); ++i) {
    const std::vector<std::string> names = NamesOf(whole_model, [&](const TensorInfo& tensor) {
      return GroupOf(groups, tensor.name) == &groups[i];
    });
    sentences.push_back(absl::StrCat("param_group[", i, "] has ", Share(names, whole_model)));
  }
  return sentences;
}

}  // namespace starling
