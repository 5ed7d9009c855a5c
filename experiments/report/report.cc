#include "experiments/report/report.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/files/file_io.h"
#include "core/status.h"
#include "experiments/report/analysis.h"
#include "experiments/report/figures.h"
#include "experiments/report/page/page.h"

namespace starling {
namespace {

namespace fs = std::filesystem;

// Whether Figures gives a file such a name. The user may keep other figures beside these.
bool IsNamedLikeAFigure(const fs::path& file) {
  if (file.filename() == "own_models.tex" || file.filename() == "own_models.csv") return true;
  if (file.extension() != ".svg" && file.extension() != ".csv") return false;
  const std::string stem = file.stem().string();
  return stem == "ranking" || absl::StrContains(stem, "_over_tuned_") ||
         absl::EndsWith(stem, "_over_steps") || absl::EndsWith(stem, "_over_seconds") ||
         absl::EndsWith(stem, "_over_megabytes");
}

// Whether `report --pdf` has made the file. A figure that the user has converted stays.
bool IsPdfOfAFigure(const fs::path& file) {
  return file.extension() == ".pdf" &&
         IsNamedLikeAFigure(fs::path(file).replace_extension(".svg")) &&
         absl::StrContains(ReadFile(file.string()).value_or(""), "/Creator (Starling report)");
}

// Makes the directory for figures and removes those of an earlier report, which may show other
// metrics.
absl::Status Renew(const std::string& directory) {
  std::error_code error;
  fs::create_directories(directory, error);
  if (error) return FileError(error.value(), "create", directory);
  for (const fs::directory_entry& entry : fs::directory_iterator(directory, error)) {
    if (IsNamedLikeAFigure(entry.path()) || IsPdfOfAFigure(entry.path())) {
      fs::remove(entry.path(), error);
    }
    if (error) return FileError(error.value(), "replace", entry.path().string());
  }
  if (error) return FileError(error.value(), "list", directory);
  return absl::OkStatus();
}

}  // namespace

absl::Status WriteReport(const ReportInput& input, const std::string& directory,
                         std::vector<std::string>* svg_files) {
  ASSIGN_OR_RETURN(const Analysis analysis, Analyze(input));
  const std::string figures = absl::StrCat(directory, "/figures");
  RETURN_IF_ERROR(Renew(figures));
  for (const NamedText& figure : Figures(input, analysis)) {
    const std::string path = absl::StrCat(figures, "/", figure.name);
    RETURN_IF_ERROR(WriteFileAtomically(path, figure.text, Until::kVisible));
    if (svg_files != nullptr && absl::EndsWith(path, ".svg")) svg_files->push_back(path);
  }
  return WriteFileAtomically(absl::StrCat(directory, "/report.html"), PageHtml(input, analysis));
}

}  // namespace starling
