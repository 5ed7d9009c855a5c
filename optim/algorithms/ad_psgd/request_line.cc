#include "optim/algorithms/ad_psgd/request_line.h"

#include "core/status.h"

namespace starling {

void RequestLine::Connect(int64_t epoch, std::vector<int> targets, std::vector<int> clients) {
  epoch_ = epoch;
  targets_ = std::move(targets);
  clients_ = std::move(clients);
}

absl::Status RequestLine::Open() {
  farewells_ = 0;
  return Listen();
}

// A busy neighbour may take long to reply, so this has no deadline.
absl::Status RequestLine::Request(int target) {
  ASSIGN_OR_RETURN(requesting_,
                   options_.comm->Exchange({{target, Key(kRequest), own().request}},
                                           {{target, Key(kReply), own().reply}}, Notifying()));
  return absl::OkStatus();
}

absl::Status RequestLine::TakeReply() { return Finish(&requesting_); }

bool RequestLine::HasRequest() {
  return listening_ != nullptr && listening_->Done() && (replying_ == nullptr || replying_->Done());
}

absl::Status RequestLine::ServeNext(Serve serve) {
  RETURN_IF_ERROR(listening_->Wait());
  const Arrival arrival = listening_->arrivals()[0];
  options_.retire(std::move(listening_));
  if (arrival.count == 0) {
    ++farewells_;
    return Listen();
  }
  RETURN_IF_ERROR(Finish(&replying_));
  RETURN_IF_ERROR(serve(arrival.from));
  ASSIGN_OR_RETURN(replying_, options_.comm->Exchange({{arrival.from, Key(kReply), served().reply}},
                                                      {}, Notifying()));
  return Listen();
}

// A farewell is an empty request to every target. A target acknowledges once all its clients have
// sent theirs, so nobody reopens while a neighbour still expects earlier requests.
absl::Status RequestLine::Close(Serve serve, absl::Duration deadline) {
  ExchangeOptions options;
  options.deadline = deadline;
  const Buffer nothing = own().request.Slice(0, 0);
  std::vector<Send> farewells, acknowledgements;
  std::vector<Receive> acknowledged;
  for (const int target : targets_) {
    farewells.push_back({target, Key(kRequest), nothing});
    acknowledged.push_back({target, Key(kReply), nothing});
  }
  ASSIGN_OR_RETURN(requesting_, options_.comm->Exchange(farewells, acknowledged, options));
  while (farewells_ < clients_.size()) RETURN_IF_ERROR(ServeNext(serve));
  RETURN_IF_ERROR(Finish(&replying_));
  acknowledgements.reserve(clients_.size());
  for (const int client : clients_) acknowledgements.push_back({client, Key(kReply), nothing});
  ASSIGN_OR_RETURN(replying_, options_.comm->Exchange(acknowledgements, {}, options));
  RETURN_IF_ERROR(Finish(&replying_));
  return Finish(&requesting_);
}

ExchangeOptions RequestLine::Notifying() const {
  ExchangeOptions options;
  options.completed = options_.completed;
  return options;
}

// A request may come at any time or never. So this has no deadline, and does not count as
// communication of the training.
absl::Status RequestLine::Listen() {
  if (farewells_ == clients_.size()) return absl::OkStatus();
  ExchangeOptions options = Notifying();
  options.traffic = Traffic::kMeasurement;
  ASSIGN_OR_RETURN(listening_, options_.comm->Exchange(
                                   {}, {{kAnyone, Key(kRequest), served().request}}, options));
  return absl::OkStatus();
}

absl::Status RequestLine::Finish(std::unique_ptr<Work>* work) {
  if (*work == nullptr) return absl::OkStatus();
  RETURN_IF_ERROR((*work)->Wait());
  options_.retire(std::move(*work));
  return absl::OkStatus();
}

}  // namespace starling
