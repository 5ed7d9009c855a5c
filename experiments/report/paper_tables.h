// Tables of a report that go into a paper as they are. They need LaTeX's package booktabs.
#ifndef EXPERIMENTS_REPORT_PAPER_TABLES_H_
#define EXPERIMENTS_REPORT_PAPER_TABLES_H_

#include <string>
#include <vector>

#include "experiments/report/analysis.h"
#include "experiments/report/named_text.h"
#include "experiments/report/report_input.h"

namespace starling {

// Returns comparison.tex: the metric with methods in rows and tasks in columns. The best mean of a
// column is bold if it is distinguishable from all others there.
std::string ComparisonTex(const ReportInput& input, const Analysis& analysis);

// Returns own_models.tex and own_models.csv, with the test results of the averaged model beside the
// mean, worst and deviation of the workers' own. Returns nothing if no combination has these.
std::vector<NamedText> OwnModelTables(const ReportInput& input, const Analysis& analysis);

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_PAPER_TABLES_H_
