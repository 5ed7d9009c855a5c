// The entry point of the membership protocol (README.md), with which sites fail, return and join
// while the others train.
#ifndef COMM_LIVE_LIVE_MEMBERS_H_
#define COMM_LIVE_LIVE_MEMBERS_H_

#include <memory>

#include "comm/live/link.h"
#include "comm/live/members.h"
#include "comm/live/membership_agent.h"
#include "comm/live/write_once_store.h"

namespace starling {

// The implementation of Members that runs the membership protocol with other sites.
class LiveMembers : public Members {
 public:
  virtual MembershipAgent* agent() = 0;
};

std::unique_ptr<LiveMembers> MakeLiveMembers(MembershipOptions options,
                                             std::unique_ptr<WriteOnceStore> store,
                                             std::unique_ptr<LinkFactory> links);

}  // namespace starling

#endif  // COMM_LIVE_LIVE_MEMBERS_H_
