#include "comm/live/state_transfer.h"

#include <algorithm>
#include <utility>

#include "absl/time/clock.h"
#include "comm/streams.h"
#include "core/status.h"

namespace starling {
namespace {

// An item is sent as its size, followed by its pieces. The send window is the number of pieces
// acknowledged within this time, so that a transfer delays the next transaction only briefly.
constexpr absl::Duration kTimeToDrain = absl::Milliseconds(500);
constexpr size_t kFewestInFlight = 16;
constexpr size_t kMostInFlight = 160;

// A site that lags by so many times the state never catches up, so the members wait for it.
constexpr int64_t kLongestBacklog = 3;

MessageKey PieceKey(int64_t piece, bool is_ack) { return {kHandOverStream, piece, 0, is_ack}; }

Buffer BytesOf(const std::string& text, int64_t offset) {
  const int64_t count = std::min(kLinkPieceBytes, static_cast<int64_t>(text.size()) - offset);
  return {const_cast<char*>(text.data()) + offset, count, DType::kByte};
}

}  // namespace

StateSender::~StateSender() {
  if (thread_.joinable()) thread_.join();
}

void StateSender::Open(int site, int64_t transfer_id) {
  const std::lock_guard<std::mutex> lock(mutex_);
  streams_.erase(site);
  streams_[site].number = transfer_id;
  if (is_running_) return;
  is_running_ = true;
  if (thread_.joinable()) thread_.join();
  thread_ = std::thread([this] { Run(); });
}

void StateSender::Run() {
  const auto is_over = [this] {
    const std::lock_guard<std::mutex> lock(mutex_);
    is_running_ = SendPending();
    return !is_running_;
  };
  while (true) {
    const std::shared_ptr<LiveLink> link = agent_->CurrentView().link;
    if (link != nullptr ? link->AwaitBriefly(is_over) : is_over()) return;
    if (link == nullptr) agent_->Pause();
  }
}

void StateSender::SendItem(int site, std::string item, bool is_last) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = streams_.find(site);
  if (found == streams_.end()) return;
  Stream& stream = found->second;
  const auto size = static_cast<int64_t>(item.size());
  const auto head =
      std::make_shared<const std::string>(reinterpret_cast<const char*>(&size), sizeof(size));
  const auto body = std::make_shared<const std::string>(std::move(item));
  if (body->front() != kContinuedItem) ++stream.records;
  stream.pieces.push_back({head, BytesOf(*head, 0), stream.records - 1, nullptr});
  for (int64_t offset = 0; offset < size; offset += kLinkPieceBytes) {
    stream.pieces.push_back({body, BytesOf(*body, offset), stream.records - 1, nullptr});
  }
  if (stream.records == 1) stream.state_bytes += size;
  stream.backlog += static_cast<int64_t>(head->size()) + size;
  stream.is_complete = is_last;
  SendPending();
}

bool StateSender::SendPending() {
  if (streams_.empty()) return false;
  const MembershipAgent::View view = agent_->CurrentView();
  if (view.role == MembershipAgent::Role::kMember && view.link == nullptr) return true;
  for (auto stream = streams_.begin(); stream != streams_.end();) {
    stream = SendPending(stream->first, &stream->second, view) ? std::next(stream)
                                                               : streams_.erase(stream);
  }
  return !streams_.empty();
}

