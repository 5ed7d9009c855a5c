// The curves of a report as figures and as tables of their numbers.
#ifndef EXPERIMENTS_REPORT_CURVE_FIGURES_H_
#define EXPERIMENTS_REPORT_CURVE_FIGURES_H_

#include <cstddef>
#include <map>
#include <vector>

#include "experiments/report/analysis.h"
#include "experiments/report/named_text.h"

namespace starling {

// Returns <metric>_over_<steps|seconds|megabytes>.svg and .csv for each metric that makes a curve.
// The table has every combination. The figure has a panel for each task and up to 20 methods.
//
// A run's last evaluation uses test data. A validation curve therefore ends with that result as a
// mark of its own, which the table has in the columns test_x, test_mean, test_low and test_high.
std::vector<NamedText> CurveFigures(const Analysis& analysis);

// Returns each method's line style. They follow the sweep's order, so that a method keeps its style
// when another is added. Of more than kLineStyles, those that rank high in any task come first.
std::map<size_t, size_t> StylesOfMethods(const Analysis& analysis);

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_CURVE_FIGURES_H_
