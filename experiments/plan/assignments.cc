#include "experiments/plan/assignments.h"

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "core/config/text.h"
#include "core/python/part_arguments.h"
#include "core/status.h"

namespace starling {

absl::Status SetExperimentField(Experiment* config, absl::string_view assignment,
                                std::vector<std::string>* notes,
                                std::vector<std::string>* surprises) {
  std::vector<std::string> dropped;
  RETURN_IF_ERROR(SetField(config, AsAssignmentOfField(*config, assignment), &dropped));
  notes->insert(notes->end(), dropped.begin(), dropped.end());
  const absl::string_view path =
      absl::StripAsciiWhitespace(assignment.substr(0, assignment.find('=')));
  // What another plug-in's name drops is no surprise.
  if (surprises != nullptr && !absl::EndsWith(path, ".name")) {
    surprises->insert(surprises->end(), dropped.begin(), dropped.end());
  }
  return absl::OkStatus();
}

}  // namespace starling
