#include "comm/live/properties.h"

#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/version.h"

namespace starling {
namespace {

std::map<std::string, live::Property> PropertiesByName(const live::Report& report) {
  live::Property unreported_version = VersionProperty();
  unreported_version.set_value("0.4.0 or older");
  std::map<std::string, live::Property> properties;
  properties[unreported_version.name()] = unreported_version;
  for (const live::Property& property : report.property()) properties[property.name()] = property;
  return properties;
}

}  // namespace

live::Property VersionProperty() {
  live::Property version;
  version.set_name("the version of Starling");
  version.set_value(kStarlingVersion);
  version.set_advice("install the same version at all sites");
  return version;
}

std::vector<PropertyDifference> CompareProperties(int site, const live::Report& report,
                                                  int reference, const live::Report& of_reference) {
  const std::map<std::string, live::Property> others = PropertiesByName(of_reference);
  std::vector<PropertyDifference> differences;
  for (const auto& [name, own] : PropertiesByName(report)) {
    const auto found = others.find(name);
    if (found == others.end()) continue;
    const live::Property& other = found->second;
    const bool differs = other.value() != own.value();
    if (differs == own.should_differ()) continue;
    std::string text =
        differs ? absl::StrCat("site ", site, " differs from site ", reference, " in ", name, " (",
                               own.value(), " against ", other.value(), ")")
                : absl::StrCat("sites ", reference, " and ", site, " are equal in ", name);
    if (!own.advice().empty()) absl::StrAppend(&text, ": ", own.advice());
    differences.push_back({std::move(text), own.is_required() && other.is_required()});
  }
  return differences;
}

}  // namespace starling
