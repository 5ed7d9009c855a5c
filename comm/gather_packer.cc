#include "comm/gather_packer.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "core/status.h"

namespace starling {

// One message of each member. It takes the key and the options of its first gather.
class GatherPacker::Pack {
 public:
  Pack(Communicator* comm, absl::Span<const int> group, MessageKey key, ExchangeOptions options)
      : comm_(comm),
        group_(group.begin(), group.end()),
        own_(absl::c_find(group, comm->rank()) - group.begin()),
        key_(key),
        options_(std::move(options)),
        messages_(group.size()) {
    options_.is_counted = true;  // by gather, since their kinds of traffic differ
  }

  bool Takes(absl::Span<const int> group, int64_t bytes) const {
    return !work_ && absl::c_equal(group, group_) && size() + bytes <= kMostBytes;
  }

  // Returns the offset of these parts in the messages.
  int64_t Append(absl::Span<const Buffer> parts) {
    const int64_t offset = size();
    const auto* const begin = static_cast<const uint8_t*>(parts[own_].data);
    messages_[own_].insert(messages_[own_].end(), begin, begin + parts[own_].bytes());
    return offset;
  }

  void Send() {
    if (work_) return;
    std::vector<Buffer> parts;
    for (std::vector<uint8_t>& message : messages_) {
      message.resize(size());
      parts.push_back(AsBuffer(absl::MakeSpan(message)));
    }
    work_ = comm_->Communicator::AllGather(group_, key_, parts, options_);
  }

  absl::Status Receive(int64_t offset, absl::Span<const Buffer> parts) {
    Send();
    RETURN_IF_ERROR(work_->status());
    RETURN_IF_ERROR((**work_)->Wait());
    for (size_t member = 0; member < parts.size(); ++member) {
      if (member == own_) continue;
      std::copy_n(messages_[member].begin() + offset, parts[member].bytes(),
                  static_cast<uint8_t*>(parts[member].data));
    }
    return absl::OkStatus();
  }

 private:
  int64_t size() const { return static_cast<int64_t>(messages_[own_].size()); }

  Communicator* const comm_;
  const std::vector<int> group_;
  const size_t own_;  // this worker's place in the group
  const MessageKey key_;
  ExchangeOptions options_;
  std::vector<std::vector<uint8_t>> messages_;                 // by member
  std::optional<absl::StatusOr<std::unique_ptr<Work>>> work_;  // destroyed before the messages
};

// One gather of a Pack. It is done only after Wait, which copies its parts out.
class GatherPacker::PackedWork final : public Work {
 public:
  PackedWork(std::shared_ptr<Pack> pack, absl::Span<const Buffer> parts)
      : pack_(std::move(pack)), parts_(parts.begin(), parts.end()), offset_(pack_->Append(parts)) {}

  bool Done() override { return result_.has_value(); }
  absl::Status Wait() override {
    if (!result_) result_ = pack_->Receive(offset_, parts_);
    return *result_;
  }
  absl::Span<const Arrival> arrivals() const override { return {}; }
  std::string Missing() const override { return "an all-gather"; }

 private:
  const std::shared_ptr<Pack> pack_;
  const std::vector<Buffer> parts_;
  const int64_t offset_;
  std::optional<absl::Status> result_;
};

absl::StatusOr<std::unique_ptr<Work>> GatherPacker::AllGather(absl::Span<const int> group,
                                                              MessageKey key,
                                                              absl::Span<const Buffer> parts,
                                                              const ExchangeOptions& options) {
  const int64_t bytes = parts[0].bytes();
  if (!options.may_be_packed || parts[0].place != Place::kHost || bytes > kMostBytes) {
    Flush();  // What was begun earlier must not queue behind a long message.
    return comm_->Communicator::AllGather(group, key, parts, options);
  }
  std::shared_ptr<Pack> pack = latest_.lock();
  if (pack == nullptr || !pack->Takes(group, bytes)) {
    Flush();
    pack = std::make_shared<Pack>(comm_, group, key, options);
    latest_ = pack;
  }
  comm_->recorder().Count(static_cast<int64_t>(group.size() - 1) * bytes, options.traffic);
  return std::make_unique<PackedWork>(std::move(pack), parts);
}

void GatherPacker::Flush() {
  if (const std::shared_ptr<Pack> pack = latest_.lock()) pack->Send();
}

}  // namespace starling
