#include "comm/live/feeds.h"

#include <algorithm>
#include <utility>

#include "absl/time/clock.h"
#include "comm/streams.h"
#include "core/status.h"

namespace starling {
namespace {

// An item is a piece with its size, and then its pieces. As many are in flight as have arrived in
// this time, so that an average that begins soon has the link to itself.
constexpr absl::Duration kTimeToDrain = absl::Milliseconds(500);
constexpr size_t kFewestInFlight = 16, kMostInFlight = 160;

// A site that lags by so many times the state never catches up, so the members wait for it.
constexpr int64_t kLongestBacklog = 3;

MessageKey PieceKey(int64_t piece, bool is_receipt) {
  return {kHandOverStream, piece, 0, is_receipt};
}

Buffer BytesOf(const std::string& text, int64_t offset) {
  const int64_t count = std::min(kLinkPieceBytes, static_cast<int64_t>(text.size()) - offset);
  return {const_cast<char*>(text.data()) + offset, count, DType::kByte};
}

}  // namespace

Feeds::~Feeds() {
  if (thread_.joinable()) thread_.join();
}

void Feeds::Open(int site, int64_t feed) {
  const std::lock_guard<std::mutex> lock(mutex_);
  feeds_.erase(site);
  feeds_[site].number = feed;
  if (std::exchange(is_running_, true)) return;
  if (thread_.joinable()) thread_.join();
  thread_ = std::thread([this] { Run(); });
}

void Feeds::Run() {
  const auto is_over = [this] {
    const std::lock_guard<std::mutex> lock(mutex_);
    is_running_ = Pump();
    return !is_running_;
  };
  while (true) {
    const std::shared_ptr<LiveLink> link = roster_->Now().link;
    if (link != nullptr ? link->AwaitBriefly(is_over) : is_over()) return;
    if (link == nullptr) roster_->Pause();
  }
}

void Feeds::Give(int site, std::string item, bool is_last) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = feeds_.find(site);
  if (found == feeds_.end()) return;
  Feed& feed = found->second;
  const auto size = static_cast<int64_t>(item.size());
  const auto head =
      std::make_shared<const std::string>(reinterpret_cast<const char*>(&size), sizeof(size));
  const auto body = std::make_shared<const std::string>(std::move(item));
  feed.records += body->front() != kContinuedItem;
  feed.pieces.push_back({head, BytesOf(*head, 0), feed.records - 1, nullptr});
  for (int64_t offset = 0; offset < size; offset += kLinkPieceBytes) {
    feed.pieces.push_back({body, BytesOf(*body, offset), feed.records - 1, nullptr});
  }
  if (feed.records == 1) feed.state_bytes += size;
  feed.backlog += static_cast<int64_t>(head->size()) + size;
  feed.is_complete = is_last;
  Pump();
}

bool Feeds::Pump() {
  if (feeds_.empty()) return false;
  const Roster::Era era = roster_->Now();
  if (era.role == Roster::Role::kMember && era.link == nullptr) return true;
  for (auto feed = feeds_.begin(); feed != feeds_.end();) {
    feed = Pump(feed->first, &feed->second, era) ? std::next(feed) : feeds_.erase(feed);
  }
  return !feeds_.empty();
}

