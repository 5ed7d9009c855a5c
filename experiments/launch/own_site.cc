#include "experiments/launch/own_site.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "core/status.h"
#include "experiments/launch/launch.h"

namespace starling {
namespace {

const SiteFolder* own_site = nullptr;

}  // namespace

absl::Status BecomeSite(const std::string& folder) {
  if (Launch().ok() && !Launch()->launcher.empty()) {
    SetLead(true);
    return absl::InvalidArgumentError(
        absl::StrCat("--site makes this machine one worker, but ", Launch()->launcher,
                     " has started several processes; leave one of both out"));
  }
  ASSIGN_OR_RETURN(SiteFolder site, ReadSite(folder));
  if (site.added) {
    return absl::InvalidArgumentError(absl::StrCat(
        folder,
        " was made by `starling sites --add`, and only a loop with starling.Optimizer(site=...) "
        "admits a site that the others do not know; for `train`, make new folders for all sites"));
  }
  SetLaunch({kSiteLauncher, site.worker, site.sites(), /*local_rank=*/0, /*local_size=*/1});
  SetLead(true);  // Until the sites have met, each speaks to its own user.
  own_site = new SiteFolder(std::move(site));
  return absl::OkStatus();
}

const SiteFolder* OwnSite() { return own_site; }

}  // namespace starling
