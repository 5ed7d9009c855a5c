#include "comm/live/feeds.h"

#include <algorithm>
#include <utility>

#include "comm/streams.h"
#include "core/status.h"

namespace starling {
namespace {

// An item is a piece with its size, and then pieces of so many bytes.
constexpr int64_t kFeedPieceBytes = 4 << 20;

// A site that lags by so many times the state never catches up, so the members wait for it.
constexpr int64_t kLongestBacklog = 3;

MessageKey PieceKey(int64_t piece, bool is_receipt) {
  return {kHandOverStream, piece, 0, is_receipt};
}

Buffer BytesOf(const std::string& text, int64_t offset) {
  const int64_t count = std::min(kFeedPieceBytes, static_cast<int64_t>(text.size()) - offset);
  return {const_cast<char*>(text.data()) + offset, count, DType::kByte};
}

}  // namespace

void Feeds::Open(int site, int64_t feed) {
  feeds_.erase(site);
  feeds_[site].number = feed;
}

void Feeds::Give(int site, std::string item, bool is_last) {
  const auto found = feeds_.find(site);
  if (found == feeds_.end()) return;
  Feed& feed = found->second;
  const auto size = static_cast<int64_t>(item.size());
  const auto head =
      std::make_shared<const std::string>(reinterpret_cast<const char*>(&size), sizeof(size));
  const auto body = std::make_shared<const std::string>(std::move(item));
  feed.pieces.push_back({head, BytesOf(*head, 0), feed.items, nullptr});
  for (int64_t offset = 0; offset < size; offset += kFeedPieceBytes) {
    feed.pieces.push_back({body, BytesOf(*body, offset), feed.items, nullptr});
  }
  if (feed.items++ == 0) feed.state_bytes = size;
  feed.is_complete = is_last;
  Pump();
}

void Feeds::Pump() {
  if (feeds_.empty()) return;
  const Roster::Era era = roster_->Now();
  if (era.role == Roster::Role::kMember && era.link == nullptr) return;
  for (auto feed = feeds_.begin(); feed != feeds_.end();) {
    feed = Pump(feed->first, &feed->second, era) ? std::next(feed) : feeds_.erase(feed);
  }
}

bool Feeds::Pump(int site, Feed* feed, const Roster::Era& era) {
  if (era.role != Roster::Role::kMember) return false;
  const auto found = era.entry->place().find(site);
  if (found == era.entry->place().end()) return false;
  const live::Entry::Place& place = found->second;
  if (!place.has_donor() || place.feed() != feed->number) return false;
  const int shard = roster_->options().name.shard, process = roster_->ProcessOf(site);
  std::deque<Piece>& pieces = feed->pieces;
  if (feed->link != era.link) {
    for (Piece& piece : pieces) piece.work.reset();
    for (; feed->first < place.fed(shard); ++feed->first) pieces.pop_front();
    feed->link = era.link;
  }
  for (; !pieces.empty() && pieces.front().work != nullptr; ++feed->first) {
    if (!pieces.front().work->Done() || !pieces.front().work->Wait().ok()) break;
    pieces.pop_front();
  }
  int64_t number = feed->first, backlog = 0;
  for (Piece& piece : pieces) {
    if (piece.work == nullptr) {
      piece.work = era.link->Start({{process, PieceKey(number, false), piece.bytes}},
                                   {{process, PieceKey(number, true), {}}});
    }
    backlog += piece.bytes.count;
    ++number;
  }
  if (feed->is_complete) return !pieces.empty();
  const int64_t oldest = pieces.empty() ? feed->items : pieces.front().item_number;
  if ((oldest > 0 && oldest + 1 >= feed->items) || backlog > kLongestBacklog * feed->state_bytes) {
    roster_->NoteFed(feed->number, {site, place.job(), shard});
  }
  return true;
}

std::vector<int> Feeds::sites() const {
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
