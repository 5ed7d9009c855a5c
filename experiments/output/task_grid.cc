#include "experiments/output/task_grid.h"

#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "experiments/output/combination_label.h"
#include "experiments/output/loose_text.h"
#include "experiments/output/task_fields.h"

namespace starling {
namespace {

enum class ColumnRole { kMethod, kTask, kTuned };

LooseValue ParseLooseSweep(absl::string_view definition) {
  return ParseLooseValue(absl::StrCat("{", definition, "\n}")).value_or(LooseValue());
}

std::vector<ColumnRole> RolesOfColumns(const std::vector<std::string>& columns,
                                       absl::string_view definition) {
  const LooseValue sweep = ParseLooseSweep(definition);
  std::set<std::string> tuned;
  const auto add_tuned = [&](const LooseValue& owner) {
    for (const LooseValue* axis : owner.All("tune")) {
      for (const LooseValue* path : axis->All("path")) tuned.insert(path->text);
    }
  };
  add_tuned(sweep);
  bool arms_set_task = false, arms_set_method = false;
  for (const LooseValue* arm : sweep.All("arm")) {
    add_tuned(*arm);
    for (const LooseValue* set : arm->All("set")) {
      (BelongsToTask(set->text) ? arms_set_task : arms_set_method) = true;
    }
  }
  const std::set<std::string> declared = DeclaredTaskAxes(definition);
  std::vector<ColumnRole> roles;
  for (const std::string& column : columns) {
    const bool is_task = column == "arm" ? arms_set_task && !arms_set_method
                                         : BelongsToTask(column) || declared.count(column) > 0;
    roles.push_back(tuned.count(column) > 0 ? ColumnRole::kTuned
                    : is_task               ? ColumnRole::kTask
                                            : ColumnRole::kMethod);
  }
  return roles;
}

TaskGrid ArrangeByRoles(const std::vector<std::string>& columns,
                        const std::vector<std::vector<std::string>>& rows,
                        const std::vector<ColumnRole>& roles) {
  TaskGrid grid;
  std::map<std::vector<std::string>, size_t> methods, tasks;
  for (const std::vector<std::string>& row : rows) {
    const auto only = [&](ColumnRole role) {
      std::vector<std::string> values(row.size());
      for (size_t c = 0; c < row.size(); ++c) {
        if (roles[c] == role) values[c] = row[c];
      }
      return values;
    };
    const auto [method, is_new_method] = methods.emplace(only(ColumnRole::kMethod), methods.size());
    if (is_new_method) grid.methods.push_back(LabelOfShortRow(columns, method->first));
    const auto [task, is_new_task] = tasks.emplace(only(ColumnRole::kTask), tasks.size());
    if (is_new_task) {
      grid.tasks.push_back(LabelOfShortRow(columns, task->first));
      std::vector<std::string>& parts = grid.task_parts.emplace_back();
      for (size_t c = 0; c < row.size(); ++c) {
        if (roles[c] != ColumnRole::kTask) continue;
        std::vector<std::string> alone(row.size());
        alone[c] = row[c];
        parts.push_back(row[c].empty() ? "base" : LabelOfShortRow(columns, alone));
      }
    }
    grid.cells.push_back({row, LabelOfShortRow(columns, row), method->second, task->second});
  }
  return grid;
}

}  // namespace

std::set<std::string> DeclaredTaskAxes(absl::string_view definition) {
  const LooseValue sweep = ParseLooseSweep(definition);
  std::set<std::string> paths;
  for (const LooseValue* path : sweep.All("task_axis")) paths.insert(path->text);
  return paths;
}

TaskGrid ArrangeByTask(const std::vector<std::string>& columns,
                       const std::vector<std::vector<std::string>>& rows,
                       absl::string_view definition) {
  const std::vector<std::vector<std::string>> shorts = ShortRows(columns, rows);
  std::vector<ColumnRole> roles = RolesOfColumns(columns, definition);
  TaskGrid grid = ArrangeByRoles(columns, shorts, roles);
  std::set<std::pair<size_t, size_t>> places;
  for (const TaskGrid::Cell& cell : grid.cells) places.emplace(cell.method, cell.task);
  if (places.size() <
      rows.size()) {  // The rows are from an earlier definition, which did not tune.
    absl::c_replace(roles, ColumnRole::kTuned, ColumnRole::kMethod);
    grid = ArrangeByRoles(columns, shorts, roles);
  }
  if (grid.tasks.size() == rows.size()) {
    absl::c_replace(roles, ColumnRole::kTask, ColumnRole::kMethod);
    grid = ArrangeByRoles(columns, shorts, roles);
  }
  if (!grid.has_tasks()) {
    grid.tasks = {""};
    grid.task_parts = {{}};
  }
  // With combine: LIST, a combination may leave all fields of its method or task as in the base.
  if (grid.has_tasks()) absl::c_replace(grid.tasks, std::string(), std::string("base"));
  if (rows.size() > 1) absl::c_replace(grid.methods, std::string(), std::string("base"));
  return grid;
}

}  // namespace starling
