#include "experiments/sweep/notes.h"

#include <cmath>
#include <fstream>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "experiments/output/combination_label.h"

namespace starling {
namespace {

// Returns the note in a line of a log, or "". Python puts a warning's file and class before it.
std::string NoteInLine(absl::string_view line) {
  if (absl::StartsWith(line, "note: ")) return std::string(line);
  for (const absl::string_view marker : {"Warning: ", "warning: "}) {
    const size_t at = line.find(marker);
    if (at == absl::string_view::npos || absl::StartsWith(line, " ")) continue;
    return absl::StrCat("warning: ",
                        absl::StripPrefix(line.substr(at + marker.size()), "starling: "));
  }
  return "";
}

// The runs that have one note.
struct NotedRuns {
  std::set<std::string> ids;
  std::vector<std::string> common_values;  // empty where they differ

  void Add(const std::string& id, const std::vector<std::string>& values) {
    if (ids.empty()) common_values = values;
    ids.insert(id);
    for (size_t column = 0; column < values.size(); ++column) {
      if (common_values[column] != values[column]) common_values[column].clear();
    }
  }
};

// The result of each trial of a group, by its values.
using TrialScores = std::map<std::vector<std::string>, double>;

// Returns whether some trials differ in `column`, and all tie that differ in nothing else.
bool HasNoEffect(const TrialScores& scores, size_t column) {
  TrialScores by_other_values;
  std::set<std::string> tried;
  bool do_all_tie = true;
  for (const auto& [values, score] : scores) {
    tried.insert(values[column]);
    do_all_tie = do_all_tie && score == scores.begin()->second;
    std::vector<std::string> others = values;
    others[column].clear();
    if (by_other_values.emplace(others, score).first->second != score) return false;
  }
  // A search seldom draws two trials that differ in one field alone.
  return tried.size() > 1 && (do_all_tie || 2 * by_other_values.size() <= scores.size());
}

}  // namespace

std::string NotesOfRuns(const SweepDirectory& directory,
                        const std::vector<const Expansion*>& stages) {
  std::map<std::string, NotedRuns> notes;
  for (const Expansion* stage : stages) {
    for (const SweepRun& run : stage->runs) {
      std::ifstream log(directory.LogPath(run.id));
      for (std::string line; std::getline(log, line);) {
        const std::string note = NoteInLine(line);
        if (!note.empty()) notes[note].Add(run.id, stage->combinations[run.combination].values);
      }
    }
  }
  std::string text;
  for (const auto& [note, runs] : notes) {
    const std::string label = CombinationLabel(stages[0]->columns, runs.common_values);
    absl::StrAppend(&text, note, " (in ", runs.ids.size(), runs.ids.size() == 1 ? " run" : " runs",
                    label.empty() ? "" : " of ", label, ")\n");
  }
  return text;
}

std::string WarningsOfTies(const SweepDefinition& definition, const Expansion& tuning,
                           const std::vector<RunResultRow>& rows) {
  const std::string& metric = definition.sweep.tune_metric();
  const size_t fixed = tuning.columns.size() - TunedPaths(definition.sweep).size();
  std::map<std::vector<std::string>, TrialScores> groups;
  for (size_t i = 0; i < rows.size(); ++i) {
    if (rows[i].state != RunState::kDone && rows[i].state != RunState::kDiverged) continue;
    const std::vector<std::string>& values = tuning.combinations[tuning.runs[i].combination].values;
    std::vector<std::string> group = values;
    group.resize(fixed);
    group.resize(values.size());
    const auto score = rows[i].numbers.find(metric);
    const bool has_score = rows[i].state == RunState::kDone && score != rows[i].numbers.end();
    groups[group].emplace(values, has_score ? score->second : HUGE_VAL);  // of the first seed
  }
  std::string text;
  for (const auto& [group, scores] : groups) {
    std::vector<std::string> paths;
    for (size_t column = fixed; column < tuning.columns.size(); ++column) {
      if (HasNoEffect(scores, column)) paths.push_back(tuning.columns[column]);
    }
    if (paths.empty()) continue;
    const std::string label = CombinationLabel(tuning.columns, group);
    absl::StrAppend(&text, "warning: ", absl::StrJoin(paths, " and "), " had no effect on ", metric,
                    " in the ", scores.size(), " trials", label.empty() ? "" : " of ", label,
                    ", so the chosen value is not tuned\n");
  }
  return text;
}

}  // namespace starling
