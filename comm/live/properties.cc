#include "comm/live/properties.h"

#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"

namespace starling {
namespace {

std::map<std::string, live::Property> PropertiesByName(const live::Report& report) {
  std::map<std::string, live::Property> properties;
  for (const live::Property& property : report.property()) properties[property.name()] = property;
  return properties;
}

// Returns the first part that differs and that both sites require, or else the first that differs.
std::optional<PropertyDifference> DifferingPart(const live::Property& own,
                                                const live::Property& other) {
  std::map<std::string, const live::Property*> others;
  for (const live::Property& part : other.part()) others[part.name()] = &part;
  std::optional<PropertyDifference> first;
  for (const live::Property& part : own.part()) {
    const auto found = others.find(part.name());
    if (found == others.end() || found->second->value() == part.value()) continue;
    const bool is_required = part.is_required() && found->second->is_required();
    if (is_required) return PropertyDifference{part.name(), true};
    if (!first) first = PropertyDifference{part.name(), false};
  }
  return first;
}

}  // namespace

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
    bool is_required = own.is_required() && other.is_required();
    if (const std::optional<PropertyDifference> part = DifferingPart(own, other)) {
      absl::StrAppend(&text, ", for example in ", part->text);
      is_required = is_required && part->is_required;
    }
    if (!own.advice().empty()) absl::StrAppend(&text, ": ", own.advice());
    differences.push_back({std::move(text), is_required});
  }
  return differences;
}

}  // namespace starling
