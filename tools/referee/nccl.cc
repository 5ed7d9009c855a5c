// The functions of NCCL that PyTorch calls, with the rules of NCCL that scripts can break:
//
//   * Messages have no tags. Between two ranks they match in the order of their launches.
//   * A send ends when it has been received.
//   * The first send to a peer, or receive from it, blocks the host until the peer does its part.
//   * After an abort, what was to be received is garbage.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstring>
#include <functional>
#include <memory>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "tools/referee/gpu.h"
#include "tools/referee/reductions.h"

namespace referee {
namespace {

constexpr int kMostRanks = 16, kRemoteError = 6;

enum class Call { kSendOrReceive, kAllReduce, kBroadcast, kAllGather, kReduceScatter };

// The way from one rank to another, which holds one message at a time.
struct Channel {
  std::atomic<bool> has_sender, has_receiver;
  std::atomic<int64_t> posted, taken;
  size_t offset, bytes;
  Call call;
};

struct Member {
  SharedFile memory, next_board;
  int card, color, key;
  std::atomic<bool> has_aborted;
};

// What the ranks of a communicator share.
struct Board {
  std::atomic<int> arrivals;
  Member members[kMostRanks];
  Channel channels[kMostRanks][kMostRanks];  // from, to
};

struct Communicator {
  Board& board;
  const int rank, size;
  std::vector<int> memories = {};  // each rank's, opened
  int meetings = 0;

  bool aborted() const { return board.members[rank].has_aborted; }

  void Meet() {
    ++meetings;
    ++board.arrivals;
    while (board.arrivals < meetings * size && !aborted()) Pause();
  }
};

struct Transfer {
  Communicator* communicator;
  Call call;
  bool sends;
  int peer;
  const char* data;
  size_t bytes;
  int64_t ticket = 0;
  bool has_ended = false;

  Channel& channel() const {
    auto& channels = communicator->board.channels;
    return sends ? channels[communicator->rank][peer] : channels[peer][communicator->rank];
  }

  bool Advance() {
    Channel& way = channel();
    char* const values = Gpu::Get().Values(data);
    if (communicator->aborted()) {
      if (!sends) std::memset(values, 0xff, bytes);  // NaN in every floating-point type
      return true;
    }
    if (sends && ticket == 0) {
      way.offset = Gpu::Get().OffsetOf(data);
      way.bytes = bytes;
      way.call = call;
      ticket = ++way.posted;
    }
    if (sends) return way.taken >= ticket;
    if (way.posted == way.taken || communicator->board.members[peer].has_aborted) return false;
    if (way.call != call || way.bytes != bytes) Refuse("two ranks make different calls of NCCL");
    const ssize_t read =
        pread(communicator->memories[peer], values, bytes, static_cast<off_t>(way.offset));
    if (read != static_cast<ssize_t>(bytes)) Refuse("cannot read a peer's memory");
    ++way.taken;
    return true;
  }
};

// The calls between ncclGroupStart and ncclGroupEnd, which become one kernel.
struct Group {
  std::vector<Transfer> transfers;
  std::vector<std::function<void()>> endings;
  std::vector<Access> accesses;
  std::vector<void*> streams;

  void Uses(const char* data, size_t bytes, bool writes) {
    if (bytes > 0 && !Gpu::Get().Holds(data)) Refuse("NCCL was given host memory");
    accesses.push_back({data, bytes, writes});
  }

  void Connect() const {
    for (const Transfer& one : transfers) {
      if (one.call != Call::kSendOrReceive) continue;
      (one.sends ? one.channel().has_sender : one.channel().has_receiver) = true;
    }
    for (const Transfer& one : transfers) {
      while (one.call == Call::kSendOrReceive && !one.communicator->aborted() &&
             !(one.channel().has_sender && one.channel().has_receiver)) {
        Pause();
      }
    }
  }

