// Looks for sites that listen with the keys of another run. A meeting hears nothing from them, just
// as from sites that are down.
#ifndef COMM_PROCESSES_KEY_CHECK_H_
#define COMM_PROCESSES_KEY_CHECK_H_

#include <atomic>
#include <future>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "comm/processes/knock.h"
#include "comm/processes/network.h"

namespace starling {

class KeyCheck {
 public:
  // `network` must outlive this object.
  explicit KeyCheck(const Network* network);
  ~KeyCheck() { stop_ = true; }

  // Knocks at all sites but `own` in the background, every few seconds until their keys are known.
  // Returns FAILED_PRECONDITION for those of another run, late enough for that site to find out
  // too.
  absl::Status Look(int own);

  // As Look, for the site of `worker` alone. Returns the sentence once, and never waits.
  std::optional<std::string> Poll(int worker);

 private:
  struct Site {
    absl::Time next;  // knock
    std::future<PortState> answer;
  };

  const Network& network_;
  std::atomic<bool> stop_{false};
  std::vector<Site> sites_;
};

}  // namespace starling

#endif  // COMM_PROCESSES_KEY_CHECK_H_
