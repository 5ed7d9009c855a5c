#include "comm/live/protocol.h"

#include "absl/strings/str_cat.h"
#include "core/version.h"

namespace starling {
namespace {

constexpr char kVersionPropertyName[] = "the version of Starling";
constexpr char kVersionAdvice[] = "install the same version at all sites";

std::string VersionAndProtocolOf(const live::Report& report) {
  std::string version = "an unknown version";
  for (const live::Property& property : report.property()) {
    if (property.name() == kVersionPropertyName) version = "version " + property.value();
  }
  return absl::StrCat(version, " (protocol ", report.protocol(), ")");
}

}  // namespace

live::Property VersionProperty() {
  live::Property version;
  version.set_name(kVersionPropertyName);
  version.set_value(kStarlingVersion);
  version.set_advice(kVersionAdvice);
  return version;
}

std::string ProtocolMismatch(int site, const live::Report& report, int reference,
                             const live::Report& of_reference) {
  if (report.protocol() == of_reference.protocol()) return "";
  return absl::StrCat("site ", site, " has ", VersionAndProtocolOf(report),
                      " of Starling, and site ", reference, " has ",
                      VersionAndProtocolOf(of_reference),
                      ", which cannot train together: ", kVersionAdvice);
}

}  // namespace starling