  bool Advance() {
    std::set<std::tuple<Communicator*, bool, int>> busy;
    for (Transfer& one : transfers) {
      const std::tuple way(one.communicator, one.sends, one.peer);
      if (!one.has_ended && busy.count(way) == 0) one.has_ended = one.Advance();
      if (!one.has_ended) busy.insert(way);
    }
    if (!busy.empty()) return false;
    for (const auto& ending : endings) ending();
    return true;
  }
};

thread_local int depth = 0;
thread_local Group open_group;
std::atomic<bool> reports_lost_peers{false};

int Launch() {
  if (depth > 0 || open_group.transfers.empty()) return 0;
  const auto group = std::make_shared<Group>(std::exchange(open_group, {}));
  group->Connect();
  Gpu::Get().Launch(
      {group->transfers[0].communicator, group->accesses, [group] { return group->Advance(); }},
      group->streams);
  return 0;
}

int SendOrReceive(const Transfer& transfer, void* stream) {
  open_group.Uses(transfer.data, transfer.bytes, !transfer.sends);
  open_group.transfers.push_back(transfer);
  open_group.streams.push_back(stream);
  return Launch();
}

// Every rank gets `bytes` from each, and `finish` makes the result of these parts.
int Collective(Call call, const char* in, char* out, size_t bytes, Communicator* communicator,
               void* stream, const std::function<void(const char* parts, char* result)>& finish) {
  const size_t all = bytes * communicator->size;
  open_group.Uses(in, call == Call::kReduceScatter ? all : bytes, false);
  open_group.Uses(out, call == Call::kAllGather ? all : bytes, true);
  const auto parts = std::make_shared<std::vector<char>>(all + 1);
  for (int peer = 0; peer < communicator->size; ++peer) {
    const char* const theirs = in + (call == Call::kReduceScatter ? peer * bytes : 0);
    open_group.transfers.push_back({communicator, call, true, peer, theirs, bytes});
    open_group.transfers.push_back(
        {communicator, call, false, peer, &(*parts)[peer * bytes], bytes});
  }
  open_group.endings.emplace_back([=] { finish(parts->data(), Gpu::Get().Values(out)); });
  open_group.streams.push_back(stream);
  return Launch();
}

int Reduction(Call call, const char* in, char* out, size_t count, int type, int operation,
              Communicator* communicator, void* stream) {
  return Collective(call, in, out, count * SizeOfType(type), communicator, stream,
                    [=](const char* parts, char* result) {
                      Reduce(type, operation, parts, communicator->size, count, result);
                    });
}

Communicator* Join(const SharedFile& board, int rank, int size, int card) {
  if (size > kMostRanks) Refuse("a communicator has too many ranks");
  auto* const joined = new Communicator{*static_cast<Board*>(board.Map(sizeof(Board))), rank, size};
  Member* const members = joined->board.members;
  members[rank].memory = Gpu::Get().file();
  members[rank].card = card;
  joined->Meet();
  for (int peer = 0; peer < size; ++peer) {
    if (peer != rank && members[peer].card == card) Refuse("two ranks of NCCL share a GPU");
    joined->memories.push_back(open(members[peer].memory.Path().c_str(), O_RDONLY | O_CLOEXEC));
  }
  joined->Meet();
  return joined;
}

bool IsLost(const Member& member) {
  return member.has_aborted || access(member.memory.Path().c_str(), F_OK) != 0;
}

}  // namespace

struct UniqueId {
  SharedFile board;
  char rest[128 - sizeof(SharedFile)];
};

// NOLINTBEGIN(readability-identifier-naming)
extern "C" {

void RefereeReportLostPeers() { reports_lost_peers = true; }

int ncclGetUniqueId(UniqueId* id) {
  *id = {SharedFile::New(sizeof(Board)), {}};
  return 0;
}
int ncclCommInitRankConfig(Communicator** made, int size, UniqueId id, int rank) {
  *made = Join(id.board, rank, size, CurrentCard());
  return 0;
}
int ncclCommSplit(Communicator* parent, int color, int key, Communicator** made) {
  Member* const members = parent->board.members;
  Member& own = members[parent->rank];
  own.color = color;
  own.key = key;
  own.next_board = SharedFile::New(sizeof(Board));
  parent->Meet();
  std::set<std::pair<int, int>> order;
  for (int rank = 0; rank < parent->size; ++rank) {
    if (members[rank].color == color) order.emplace(members[rank].key, rank);
  }
  const SharedFile board = members[order.begin()->second].next_board;
  parent->Meet();
  const auto rank = static_cast<int>(std::distance(order.begin(), order.find({key, parent->rank})));
  *made = color < 0 ? nullptr : Join(board, rank, static_cast<int>(order.size()), own.card);
  return 0;
}
int ncclCommCount(Communicator* communicator, int* size) {
  *size = communicator->size;
  return 0;
}
int ncclCommUserRank(Communicator* communicator, int* rank) {
  *rank = communicator->rank;
  return 0;
}
int ncclCommGetAsyncError(Communicator* communicator, int* error) {
  const Member* const members = communicator->board.members;
  const bool fails = reports_lost_peers && Gpu::Get().Runs(communicator) &&
                     std::any_of(members, members + communicator->size, IsLost);
  *error = fails ? kRemoteError : 0;
  return 0;
}
int ncclCommAbort(Communicator* communicator) {
  communicator->board.members[communicator->rank].has_aborted = true;
  return 0;
}
int ncclCommRevoke(Communicator* communicator) { return ncclCommAbort(communicator); }
int ncclCommFinalize(Communicator* communicator) {
  while (Gpu::Get().Runs(communicator)) Pause();
  return 0;
}
int ncclCommDestroy(Communicator* communicator) {
  ncclCommFinalize(communicator);
  for (const int memory : std::exchange(communicator->memories, {})) close(memory);
  return 0;
}
int ncclCommRegister(Communicator* /*communicator*/, void* data, size_t /*bytes*/, void** handle) {
  *handle = data;
  return 0;
}
int ncclCommDeregister() { return 0; }
const char* ncclGetLastError() { return ""; }

int ncclGroupStart() {
  ++depth;
  return 0;
}
int ncclGroupEnd() {
  --depth;
  return Launch();
}
int ncclSend(const char* data, size_t count, int type, int peer, Communicator* on, void* stream) {
  return SendOrReceive({on, Call::kSendOrReceive, true, peer, data, count * SizeOfType(type)},
                       stream);
}
int ncclRecv(const char* data, size_t count, int type, int peer, Communicator* on, void* stream) {
  return SendOrReceive({on, Call::kSendOrReceive, false, peer, data, count * SizeOfType(type)},
                       stream);
}
int ncclAllReduce(const char* in, char* out, size_t count, int type, int operation,
                  Communicator* on, void* stream) {
  return Reduction(Call::kAllReduce, in, out, count, type, operation, on, stream);
}
int ncclReduceScatter(const char* in, char* out, size_t count, int type, int operation,
                      Communicator* on, void* stream) {
  return Reduction(Call::kReduceScatter, in, out, count, type, operation, on, stream);
}
int ncclAllGather(const char* in, char* out, size_t count, int type, Communicator* on,
                  void* stream) {
  const size_t bytes = count * SizeOfType(type);
  return Collective(
      Call::kAllGather, in, out, bytes, on, stream,
      [=](const char* parts, char* all) { std::memcpy(all, parts, bytes * on->size); });
}
int ncclBroadcast(const char* in, char* out, size_t count, int type, int root, Communicator* on,
                  void* stream) {
  const size_t bytes = count * SizeOfType(type);
  return Collective(
      Call::kBroadcast, in, out, bytes, on, stream,
      [=](const char* parts, char* own) { std::memcpy(own, parts + root * bytes, bytes); });
}
int ncclBcast(char* data, size_t count, int type, int root, Communicator* on, void* stream) {
  return ncclBroadcast(data, data, count, type, root, on, stream);
}

}  // extern "C"
// NOLINTEND(readability-identifier-naming)

}  // namespace referee
