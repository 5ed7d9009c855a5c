// The outer step of DiLoCo and its relatives. Workers train alone for some steps, from an anchor a.
// Then the outer gradient D says how far they have come, and a takes a step of gradient descent
// with momentum:
//
//   b <- mu b + D                  b = 0 at first
//   a <- a - eta (D + mu b)        without nesterov: a - eta b
//
// So eta = 1 and mu = 0 move the anchor to where the workers are.
//
// With MixingOptions::outer_step_on_host, a, b and D lie on the host, and x is copied to and fro.
#ifndef OPTIM_ALGORITHMS_DILOCO_OUTER_STEP_H_
#define OPTIM_ALGORITHMS_DILOCO_OUTER_STEP_H_

#include <cstdint>
#include <cstring>
#include <vector>

#include "absl/status/status.h"
#include "core/buffer.h"
#include "core/device/arena.h"
#include "core/device/device.h"
#include "core/device/extensions.h"
#include "core/layout.h"
#include "core/ops/ops.h"
#include "core/state.h"
#include "core/status.h"
#include "optim/worker.h"

namespace starling {

class OuterStep {
 public:
  // `config` is a message with the fields outer_lr (eta), outer_momentum (mu) and nesterov.
  template <typename Config>
  explicit OuterStep(const Config& config)
      : eta_(config.outer_lr()), mu_(config.outer_momentum()), nesterov_(config.nesterov()) {}

  // Begins at the anchor x, with b = 0. Returns RESOURCE_EXHAUSTED if a device has no room for a
  // and b. Without momentum there is no b. With `defers`, b on the host waits for its first use.
  absl::Status Start(Buffer x, const MixingOptions& mixing, bool defers = false) {
    is_apart_ = mixing.outer_step_on_host && x.place == Place::kDevice;
    place_ = is_apart_ ? Place::kHost : x.place;
    ASSIGN_OR_RETURN(anchor_, MakeArena(x.count, x.type, place_));
    momentum_ = Arena();
    if (mu_ != 0 && !(defers && place_ == Place::kHost)) {
      const DType type = has_narrow_momentum_ ? DType::kBF16 : x.type;
      ASSIGN_OR_RETURN(momentum_, MakeArena(x.count, type, place_));
    }
    return Move(x, anchor_.buffer());
  }

  // Before a Start that does not defer, it says whether b is to have bfloat16.
  void set_narrow_momentum(bool is_narrow) { has_narrow_momentum_ = is_narrow; }

  Place place() const { return place_; }
  bool is_apart() const { return is_apart_; }  // from x

  // A caller that moves a and b elsewhere says so afterwards, and gives the place of x.
  std::vector<Arena*> vectors() { return {&anchor_, &momentum_}; }
  void NoteMove(Place of_x) {
    place_ = anchor_.buffer().place;
    is_apart_ = place_ != of_x;
  }

  // Copies between x and the outer step's vectors.
  absl::Status Move(Buffer from, Buffer to) const {
    ops::Copy(from, to);
    return is_apart_ ? LinkedDevice()->Wait(CurrentQueue()) : absl::OkStatus();
  }

  // d <- a - x, where both hold the elements `range`.
  absl::Status Difference(const Range& range, Buffer x, Buffer d) const {
    if (is_apart_) RETURN_IF_ERROR(Move(x, d));
    ops::WeightedSum({{1, anchor(range)}, {-1, is_apart_ ? d : x}}, d);
    return absl::OkStatus();
  }

  // x <- (1 - blend) a + blend x. It may overwrite `d`.
  absl::Status Blend(const Range& range, double blend, Buffer x, Buffer d) const {
    if (blend == 0) return Move(anchor(range), x);
    if (is_apart_) RETURN_IF_ERROR(Move(x, d));
    const Buffer own = is_apart_ ? d : x;
    ops::WeightedSum({{1 - blend, anchor(range)}, {blend, own}}, own);
    return is_apart_ ? Move(d, x) : absl::OkStatus();
  }

  // Returns the elements `range` of a.
  Buffer anchor(const Range& range) const {
    return anchor_.buffer().Slice(range.offset, range.count);
  }

  // Returns a checksum of a, or 0 in most rounds, because it reads a whole model.
  double Checksum(int64_t round) const {
    if (!HasChecksum(round) || place_ != Place::kHost) return 0;
    const Buffer a = anchor_.buffer();
    return static_cast<double>(
        1 +
        (DigestBytes({static_cast<const char*>(a.data), static_cast<size_t>(a.bytes())}) >> 12));
  }

  // Returns another checksum, which a script's GPU can compute too: the sum of a's 64-bit words.
  double PortableChecksum(int64_t round) const {
    if (!HasChecksum(round)) return 0;
    const Buffer a = anchor_.buffer();
    uint64_t sum = 0;
    if (place_ == Place::kHost) {
      for (int64_t at = 0; at + 8 <= a.bytes(); at += 8) {
        uint64_t word = 0;
        std::memcpy(&word, static_cast<const char*>(a.data) + at, sizeof(word));
        sum += word;
      }
    } else if (auto* const device = DeviceAs<RunsNamedRules>(); device && a.data != nullptr) {
      device->RunRule({"sum_words", {}}, {a, {&sum, 1, DType::kI64}});
    } else {
      return 0;
    }
    constexpr uint64_t kModulus = (uint64_t{1} << 52) - 47;  // A double holds each remainder.
    return static_cast<double>(1 + sum % kModulus);
  }

  // Returns b, which is empty without momentum.
  Buffer momentum() {
    if (mu_ != 0 && momentum_.empty()) momentum_ = Arena(anchor_.count(), anchor_.buffer().type);
    return momentum_.buffer();
  }

  // Takes the step for the elements `range`, whose outer gradient is `scale` times `d`.
  void Take(const Range& range, Buffer d, double scale = 1) { Take(range, d, scale, mu_); }

  // Takes it with another momentum, which must be 0 if the config's is. At 0 it leaves b alone.
  void Take(const Range& range, Buffer d, double scale, double mu) {
    const Buffer a = anchor(range);
    if (mu == 0) return ops::Axpy(-eta_ * scale, d, a);
    const Buffer b = momentum().Slice(range.offset, range.count);
    ops::WeightedSum({{mu, b}, {scale, d}}, b);
    if (!nesterov_ && has_narrow_momentum_) return ops::WeightedSum({{1, a}, {-eta_, b}}, a);
    if (!nesterov_) return ops::Axpy(-eta_, b, a);
    ops::WeightedSum({{1, a}, {-eta_ * scale, d}, {-eta_ * mu, b}}, a);
  }

  // Sets b to 0.
  void Stop() {
    if (mu_ != 0) ops::Zero(momentum());
  }

  absl::Status VisitState(StateVisitor* visitor) {
    RETURN_IF_ERROR(visitor->Visit("anchor", anchor_.buffer()));
    return mu_ == 0 ? absl::OkStatus() : visitor->Visit("outer_momentum", momentum());
  }

 private:
  static bool HasChecksum(int64_t round) { return round % 64 == 1; }

  const double eta_, mu_;
  const bool nesterov_;
  bool has_narrow_momentum_ = false;
  bool is_apart_ = false;
  Place place_ = Place::kHost;
  Arena anchor_, momentum_;
};

}  // namespace starling

#endif  // OPTIM_ALGORITHMS_DILOCO_OUTER_STEP_H_
