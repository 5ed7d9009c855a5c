#include "core/part_loader.h"

namespace starling {
namespace {

PartLoader part_loader = {nullptr, nullptr};

}  // namespace

void SetPartLoader(PartLoader loader) { part_loader = loader; }

absl::Status LoadPart(const std::string& part, bool may_build) {
  if (part_loader.load == nullptr) return absl::OkStatus();
  const char* const reason = part_loader.load(part.c_str(), may_build);
  return reason == nullptr ? absl::OkStatus() : absl::FailedPreconditionError(reason);
}

std::string DescribePart(const std::string& part) {
  return part_loader.describe == nullptr ? "" : part_loader.describe(part.c_str());
}

}  // namespace starling
