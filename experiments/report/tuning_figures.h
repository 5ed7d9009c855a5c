// Figures of the tuning metric over each tuned number, such as the learning rate.
#ifndef EXPERIMENTS_REPORT_TUNING_FIGURES_H_
#define EXPERIMENTS_REPORT_TUNING_FIGURES_H_

#include <string>
#include <vector>

#include "experiments/report/analysis.h"
#include "experiments/report/named_text.h"
#include "experiments/report/report_input.h"

namespace starling {

// Returns the rows of trials.csv as ShownRows gives them, without the header.
std::vector<std::vector<std::string>> ShownTrials(const ReportInput& input);

// Returns METRIC_over_tuned_FIELD.svg and .csv, with a line for each method and a panel for each
// task. A point is the best trial with that value, and a value that only diverges is a gap.
std::vector<NamedText> TuningFigures(const ReportInput& input, const Analysis& analysis);

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_TUNING_FIGURES_H_
