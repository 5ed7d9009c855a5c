// Connects one process of a training loop to the other sites.
#ifndef PYTHON_LOOP_SITE_MEMBERS_H_
#define PYTHON_LOOP_SITE_MEMBERS_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "comm/live/live_members.h"
#include "python/loop/loop_plan.h"

namespace starling {

// The identity, settings and callbacks with which a loop's process joins the other sites.
struct SiteRequest {
  std::string folder;
  std::string job;  // equal in the site's processes, as in ProcessName
  int shard = 0;
  int shards = 1;
  std::string host;  // at which others reach this process, if that is not the folder's
  std::vector<std::string> program;  // the words that start `starling`

  // The fields and tensors behind `agreement`, in words, of which a refusal names one.
  std::vector<std::string> details;

  // As in MembershipOptions.
  std::map<std::string, std::string> agreement;
  std::function<void(const std::string&)> notify;
  std::function<absl::Status()> interruption;
  std::function<bool()> wants_to_leave;
  std::string run_name;
  live::Lanes lanes;
};

// Waits for no other site. Returns INVALID_ARGUMENT if the folder does not fit the plan.
absl::StatusOr<std::unique_ptr<LiveMembers>> OpenSiteMembers(const LoopPlan& plan,
                                                             SiteRequest request);

}  // namespace starling

#endif  // PYTHON_LOOP_SITE_MEMBERS_H_
