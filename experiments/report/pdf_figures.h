// Converts a report's figures to PDF. That takes a Python with matplotlib, which nothing else in a
// report needs.
#ifndef EXPERIMENTS_REPORT_PDF_FIGURES_H_
#define EXPERIMENTS_REPORT_PDF_FIGURES_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace starling {

// Writes NAME.pdf beside each NAME.svg. Returns FAILED_PRECONDITION with the cause if that fails.
absl::Status WritePdfFigures(const std::vector<std::string>& svg_files);

// Returns the name and the text of python/starling/_experiments/_drawing.py. The build generates
// the function.
const std::vector<std::pair<const char*, const char*>>& DrawingScript();

}  // namespace starling

#endif  // EXPERIMENTS_REPORT_PDF_FIGURES_H_