bool StateSender::SendPending(int site, Stream* stream, const MembershipAgent::View& view) {
  if (view.role != MembershipAgent::Role::kMember) return false;
  const auto found = view.entry->place().find(site);
  if (found == view.entry->place().end()) return false;
  const live::Entry::Place& place = found->second;
  if (!place.has_donor() || place.feed() != stream->number) return false;
  const int shard = agent_->options().name.shard;
  const int process = agent_->ProcessOf(site);
  std::deque<Piece>& pieces = stream->pieces;
  const auto drop_first = [&] {
    stream->backlog -= pieces.front().bytes.count;
    pieces.pop_front();
    ++stream->first;
  };
  if (stream->link != view.link) {
    for (; stream->sent > 0; --stream->sent) pieces[stream->sent - 1].work.reset();
    while (stream->first < place.fed(shard)) drop_first();
    stream->link = view.link;
  }
  const absl::Time now = absl::Now();
  for (; stream->sent > 0 && pieces[0].work->Done() && pieces[0].work->Wait().ok();
       --stream->sent) {
    drop_first();
    stream->acks.push_back(now);
  }
  while (!stream->acks.empty() && now - stream->acks[0] > kTimeToDrain) stream->acks.pop_front();
  // A transaction waits for a site that is a member already.
  const bool yields = view.is_in_transaction && !IsMemberBy(*view.entry, site);
  const size_t window =
      yields ? 1 : std::clamp(stream->acks.size(), kFewestInFlight, kMostInFlight);
  for (; stream->sent < std::min(window, pieces.size()); ++stream->sent) {
    const int64_t number = stream->first + static_cast<int64_t>(stream->sent);
    Piece& piece = pieces[stream->sent];
    piece.work = view.link->Start({{process, PieceKey(number, false), piece.bytes}},
                                  {{process, PieceKey(number, true), {}}});
  }
  return !stream->is_complete || !pieces.empty();
}

void StateSender::AdmitCaughtUpLearners() {
  const std::lock_guard<std::mutex> lock(mutex_);
  SendPending();
  for (const auto& [site, stream] : streams_) {
    const int64_t oldest = stream.pieces.empty() ? stream.records : stream.pieces.front().record;
    const bool has_caught_up = oldest > 0 && oldest + 1 >= stream.records;
    if (stream.is_complete ||
        (!has_caught_up && stream.backlog <= kLongestBacklog * stream.state_bytes))
      continue;
    const std::string& job = agent_->EntryOf(stream.number).place().at(site).job();
    agent_->NoteCaughtUp(stream.number, {site, job, agent_->options().name.shard});
  }
}

std::vector<int> StateSender::sites() {
  const std::lock_guard<std::mutex> lock(mutex_);
  std::vector<int> sites;
  for (const auto& [site, stream] : streams_) {
    if (!stream.is_complete) sites.push_back(site);
  }
  return sites;
}

absl::StatusOr<bool> StateReceiver::Receive(const MembershipAgent::View& view, int donor,
                                            Buffer into, bool ends_item) {
  const std::unique_ptr<Work> work = view.link->Start({}, {{donor, PieceKey(next_, false), into}});
  while (!view.link->AwaitBriefly([&] { return work->Done(); })) RETURN_IF_ERROR(agent_->Poll());
  const absl::Status status = work->Wait();
  if (!absl::IsAborted(status)) RETURN_IF_ERROR(status);
  const bool counts =
      status.ok() && agent_->WhileOpen(view.link.get(), [&](MembershipAgent::Counters* counters) {
        counters->transfer_id = transfer_id_;
        counters->received_pieces = next_ + 1;
        counters->is_overwritten |= ends_item;
      });
  if (counts) {
    view.link->Start({{donor, PieceKey(next_, true), {}}}, {});
    ++next_;
  }
  return counts;
}

absl::StatusOr<std::optional<std::string>> StateReceiver::ReceiveItem() {
  while (true) {
    RETURN_IF_ERROR(agent_->Poll());
    const MembershipAgent::View view = agent_->CurrentView();
    if (view.role != MembershipAgent::Role::kLearner) return std::nullopt;
    if (view.link == nullptr) {
      agent_->Pause();
      continue;
    }
    const live::Entry::Place& place = view.entry->place().at(agent_->options().name.site);
    if (transfer_id_ != place.feed()) {
      transfer_id_ = place.feed();
      next_ = 0;
      item_.reset();
    }
    const int donor = agent_->ProcessOf(place.donor());
    if (!item_) {
      int64_t size = 0;
      ASSIGN_OR_RETURN(const bool has_size, Receive(view, donor, {&size, 1, DType::kI64}, false));
      if (has_size) item_.emplace(size, '\0');
      filled_ = 0;
      continue;
    }
    const Buffer piece = BytesOf(*item_, filled_);
    const bool ends_item = filled_ + piece.count == static_cast<int64_t>(item_->size());
    ASSIGN_OR_RETURN(const bool has_piece, Receive(view, donor, piece, ends_item));
    if (has_piece && ends_item) return std::exchange(item_, std::nullopt);
    if (has_piece) filled_ += piece.count;
  }
}

}  // namespace starling
