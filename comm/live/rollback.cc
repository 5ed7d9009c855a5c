#include "comm/live/rollback.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "comm/live/change_text.h"
#include "comm/live/rules.h"

namespace starling {
namespace {

std::string ReachedText(const live::Run& run) {
  const bool is_exact = run.have_all_stopped() || run.has_ended_at();
  return absl::StrCat(is_exact ? "step " : "at least step ", run.reached());
}

}  // namespace

std::vector<int> SitesWithLaterState(const JobReport& reference, const live::Run& run) {
  const live::Origin& origin = reference.shards[0]->origin();
  const int writer = origin.has_saved_by() ? origin.saved_by() : reference.site;
  const bool is_behind =
      reference.kind(run) != StateKind::kOfRun || reference.step() < run.reached();
  // A fast site may be ahead of the last recorded step, however far the others have gone since.
  const bool may_be_behind =
      !run.have_all_stopped() && !absl::c_linear_search(run.member(), writer);
  if (!is_behind && !may_be_behind) return {};
  std::vector<int> sites(run.member().begin(), run.member().end());
  for (const auto& [site, steps] : run.stopped_at()) {
    if (run.have_all_stopped() && steps >= run.reached()) sites.push_back(site);
  }
  return sites;
}

std::string RollbackWarning(int64_t step, const live::Run& run) {
  step = std::max<int64_t>(step, 0);
  if (step >= run.reached()) {
    return absl::StrCat("the run may have gone further, and would go back to step ", step);
  }
  return absl::StrCat("the run would go back from ", ReachedText(run), " to step ", step);
}

std::string RollbackNotice(int64_t step, const live::Run& run) {
  if (step < run.reached()) {
    return absl::StrCat("the run had ", run.has_ended_at() ? "ended at " : "reached ",
                        ReachedText(run), " and goes back to step ", step,
                        ", the furthest state at hand; the steps since then are lost");
  }
  if (run.have_all_stopped() || run.has_ended_at()) return "";
  return absl::StrCat("the run goes back to step ", step,
                      ", the furthest state at hand; the store does not know how far ",
                      SitesText(run.member()), " had come, and any later steps are lost");
}

std::string DiscardedStateNotice(const JobReport& joiner, const live::Run& run,
                                 int64_t resumed_at) {
  const live::Origin& origin = joiner.shards[0]->origin();
  const bool precedes_resume =
      origin.store() == run.origin().store() && origin.start() < run.origin().start();
  if (!precedes_resume || joiner.kind(run) != StateKind::kOfRun || joiner.step() <= resumed_at)
    return "";
  return absl::StrCat("site ", joiner.site, " gives up its state of step ", joiner.step(),
                      ", because the run went back to step ", resumed_at,
                      " without it and has caught up since");
}

}  // namespace starling
