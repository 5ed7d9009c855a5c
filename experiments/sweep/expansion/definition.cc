#include "experiments/sweep/expansion/definition.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/launch/jobs.h"
#include "experiments/plan/assignments.h"
#include "experiments/plan/migration/earlier_defaults.h"
#include "experiments/plan/migration/format.h"
#include "experiments/plan/migration/removed_fields.h"
#include "experiments/plan/migration/upgrade.h"
#include "experiments/recipes/recipes.h"
#include "glog/logging.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/message.h"
#include "google/protobuf/repeated_field.h"
#include "google/protobuf/text_format.h"

namespace starling {
namespace {

namespace fs = std::filesystem;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;
using google::protobuf::TextFormat;

// Returns where the file `named` in a sweep is. Its path is relative to that of the sweep or, if
// there is no such file, to where the user stands. The name of a recipe stays as it is.
std::string PlaceOf(const std::string& named, const std::string& sweep_file) {
  const std::string beside = (fs::path(sweep_file).parent_path() / named).string();
  std::error_code error;
  return fs::exists(beside, error) ? beside : named;
}

// Loads an experiment that the sweep names, and returns its format. A recipe is read as the sweep's
// origin has it, or else added to that.
absl::StatusOr<int> LoadNamed(const RecipeUse& use, const std::string& sweep_file,
                              Experiment* config, TextLocations* locations,
                              SweepDefinition* definition) {
  const std::string place = PlaceOf(use.recipe, sweep_file);
  std::map<std::string, std::string>& recipes = definition->origin.recipes;
  std::error_code error;
  const auto kept = fs::exists(UserPath(place), error) ? recipes.end() : recipes.find(place);
  int format = kFormatVersion;
  RETURN_IF_ERROR(kept == recipes.end()
                      ? LoadExperiment(place, config, locations, &format)
                      : ParseInFormat(definition->origin.format, kept->second,
                                      "recorded recipe " + place, config, locations));
  if (kept == recipes.end() && !IsRecipe(place)) return format;
  recipes.emplace(place, PrintText(*config));
  definition->recipe_uses.push_back(use);
  return format;
}

absl::Status LoadBaseFile(const std::string& sweep_file, SweepDefinition* definition) {
  Sweep* sweep = &definition->sweep;
  if (sweep->has_base()) {
    return absl::InvalidArgumentError(
        absl::StrCat(sweep_file, ": base and base_file are both given; give one"));
  }
  ASSIGN_OR_RETURN(const int format,
                   LoadNamed({sweep->base_file()}, sweep_file, sweep->mutable_base(),
                             &definition->base_locations, definition));
  definition->origin.format = std::min(definition->origin.format, format);
  sweep->clear_base_file();
  return absl::OkStatus();
}

// Copies what the arms of experiments and those of sweeps have in common.
template <typename From, typename To>
void CopyArm(const From& from, To* to) {
  if (from.has_name()) to->set_name(from.name());
  to->mutable_set()->CopyFrom(from.set());
}

// Returns what stands behind "path=" to assign the value that `field` has in `message`.
std::string ValueText(const Message& message, const FieldDescriptor& field, int index = -1) {
  if (field.is_repeated() && index < 0) {
    std::vector<std::string> values(message.GetReflection()->FieldSize(message, &field));
    for (size_t i = 0; i < values.size(); ++i) {
      values[i] = ValueText(message, field, static_cast<int>(i));
    }
    return absl::StrCat("[", absl::StrJoin(values, ", "), "]");
  }
  TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  printer.SetExpandAny(true);
  std::string text;
  printer.PrintFieldValueToString(message, &field, index, &text);
  return field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE ? absl::StrCat("{ ", text, "}")
                                                              : text;
}

// Adds an assignment for each field that `file` has and `base` leaves open. `path` leads to both.
void TakeWhatIsOpen(const Message& file, const Message& base, const std::string& path,
                    std::vector<std::string>* set) {
  const Reflection& reflection = *file.GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(file, &fields);
  for (const FieldDescriptor* field : fields) {
    if (field->is_repeated() ? reflection.FieldSize(base, field) > 0
                             : reflection.HasField(base, field))
      continue;
    set->push_back(absl::StrCat(path, field->name(), "=", ValueText(file, *field)));
  }
}

// Turns the file of an arm into assignments of what it has and the base leaves open. The arm's own
// assignments follow, and may change what came from the file.
absl::Status TakeFromFile(const std::string& sweep_file, const Experiment& base, int index,
                          SweepDefinition* definition) {
  SweepArm* arm = definition->sweep.mutable_arm(index);
  Experiment file;
  ASSIGN_OR_RETURN(const int format, LoadNamed({arm->base_file(), index, arm->set_size()},
                                               sweep_file, &file, nullptr, definition));
  if (format < definition->origin.format) UpgradeConfig(format, &file);
  std::vector<std::string> set = AssignmentsFrom(std::move(file), base);
  set.insert(set.end(), arm->set().begin(), arm->set().end());
  *arm->mutable_set() = {set.begin(), set.end()};
  arm->clear_base_file();
  return absl::OkStatus();
}

// SetField, and SetExperimentField for the base.
absl::Status SetSweepField(Sweep* sweep, absl::string_view assignment,
                           std::vector<std::string>* upgrade_notes) {
  std::vector<std::string> notes;
  absl::string_view in_base = assignment;
  if (!absl::ConsumePrefix(&in_base, "base.")) return SetField(sweep, assignment, upgrade_notes);
  const absl::Status status =
      SetExperimentField(sweep->mutable_base(), in_base, &notes, upgrade_notes);
  // The message begins with the assignment.
  return status.ok() ? status
                     : absl::Status(status.code(), absl::StrCat("base.", status.message()));
}

std::vector<Problem> CheckSweepArms(const Sweep& sweep) {
  google::protobuf::RepeatedPtrField<Arm> arms;
  for (const SweepArm& arm : sweep.arm()) CopyArm(arm, arms.Add());
  return CheckArms(arms);
}

class Checker {
 public:
  explicit Checker(const Sweep& sweep) : sweep_(sweep), problems_(CheckSweepArms(sweep)) {}

