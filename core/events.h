// JSON events for a program that runs Starling, such as the Python package. They go to the file
// descriptor in STARLING_EVENTS_FD; docs/cli.md lists them. Without that variable nothing
// is sent. Sending is thread-safe, and an event that the descriptor has no room for is dropped.
#ifndef CORE_EVENTS_H_
#define CORE_EVENTS_H_

#include <cstdint>

#include "absl/strings/string_view.h"

namespace starling {

// Takes over the descriptor, and hides it and the variable from child processes. Call it first in
// the program: later, a wrong number could name one of the program's own files. Only a
// process that `may_be_worker` follows RequestEventsOfWorkers.
void OpenEvents(bool may_be_worker);

// Undoes the hiding, just before the program executes itself again.
void KeepEventsAcrossExec();

// Makes the workers that this process starts from now on send events too. They use their standard
// error, because mpirun passes on no other descriptor, least of all from another host.
void RequestEventsOfWorkers();

// Announces `text`, the line about this step that is printed next.
void SendProgressEvent(int64_t step, int64_t steps, absl::string_view text);

// Names the directory of the run or sweep, once its results are written.
void SendResultsEvent(absl::string_view directory);

// Prints "starling: `message`" to standard error, and sends the message as an event.
void PrintAndSendError(absl::string_view message);

}  // namespace starling

#endif  // CORE_EVENTS_H_
