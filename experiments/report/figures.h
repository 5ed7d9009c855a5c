// The figures and the table that a report makes for papers.
#ifndef EXPERIMENTS_REPORT_FIGURES_H_
#define EXPERIMENTS_REPORT_FIGURES_H_

#include <string>
#include <vector>

#include "experiments/report/analysis.h"
#include "experiments/report/named_text.h"
#include "experiments/report/report_input.h"

namespace starling {

// Returns all files: those of curve_figures.h, ranking.svg and ranking.csv with the scores,
// results.tex, and the tables of paper_tables.h.
std::vector<NamedText> Figures(const ReportInput& input, const Analysis& analysis);

// Returns the text of results.tex, a booktabs table with a row for each combination. The best mean
// of a task is bold if it is distinguishable from all others there.
std::string ResultsTex(const ReportInput& input, const Analysis& analysis);

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_FIGURES_H_