  std::vector<Problem> Check() {
    for (int i = 0; i < sweep_.axis_size(); ++i) {
      CheckAxis(sweep_.axis(i), absl::StrCat("axis[", i, "]"), sweep_.combine() == Sweep::RANDOM,
                &paths_);
    }
    for (const std::string& path : sweep_.task_axis()) {
      if (paths_.count(path) > 0) continue;
      Add("task_axis", absl::StrCat("task_axis is \"", path, "\", but the paths of the axes are [",
                                    absl::StrJoin(paths_, ", "), "]"));
    }
    for (int i = 0; i < sweep_.tune_size(); ++i) {
      CheckAxis(sweep_.tune(i), absl::StrCat("tune[", i, "]"), /*may_draw=*/true, &paths_);
    }
    for (int i = 0; i < sweep_.arm_size(); ++i) CheckArmsTuning(i);
    CheckSearch();
    if (sweep_.combine() == Sweep::ZIP) CheckZip();
    CheckExclusions();
    return std::move(problems_);
  }

 private:
  void Add(const std::string& path, std::string message) {
    problems_.push_back({path, std::move(message)});
  }

  // `paths` are those that the axis must not repeat, and get its own.
  void CheckAxis(const Axis& axis, const std::string& at, bool may_draw,
                 std::set<std::string>* paths) {
    if (axis.path().empty()) {
      return Add(at, absl::StrCat(at, " has no path; e.g. path: \"optimizer.config.lr\""));
    }
    if (axis.path() == "seed") {
      return Add(at, absl::StrCat(at, ".path is \"seed\"; seeds: N runs each combination N times"));
    }
    if (axis.path() == "arm" || absl::StartsWith(axis.path(), "arm[")) {
      return Add(at, absl::StrCat(at, ".path is \"", axis.path(), "\"; arms stand in arm { }"));
    }
    if (!paths->insert(axis.path()).second) {
      Add(at, absl::StrCat(at, ".path is \"", axis.path(), "\", as that of an axis before it"));
    }
    CheckValues(axis, at, may_draw);
  }

  void CheckArmsTuning(int index) {
    std::set<std::string> paths;
    for (const Axis& axis : sweep_.axis()) paths.insert(axis.path());
    for (int i = 0; i < sweep_.arm(index).tune_size(); ++i) {
      CheckAxis(sweep_.arm(index).tune(i), absl::StrCat("arm[", index, "].tune[", i, "]"),
                /*may_draw=*/true, &paths);
    }
  }

