// Short names for the combinations of a sweep, for tables, figures and messages.
#ifndef EXPERIMENTS_OUTPUT_COMBINATION_LABEL_H_
#define EXPERIMENTS_OUTPUT_COMBINATION_LABEL_H_

#include <string>
#include <vector>

namespace starling {

// Returns a name such as "fast, ring, lr=0.1" for one value in each of the columns "arm",
// "topology.name" and "optimizer.config.lr". Values are shortened as in short_values.h. Labels of
// arms and plug-ins stand alone. Other values follow the title of their column. Empty values are
// left out.
std::string CombinationLabel(const std::vector<std::string>& columns,
                             const std::vector<std::string>& values);

// Returns the rows of values in their short forms. Rows that differ still do. Values beyond the
// last column stay as they are.
std::vector<std::vector<std::string>> ShortRows(const std::vector<std::string>& columns,
                                                std::vector<std::vector<std::string>> rows);

// As CombinationLabel, for one of the ShortRows.
std::string LabelOfShortRow(const std::vector<std::string>& columns,
                            const std::vector<std::string>& values);

// Returns the last part of each path ("lr"), the kind of a plug-in for its name ("topology"), and
// the whole path where two would be alike.
std::vector<std::string> ColumnTitles(const std::vector<std::string>& columns);

}  // namespace starling

#endif  // EXPERIMENTS_OUTPUT_COMBINATION_LABEL_H_
