// `starling report` shows a run or a sweep as a page for the browser, and as figures for a paper.
#include <cstdio>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/report/pdf_figures.h"
#include "experiments/report/report.h"
#include "experiments/report/run_input.h"
#include "experiments/report/sweep_input.h"

namespace starling {
namespace {

struct ReportOptions {
  std::string run, sweep;
  bool pdf = false;

  void AddTo(Flags* flags) {
    flags->Add("run", &run, "the directory of a run, or of a run with arms");
    flags->Add("sweep", &sweep, "the directory of a sweep");
    flags->Add("pdf", &pdf, "also write each figure as PDF, with matplotlib");
  }
};

// Writes report.html and figures/ into the directory that --run or --sweep names.
absl::StatusOr<int> Report(const ReportOptions& options, const Call&) {
  if (options.run.empty() == options.sweep.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        options.run.empty() ? "of what? report needs" : "--run and --sweep exclude each other: say",
        " --run=DIR or --sweep=DIR"));
  }
  const std::string directory = UserPath(options.run.empty() ? options.sweep : options.run);
  ASSIGN_OR_RETURN(const ReportInput input,
                   options.run.empty() ? ReadSweep(directory) : ReadRun(directory));
  std::vector<std::string> figures;
  RETURN_IF_ERROR(WriteReport(input, directory, &figures));
  if (options.pdf) RETURN_IF_ERROR(WritePdfFigures(figures));
  std::printf("%s/report.html, and figures in %s/figures\n", directory.c_str(), directory.c_str());
  return 0;
}

const bool registered = RegisterVerb(
    {"report", "report --run=DIR | --sweep=DIR", "write an HTML report of a run or sweep",
     "what to show is --run=DIR or --sweep=DIR"},
    Report);

}  // namespace
}  // namespace starling
