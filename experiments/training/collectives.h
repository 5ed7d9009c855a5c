// Small questions that the workers answer together beside training: sums of what they have, and
// lists of it. Their messages count as measurement traffic.
#ifndef EXPERIMENTS_TRAINING_COLLECTIVES_H_
#define EXPERIMENTS_TRAINING_COLLECTIVES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "comm/communicator.h"
#include "comm/streams.h"
#include "core/buffer.h"
#include "core/layout.h"

namespace starling {

// One worker's part in them. Every member must make the same calls in the same order. An error is
// that of an exchange: a member has failed, or has not answered within the deadline.
class Collectives {
 public:
  // At first all workers are members. `comm` is not owned. `deadline` is that of each exchange, and
  // `stream` names the messages.
  Collectives(Communicator* comm, absl::Duration deadline, uint16_t stream = kCollectivesStream);

  // From now on only these workers are members. This one is among them, and ranks are sorted. The
  // first one leads, until SetLeader names another.
  void SetMembers(const std::vector<int>& ranks);
  void SetLeader(int rank) { leader_ = rank; }

  Communicator* comm() const { return comm_; }
  const std::vector<int>& members() const { return members_; }
  int64_t position() const;  // of this worker among the members

  // Whether this worker is the leader. This one does for all what needs to be done once, such
  // as to report a measurement.
  bool leads() const { return comm_->rank() == leader_; }

  // Where workers can be lost in mid-step (comm/live), a sum may be without some members. In
  // kCollectivesStream it then fails with UNAVAILABLE in all that stay.
  int64_t counted() const { return static_cast<int64_t>(members_.size()) - lost_; }  // in the last

  // Replaces `values` by their sum over the members. A long vector goes piece by piece, so that the
  // all-reduce needs little memory of its own.
  absl::Status Sum(Buffer values);

  // The same for a vector that lies in memory as `layout` says, bucket by bucket. This works also
  // between replicas of a model that are cut into stages in different ways.
  absl::Status SumBuckets(const Layout& layout, Buffer values);

  // Returns what each member has passed as `own`, in the order of members().
  absl::StatusOr<std::vector<double>> Gather(double own);

  // The same for all 64 bits of a number, of which a double holds 53. `patience` is added to the
  // deadline, for a member that has long work to do first.
  absl::StatusOr<std::vector<uint64_t>> GatherBits(uint64_t own,
                                                   absl::Duration patience = absl::ZeroDuration());

  // The same for texts of any length.
  absl::StatusOr<std::vector<std::string>> GatherBytes(const std::string& own);

  // Returns, for each of `own`, whether all members have passed the same number there. The messages
  // do not grow with the number of members.
  absl::StatusOr<std::vector<bool>> AllEqual(absl::Span<const uint64_t> own);

 private:
  // Sums `pieces` of `values`, of which `at_a_time` are in flight.
  absl::Status SumPieces(absl::Span<const Range> pieces, size_t at_a_time, Buffer values,
                         absl::Duration deadline);

  Communicator* const comm_;
  const absl::Duration deadline_;
  const uint16_t stream_;
  std::vector<int> members_;
  int leader_ = 0;
  int64_t lost_ = 0;
  int64_t round_ = 0;  // counts the sums, to tell their messages apart
};

}  // namespace starling

#endif  // EXPERIMENTS_TRAINING_COLLECTIVES_H_
