// Members that die, return and join while the others train.
#ifndef COMM_LIVE_LIVE_MEMBERS_H_
#define COMM_LIVE_LIVE_MEMBERS_H_

#include <memory>

#include "comm/live/link.h"
#include "comm/live/members.h"
#include "comm/live/once_store.h"
#include "comm/live/roster.h"

namespace starling {

class LiveMembers : public Members {
 public:
  virtual Roster* roster() = 0;
};

std::unique_ptr<LiveMembers> MakeLiveMembers(RosterOptions options,
                                             std::unique_ptr<OnceStore> store,
                                             std::unique_ptr<Links> links);

}  // namespace starling

#endif  // COMM_LIVE_LIVE_MEMBERS_H_
