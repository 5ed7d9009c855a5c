// A report shows the results of one run, or of all runs of a sweep. It is an HTML page with figures
// and a table for a paper beside it:
//
//   DIR/report.html          the page, a single file that any browser opens without a network
//   DIR/figures/NAME.svg     curves and the ranking, each with its numbers in NAME.csv
//   DIR/figures/results.tex  a booktabs table with the mean and 95 % interval of every combination
//   DIR/figures/comparison.tex, own_models.tex   the tables of paper_tables.h
//
// Runs that differ only in their seeds form one combination. Its curves are means over the seeds,
// with bands of 95 % intervals, and combinations are compared seed by seed
// (experiments/output/statistics.h). A run that did not end well is listed but does not enter any
// mean. The report says how many such runs there are.
#ifndef EXPERIMENTS_REPORT_REPORT_H_
#define EXPERIMENTS_REPORT_REPORT_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "experiments/report/report_input.h"

namespace starling {

// Writes the report and its figures into `directory`, in place of those of an earlier report. It
// leaves out what a run has not written, or not yet. Returns INVALID_ARGUMENT if a run does not
// have one value for each column. Other errors are those of files and name their paths. `svg_files`
// gets the paths of the figures.
absl::Status WriteReport(const ReportInput& input, const std::string& directory,
                         std::vector<std::string>* svg_files = nullptr);

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_REPORT_H_
