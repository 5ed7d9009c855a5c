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
    flags->Add("run", &run, "the directory of a run, or of a run with arms, in place of DIR");
    flags->Add("sweep", &sweep, "the directory of a sweep, in place of DIR");
    flags->Add("pdf", &pdf, "also write each figure as PDF, with matplotlib");
  }
};

// Writes report.html and figures/ into the directory that the word, --run or --sweep names.
absl::StatusOr<int> Report(const ReportOptions& options, const Call& call) {
  const std::string word = call.words.empty() ? "" : call.words[0];
  const int given = !word.empty() + !options.run.empty() + !options.sweep.empty();
  if (given != 1) {
    return absl::InvalidArgumentError(
        given == 0 ? "report needs --run=DIR or --sweep=DIR, or only the directory: report DIR"
                   : "DIR, --run and --sweep exclude each other: name one directory");
  }
  const std::string directory = UserPath(absl::StrCat(word, options.run, options.sweep));
  const bool is_sweep = word.empty() ? options.run.empty() : IsSweepDirectory(directory);
  ASSIGN_OR_RETURN(const ReportInput input, is_sweep ? ReadSweep(directory) : ReadRun(directory));
  std::vector<std::string> figures;
  RETURN_IF_ERROR(WriteReport(input, directory, &figures));
  if (options.pdf) RETURN_IF_ERROR(WritePdfFigures(figures));
  std::printf("%s/report.html, and figures in %s/figures\n", directory.c_str(), directory.c_str());
  return 0;
}

const bool registered =
    RegisterVerb({"report", "report DIR [--pdf]", "write an HTML report of a run or sweep",
                  "it shows one directory", 1},
                 Report);

}  // namespace
}  // namespace starling
