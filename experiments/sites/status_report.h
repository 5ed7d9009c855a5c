// What `starling status` prints. docs/sites.md describes the fields.
#ifndef EXPERIMENTS_SITES_STATUS_REPORT_H_
#define EXPERIMENTS_SITES_STATUS_REPORT_H_

#include <string>

#include "comm/live/observer.h"
#include "experiments/sites/site.h"

namespace starling {

std::string StatusJson(const RunView& view, const SiteFolder& folder);
std::string StatusText(const RunView& view, const SiteFolder& folder);

}  // namespace starling

#endif  // EXPERIMENTS_SITES_STATUS_REPORT_H_
