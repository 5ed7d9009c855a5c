// Arranges the combinations of a sweep by method and task. Methods are compared within a task,
// because across tasks the easiest one would win.
#ifndef EXPERIMENTS_OUTPUT_TASK_GRID_H_
#define EXPERIMENTS_OUTPUT_TASK_GRID_H_

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace starling {

struct TaskGrid {
  struct Cell {
    std::vector<std::string> values;  // in their short forms, one for each column
    std::string label;                // of all values; empty if there are none
    size_t method = 0, task = 0;      // indices in the lists below
  };
  std::vector<Cell> cells;  // one for each combination

  // Labels, in the order of their first combinations. Without tasks there is one, which is empty.
  std::vector<std::string> methods, tasks;
  // The parts of each task's label, one for each column that belongs to the task.
  std::vector<std::vector<std::string>> task_parts;

  bool has_tasks() const { return tasks.size() > 1; }
};

// Returns the paths in task_axis, whose columns belong to the task as well.
std::set<std::string> DeclaredTaskAxes(absl::string_view definition);

// `rows` are the values of the combinations in `columns`, and `definition` is the text of the
// sweep.
//
// The data, their partition, the model, the cluster and its faults belong to the task, and so do
// arms that set nothing else. Tuned columns belong to neither, and all others to the method. If no
// task would have two methods, there are no tasks, and all combinations are compared as methods.
TaskGrid ArrangeByTask(const std::vector<std::string>& columns,
                       const std::vector<std::vector<std::string>>& rows,
                       absl::string_view definition);

}  // namespace starling

#endif  // EXPERIMENTS_OUTPUT_TASK_GRID_H_