  void CheckSearch() {
    if (sweep_.has_tune_trials() && !Tunes(sweep_)) {
      Add("tune_trials", "tune_trials is set, but neither the sweep nor an arm has a `tune`");
    }
    if (SearchTrials(sweep_) > 0) return;
    const auto refuse = [&](const std::string& field) {
      Add(field, absl::StrCat(field, " is set, but no `tune` has a range with min and max"));
    };
    if (sweep_.has_tune_extensions()) refuse("tune_extensions");
    if (sweep_.has_tune_extension_trials()) refuse("tune_extension_trials");
  }

  void CheckValues(const Axis& axis, const std::string& at, bool may_draw) {
    std::set<std::string> values;
    for (const std::string& value : axis.values()) {
      if (value.empty()) Add(at, absl::StrCat(at, " (", axis.path(), ") has an empty value"));
      if (!values.insert(value).second) {
        Add(at, absl::StrCat(at, " (", axis.path(), ") has the value ", value, " twice"));
      }
    }
    const bool draws = axis.has_min() || axis.has_max();
    if (!draws && axis.values().empty()) {
      Add(at, absl::StrCat(at, " (", axis.path(), ") has no values"));
    } else if (draws && (!may_draw || !axis.values().empty())) {
      Add(at,
          absl::StrCat(at, " (", axis.path(), ") has min and max, which stand for drawn values: ",
                       "in `tune` or with combine: RANDOM and without values"));
    } else if (draws && !(axis.has_min() && axis.has_max() && axis.min() < axis.max())) {
      Add(at, absl::StrCat(at, " (", axis.path(), ") needs min and max, min below max"));
    } else if (draws && axis.log() && axis.min() <= 0) {
      Add(at, absl::StrCat(at, " (", axis.path(), ") has min ", axis.min(),
                           "; with log it must be above 0"));
    }
  }

  void CheckZip() {
    for (int i = 1; i < sweep_.axis_size(); ++i) {
      if (sweep_.axis(i).values_size() == sweep_.axis(0).values_size()) continue;
      Add(absl::StrCat("axis[", i, "]"),
          absl::StrCat("axis[", i, "] has ", sweep_.axis(i).values_size(), " values and axis[0] ",
                       sweep_.axis(0).values_size(), "; combine: ZIP needs as many"));
    }
  }

  void CheckExclusions() {
    for (int i = 0; i < sweep_.exclude_size(); ++i) {
      const std::string at = absl::StrCat("exclude[", i, "]");
      if (sweep_.exclude(i).when().empty()) {
        Add(at, absl::StrCat(at, " has no `when`, so it would exclude everything"));
      }
      for (const std::string& when : sweep_.exclude(i).when()) {
        if (absl::StrContains(when, '=')) continue;
        Add(at, absl::StrCat(at, ".when is \"", when, "\"; it must be path=value"));
      }
    }
  }

