// Deprecated: a Meeting has no rules to choose from, because all workers must come. Runs that go on
// without some workers use comm/live.
#ifndef COMM_PROCESSES_MEETING_RULES_H_
#define COMM_PROCESSES_MEETING_RULES_H_

#include "comm/processes/meeting.h"

#endif  // COMM_PROCESSES_MEETING_RULES_H_
