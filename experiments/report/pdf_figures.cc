#include "experiments/report/pdf_figures.h"

#include <cstdio>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "core/installed.h"
#include "core/subprocess.h"

namespace starling {

absl::Status WritePdfFigures(const std::vector<std::string>& svg_files) {
  // Modules of the working directory stay out. Python's -I would also hide the user's packages.
  const std::string script =
      absl::StrCat("import sys; sys.path[:] = filter(None, sys.path)\n", DrawingScript()[0].second);
  std::vector<std::string> command = {ScriptPython(), "-c", script};
  command.insert(command.end(), svg_files.begin(), svg_files.end());
  const auto result = Subprocess::Run(command);
  if (!result.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat("figures as PDF need Python 3 with matplotlib: ", result.status().message()));
  }
  if (result->status != 0) {
    return absl::FailedPreconditionError(absl::StrCat(
        command[0],
        " could not write the figures as PDF: ", absl::StripAsciiWhitespace(result->errors)));
  }
  std::fputs(result->errors.c_str(), stderr);  // such as a character that the font lacks
  return absl::OkStatus();
}

}  // namespace starling
