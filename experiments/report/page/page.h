// The HTML page of a report. It is made of the template, style and scripts in this folder, and of
// the data as one JSON element.
#ifndef EXPERIMENTS_REPORT_PAGE_PAGE_H_
#define EXPERIMENTS_REPORT_PAGE_PAGE_H_

#include <string>

#include "experiments/report/analysis.h"
#include "experiments/report/report_input.h"

namespace starling {

// Returns the page, a document that needs no other file.
std::string PageHtml(const ReportInput& input, const Analysis& analysis);

// Returns the data for the page's scripts. base.js describes them. Every "<" is escaped, so that no
// text of a user can end the element in which it stands.
std::string PageJson(const ReportInput& input, const Analysis& analysis);

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_PAGE_PAGE_H_
