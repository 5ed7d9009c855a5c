// Requests and their replies between neighbours, for workers that never wait for each other.
//
// A worker has at most one open request, to one of its targets, and serves those of its clients one
// at a time. The graph from clients to targets must have no cycle. Requests must not be empty.
#ifndef OPTIM_ALGORITHMS_AD_PSGD_REQUEST_LINE_H_
#define OPTIM_ALGORITHMS_AD_PSGD_REQUEST_LINE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "comm/communicator.h"
#include "core/buffer.h"

namespace starling {

// One thread at a time may use it.
class RequestLine {
 public:
  struct Messages {
    Buffer request, reply;
  };
  struct Options {
    Communicator* comm = nullptr;  // not owned
    uint16_t stream = 0;
    Messages own;     // of this worker's request
    Messages served;  // of a client's request

    std::function<void()> completed;  // ExchangeOptions::completed of all exchanges
    // Takes over each exchange that has ended, because `completed` must not destroy its own.
    std::function<void(std::unique_ptr<Work>)> retire;
  };

  // Writes the reply to the request of `client`.
  using Serve = absl::FunctionRef<absl::Status(int client)>;

  explicit RequestLine(Options options) : options_(std::move(options)) {}

  const Messages& own() const { return options_.own; }
  const Messages& served() const { return options_.served; }

  // Sets the neighbours while the line is closed. Neighbours may briefly be in different epochs of
  // the membership, so the epoch is part of every key.
  void Connect(int64_t epoch, std::vector<int> targets, std::vector<int> clients);

  // Begins to accept requests.
  absl::Status Open();

  absl::Status Request(int target);
  bool awaits_reply() const { return requesting_ != nullptr; }
  bool HasReply() { return awaits_reply() && requesting_->Done(); }
  absl::Status TakeReply();  // Waits for it.

  // Returns whether ServeNext would return at once.
  bool HasRequest();

  // Takes the next message of a client, and replies unless it is a farewell.
  absl::Status ServeNext(Serve serve);

  // Serves requests until all clients close too, and leaves no message in flight. The own request
  // must have been taken.
  absl::Status Close(Serve serve, absl::Duration deadline);

 private:
  enum Part : uint16_t { kRequest, kReply };

  MessageKey Key(Part part) const { return {options_.stream, epoch_, /*bucket=*/0, part}; }
  ExchangeOptions Notifying() const;
  absl::Status Listen();
  absl::Status Finish(std::unique_ptr<Work>* work);  // Waits for it unless it is null.

  const Options options_;
  int64_t epoch_ = 0;
  std::vector<int> targets_, clients_;
  size_t farewells_ = 0;  // since Open
  std::unique_ptr<Work> requesting_, listening_, replying_;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_AD_PSGD_REQUEST_LINE_H_