  const Sweep& sweep_;
  std::set<std::string> paths_;
  std::vector<Problem> problems_;
};

}  // namespace

std::vector<std::string> TunedPaths(const Sweep& sweep) {
  std::vector<std::string> paths;
  const auto add = [&](const google::protobuf::RepeatedPtrField<Axis>& axes) {
    for (const Axis& axis : axes) {
      if (std::count(paths.begin(), paths.end(), axis.path()) == 0) paths.push_back(axis.path());
    }
  };
  add(sweep.tune());
  for (const SweepArm& arm : sweep.arm()) add(arm.tune());
  return paths;
}

google::protobuf::RepeatedPtrField<Axis> TunedFor(const SweepArm& arm, const Sweep& sweep) {
  google::protobuf::RepeatedPtrField<Axis> axes = sweep.tune();
  for (const Axis& own : arm.tune()) {
    const auto same = std::find_if(axes.begin(), axes.end(),
                                   [&](const Axis& axis) { return axis.path() == own.path(); });
    *(same == axes.end() ? axes.Add() : &*same) = own;
  }
  return axes;
}

// sweep.proto tells users these defaults.
int SearchTrials(const Sweep& sweep) {
  if (sweep.has_tune_trials()) return sweep.tune_trials();
  const auto has_range = [](const auto& owner) {
    return std::any_of(owner.tune().begin(), owner.tune().end(),
                       [](const Axis& axis) { return axis.has_min(); });
  };
  return has_range(sweep) || std::any_of(sweep.arm().begin(), sweep.arm().end(), has_range) ? 12
                                                                                            : 0;
}

int SearchExtensions(const Sweep& sweep) {
  if (SearchTrials(sweep) == 0) return 0;
  return sweep.has_tune_extensions() ? sweep.tune_extensions() : 3;
}

int ExtensionTrials(const Sweep& sweep) {
  return sweep.has_tune_extension_trials() ? sweep.tune_extension_trials() : 4;
}

int FirstTuningSeed(const Sweep& sweep) {
  // A search begins above the most `seeds` there can be, so that adding seeds repeats no trial.
  constexpr int kMostSeeds = 10000;
  return SearchTrials(sweep) > 0 ? kMostSeeds : sweep.seeds();
}

std::vector<std::string> AssignmentsFrom(Experiment file, const Experiment& base) {
  file.clear_name();
  file.clear_seed();
  file.clear_arm();
  file.clear_metric_sink();
  std::vector<std::string> set;
  TakeWhatIsOpen(file, base, "", &set);
  // How workers mix belongs to the method, so a base that says how exactly leaves the rest open.
  if (base.has_mixing()) TakeWhatIsOpen(file.mixing(), base.mixing(), "mixing.", &set);
  return set;
}

absl::StatusOr<SweepDefinition> ParseSweep(const std::string& text, const std::string& file,
                                           const std::vector<std::string>& set,
                                           const SweepOrigin* origin) {
  SweepDefinition definition;
  if (origin != nullptr) definition.origin = *origin;
  ASSIGN_OR_RETURN(definition.origin.format, FormatOfText(text, file));
  Sweep* sweep = &definition.sweep;
  TextLocations locations;
  const absl::Status parsed =
      ParseInFormat(definition.origin.format, text, file, sweep, &locations);
  if (!parsed.ok() && (HasTopField(text, "model") || HasTopField(text, "train"))) {
    return absl::InvalidArgumentError(absl::StrCat(
        file, " is one experiment: starling train --config=", file,
        "; a sweep is a file of its own, with base_file: \"", file, "\" and what varies"));
  }
  RETURN_IF_ERROR(parsed);
  definition.base_locations = locations.Below("base");
  if (origin != nullptr) definition.origin.format = origin->format;  // of its recorded recipes
  if (sweep->has_base_file()) RETURN_IF_ERROR(LoadBaseFile(file, &definition));
  if (origin != nullptr) definition.origin.format = origin->format;  // whatever the file's is
  for (const std::string& assignment : set) {
    RETURN_IF_ERROR(
        WithContext(SetSweepField(sweep, assignment, &definition.upgrade_notes), "--set"));
  }
  if (!sweep->has_base()) {
    return absl::InvalidArgumentError(absl::StrCat(
        file,
        ": there is no base; give base { ... } or base_file: \"FILE\", the experiment that "
        "all runs start from"));
  }
  // The base keeps its unset fields, because an arm may choose other plug-ins with other defaults.
  Experiment base;
  base.Swap(sweep->mutable_base());
  sweep->clear_base();
  if (!sweep->arm().empty() && !base.arm().empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(file, ": the base has arms, and so has the sweep; keep one of both"));
  }
  for (const Arm& arm : base.arm()) CopyArm(arm, sweep->add_arm());
  base.clear_arm();
  for (int i = 0; i < sweep->arm_size(); ++i) {
    if (!sweep->arm(i).has_base_file()) continue;
    const std::string context = absl::StrCat(file, ": arm \"", sweep->arm(i).name(), "\"");
    RETURN_IF_ERROR(WithContext(TakeFromFile(file, base, i, &definition), context));
  }
  if (!base.has_seed()) base.set_seed(1);
  if (!sweep->has_name() && !base.name().empty()) sweep->set_name(base.name());
  FillDefaultsOf(definition.origin.format, sweep);
  std::vector<Problem> problems = Resolve(sweep);
  // That has filled in an empty base, whose default plug-ins this program need not have.
  const auto is_of_base = [](const Problem& one) { return absl::StartsWith(one.path, "base."); };
  problems.erase(std::remove_if(problems.begin(), problems.end(), is_of_base), problems.end());
  if (problems.empty()) problems = Checker(*sweep).Check();
  RETURN_IF_ERROR(ProblemsStatus(problems, locations));
  if (!sweep->has_larger_is_better()) {
    sweep->set_larger_is_better(LargerIsBetter(sweep->metric(), base));
  }
  sweep->mutable_base()->Swap(&base);
  return definition;
}

}  // namespace starling