bool Feeds::Pump(int site, Feed* feed, const Roster::Era& era) {
  if (era.role != Roster::Role::kMember) return false;
  const auto found = era.entry->place().find(site);
  if (found == era.entry->place().end()) return false;
  const live::Entry::Place& place = found->second;
  if (!place.has_donor() || place.feed() != feed->number) return false;
  const int shard = roster_->options().name.shard, process = roster_->ProcessOf(site);
  std::deque<Piece>& pieces = feed->pieces;
  const auto drop_first = [&] {
    feed->backlog -= pieces.front().bytes.count;
    pieces.pop_front();
    ++feed->first;
  };
  if (feed->link != era.link) {
    for (; feed->sent > 0; --feed->sent) pieces[feed->sent - 1].work.reset();
    while (feed->first < place.fed(shard)) drop_first();
    feed->link = era.link;
  }
  const absl::Time now = absl::Now();
  for (; feed->sent > 0 && pieces[0].work->Done() && pieces[0].work->Wait().ok(); --feed->sent) {
    drop_first();
    feed->receipts.push_back(now);
  }
  while (!feed->receipts.empty() && now - feed->receipts[0] > kTimeToDrain)
    feed->receipts.pop_front();
  // An average waits for a site that is a member already.
  const bool yields = era.is_averaging && !IsMemberBy(*era.entry, site);
  const size_t window =
      yields ? 1 : std::clamp(feed->receipts.size(), kFewestInFlight, kMostInFlight);
  for (; feed->sent < std::min(window, pieces.size()); ++feed->sent) {
    const int64_t number = feed->first + static_cast<int64_t>(feed->sent);
    Piece& piece = pieces[feed->sent];
    piece.work = era.link->Start({{process, PieceKey(number, false), piece.bytes}},
                                 {{process, PieceKey(number, true), {}}});
  }
  return !feed->is_complete || !pieces.empty();
}

void Feeds::AdmitThoseWhoCaughtUp() {
  const std::lock_guard<std::mutex> lock(mutex_);
  Pump();
  for (const auto& [site, feed] : feeds_) {
    const int64_t oldest = feed.pieces.empty() ? feed.records : feed.pieces.front().record;
    const bool has_caught_up = oldest > 0 && oldest + 1 >= feed.records;
    if (feed.is_complete || (!has_caught_up && feed.backlog <= kLongestBacklog * feed.state_bytes))
      continue;
    const std::string& job = roster_->EntryOf(feed.number).place().at(site).job();
    roster_->NoteFed(feed.number, {site, job, roster_->options().name.shard});
  }
}

std::vector<int> Feeds::sites() {
  const std::lock_guard<std::mutex> lock(mutex_);
  std::vector<int> sites;
  for (const auto& [site, feed] : feeds_) {
    if (!feed.is_complete) sites.push_back(site);
  }
  return sites;
}

absl::StatusOr<bool> Download::Receive(const Roster::Era& era, int donor, Buffer into,
                                       bool ends_item) {
  const std::unique_ptr<Work> work = era.link->Start({}, {{donor, PieceKey(next_, false), into}});
  while (!era.link->AwaitBriefly([&] { return work->Done(); })) RETURN_IF_ERROR(roster_->Poll());
  const absl::Status status = work->Wait();
  if (!absl::IsAborted(status)) RETURN_IF_ERROR(status);
  const bool counts = status.ok() && roster_->WhileOpen(era.link.get(), [&](Roster::Tally* tally) {
    tally->feed = feed_;
    tally->fed = next_ + 1;
    tally->is_overwritten |= ends_item;
  });
  if (counts) era.link->Start({{donor, PieceKey(next_++, true), {}}}, {});
  return counts;
}

absl::StatusOr<std::optional<std::string>> Download::Take() {
  while (true) {
    RETURN_IF_ERROR(roster_->Poll());
    const Roster::Era era = roster_->Now();
    if (era.role != Roster::Role::kLearner) return std::nullopt;
    if (era.link == nullptr) {
      roster_->Pause();
      continue;
    }
    const live::Entry::Place& place = era.entry->place().at(roster_->options().name.site);
    if (std::exchange(feed_, place.feed()) != place.feed()) {
      next_ = 0;
      item_.reset();
    }
    const int donor = roster_->ProcessOf(place.donor());
    if (!item_) {
      int64_t size = 0;
      ASSIGN_OR_RETURN(const bool has_size, Receive(era, donor, {&size, 1, DType::kI64}, false));
      if (has_size) item_.emplace(size, '\0');
      filled_ = 0;
      continue;
    }
    const Buffer piece = BytesOf(*item_, filled_);
    const bool ends_item = filled_ + piece.count == static_cast<int64_t>(item_->size());
    ASSIGN_OR_RETURN(const bool has_piece, Receive(era, donor, piece, ends_item));
    if (has_piece && ends_item) return std::exchange(item_, std::nullopt);
    if (has_piece) filled_ += piece.count;
  }
}

}  // namespace starling
