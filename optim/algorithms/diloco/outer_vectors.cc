#include "optim/algorithms/diloco/outer_vectors.h"

#include <cmath>
#include <utility>

#include "core/device/arena.h"
#include "core/device/device.h"
#include "core/device/extensions.h"
#include "core/ops/ops.h"
#include "core/status.h"
#include "optim/algorithms/diloco/sweep_kernel.h"
#include "optim/row_squares.h"

namespace starling {
namespace {

constexpr int64_t kProgressDots = 3;

// Returns the elements `part` of `values`, which are the elements `whole`.
Buffer PartOf(Buffer values, const Range& whole, const Range& part) {
  return values.Slice(part.offset - whole.offset, part.count);
}

absl::StatusOr<Arena> MakeDeviceDots(DType type, Place place) {
  if (place != Place::kDevice || DeviceAs<RunsNamedRules>() == nullptr) return Arena();
  return MakeArena(kProgressDots, type, place);
}

// A device has the norm of D_i, and may have that of b and their product.
template <typename T>
absl::StatusOr<ProgressDots> Download(Buffer results) {
  T values[kProgressDots] = {};
  ops::Copy(results, {values, results.count, results.type});
  RETURN_IF_ERROR(LinkedDevice()->Wait(CurrentQueue()));
  const double norm_of_d = values[0];
  const double norm_of_b = values[1];
  return ProgressDots{norm_of_d * norm_of_d, values[2], norm_of_b * norm_of_b};
}

}  // namespace

absl::Status OuterVectors::Start(const Worker& worker, const StreamedPieces* pieces, Buffer x,
                                 absl::Span<const DType> stored_types) {
  pieces_ = pieces;
  x_ = x;
  const auto* const device = x.place == Place::kDevice ? DeviceAs<ScattersVectors>() : nullptr;
  is_x_scattered_ = device != nullptr && device->IsScattered(x);
  const Compressor* const compressor = worker.mixing.compressor;
  has_narrow_state_ = allows_narrow_state_ && x.type == DType::kF32 && compressor != nullptr &&
                      compressor->residual() != Compressor::Residual::kLasting;
  outer_.set_narrow_momentum(has_narrow_state_);
  RETURN_IF_ERROR(outer_.Start(x, worker.mixing));
  ASSIGN_OR_RETURN(start_, MakeArena(x.count, x.type, place()));
  RETURN_IF_ERROR(outer_.Move(x, start()));
  stored_types_.assign(stored_types.begin(), stored_types.end());
  rounding_ = WeightRounding(pieces->layout(), stored_types_);
  RETURN_IF_ERROR(rounding_.Prepare(place()));
  shares_scratch_ = compressor != nullptr;  // Only messages stay in flight then.
  const int64_t scratch = shares_scratch_ ? pieces->largest() : x.count;
  ASSIGN_OR_RETURN(scratch_, MakeArena(scratch, x.type, place()));
  ASSIGN_OR_RETURN(device_dots_, MakeDeviceDots(x.type, place()));
  return absl::OkStatus();
}

absl::Status OuterVectors::UseAverage(ExactAverage* average) {
  average_ = average;
  sweeps_.reset();
  if (average->encodes_ahead() && x_.place != Place::kVirtual) {
    sweeps_.emplace(pieces_->layout(), x_.type);
  }
  return has_narrow_state_ ? average->NarrowResidual() : absl::OkStatus();
}

absl::Status OuterVectors::MoveTo(Place target) {
  if (target == place()) return absl::OkStatus();
  ASSIGN_OR_RETURN(Arena scratch, MakeArena(scratch_.count(), x_.type, target));
  ASSIGN_OR_RETURN(Arena device_dots, MakeDeviceDots(x_.type, target));
  WeightRounding rounding(pieces_->layout(), stored_types_);
  RETURN_IF_ERROR(rounding.Prepare(target));
  std::vector<Arena*> vectors = outer_.vectors();
  vectors.push_back(&start_);
  vectors.push_back(average_->residual());
  std::vector<Arena> others = std::exchange(left_on_host_, {});
  for (size_t i = others.size(); i < vectors.size(); ++i) {
    const Buffer vector = vectors[i]->buffer();
    ASSIGN_OR_RETURN(others.emplace_back(), MakeArena(vector.count, vector.type, target));
  }
  for (size_t i = 0; i < vectors.size(); ++i) {
    if (!vectors[i]->empty()) ops::Copy(vectors[i]->buffer(), others[i].buffer());
  }
  RETURN_IF_ERROR(LinkedDevice()->Wait(CurrentQueue()));
  for (size_t i = 0; i < vectors.size(); ++i) std::swap(*vectors[i], others[i]);
  if (target == Place::kDevice) left_on_host_ = std::move(others);
  rounding_ = std::move(rounding);
  outer_.NoteMove(x_.place);
  scratch_ = std::move(scratch);
  device_dots_ = std::move(device_dots);
  return absl::OkStatus();
}

Buffer OuterVectors::WideMomentumOf(const Range& range, Buffer scratch) {
  if (!has_narrow_state_) return MomentumOf(range);
  const Buffer wide = scratch.Slice(0, range.count);
  ops::Convert(MomentumOf(range), wide);
  return wide;
}

// It holds a piece of x, of D_i or of the mean.
Buffer OuterVectors::Scratch(int piece) const {
  const Range& range = pieces_->range(piece);
  return scratch_.buffer().Slice(shares_scratch_ ? 0 : range.offset, range.count);
}

// Returns x itself if it is one vector beside the state.
absl::StatusOr<Buffer> OuterVectors::LoadX(int piece) {
  const Range& range = pieces_->range(piece);
  const Buffer x = x_.Slice(range.offset, range.count);
  if (x.place == place() && !is_x_scattered_) return x;
  RETURN_IF_ERROR(outer_.Move(x, Scratch(piece)));
  return Scratch(piece);
}

absl::Status OuterVectors::StoreX(int piece, Buffer values) {
  const Range& range = pieces_->range(piece);
  const Buffer x = x_.Slice(range.offset, range.count);
  return values.data == x.data ? absl::OkStatus() : outer_.Move(values, x);
}

void OuterVectors::SubtractX(const Range& range, Buffer x, double scale) {
  const Buffer start = StartOf(range);
  ops::WeightedSum({{1, start}, {-1, x}}, start);
  if (scale != 1) ops::Scale(scale, start);
}

void OuterVectors::RestartFrom(const Range& range, double own_share, Buffer d) {
  const Buffer start = StartOf(range);
  ops::Copy(start, d);
  ops::WeightedSum({{1, outer_.anchor(range)}, {-own_share, d}}, start);
  rounding_.Round(range, start);
}

void OuterVectors::ApplyMeanTo(const Range& range, Buffer x) {
  const Buffer start = StartOf(range);
  const Buffer anchor = outer_.anchor(range);
  SubtractX(range, x, 1);
  ops::WeightedSum({{1, anchor}, {-1, start}}, x);
  if (rounding_.rounds_any()) {  // s_i - x_i must stay what the local steps have made it.
    rounding_.Round(range, x);
    ops::Add(x, start);
  } else {
    ops::Copy(anchor, start);
  }
}

void OuterVectors::AddDots(const Range& range, Dots wanted, ProgressDots* dots) {
  if (wanted == Dots::kNone) return;
  const Buffer d = StartOf(range);
  dots->dd += ops::Dot(d, d);
  if (wanted != Dots::kWithMomentum) return;
  const Buffer b = WideMomentumOf(range, scratch_.buffer());
  dots->db += ops::Dot(d, b);
  dots->bb += ops::Dot(b, b);
}

void OuterVectors::AddDotsOfPiece(int piece, Dots wanted) {
  if (wanted == Dots::kNone) return;
  const Range& range = pieces_->range(piece);
  if (!device_dots_.empty()) {
    std::vector<Buffer> buffers = {device_dots_.buffer(), StartOf(range)};
    if (wanted == Dots::kWithMomentum) {
      buffers.push_back(MomentumOf(range));
    }
    const bool is_first = std::exchange(are_device_dots_stale_, false);
    DeviceAs<RunsNamedRules>()->RunRule({is_first ? "set_dots" : "add_dots", {}}, buffers);
  } else if (place() == Place::kHost) {  // By tensor, no bit depends on the buckets.
    for (const TensorInfo& tensor : TensorsIn(pieces_->layout(), range)) {
      AddDots({tensor.offset, tensor.count}, wanted, &dots_);
    }
  } else {
    AddDots(range, wanted, &dots_);
  }
}

absl::StatusOr<ProgressDots> OuterVectors::TakeDots(Dots wanted) {
  if (std::exchange(are_device_dots_stale_, true)) return std::exchange(dots_, {});
  may_be_encoding_ = false;
  const Buffer results = device_dots_.buffer().Slice(0, wanted == Dots::kNorm ? 1 : kProgressDots);
  return results.type == DType::kF64 ? Download<double>(results) : Download<float>(results);
}

// A restart leaves D_i in the chunk's scratch.
void OuterVectors::SweepChunk(const SweptChunk& chunk, Buffer x, const Progress* progress,
                              const Restart* restart) {
  const Range& range = chunk.elements;
  const SweptVectors vectors{x, StartOf(range), outer_.anchor(range)};
  const Buffer d = chunk.scratch;
  if (restart == nullptr) {
    const Buffer b = progress->dots == Dots::kWithMomentum ? WideMomentumOf(range, d) : Buffer();
    chunk.dots->Add(FusedProgress(vectors, progress->scale, b));
    return;
  }
  if (progress == nullptr) {
    FusedRestart(vectors, restart->own_share, d);
  } else {
    chunk.dots->dd += FusedProgressAndRestart(vectors, progress->scale, restart->own_share, d);
  }
  if (rounding_.rounds_any()) {
    rounding_.Round(range, vectors.start);
    ops::Copy(vectors.start, x);
  }
  if (restart->row_weights != nullptr) restart->row_weights->ApplyTo(chunk.tensor, range, d);
}

// The pieces share the scratch vector, whose elements between two tensors would enter the residual.
void OuterVectors::ClearPadding(int piece, Buffer values) const {
  const Range& whole = pieces_->range(piece);
  int64_t end = whole.offset;
  for (const TensorInfo& tensor : TensorsIn(pieces_->layout(), whole)) {
    ops::Zero(PartOf(values, whole, {end, tensor.offset - end}));
    end = tensor.offset + tensor.count;
  }
  ops::Zero(PartOf(values, whole, {end, whole.offset + whole.count - end}));
}

// The scratch vector holds D_i.
absl::Status OuterVectors::Encode(int piece, const Restart& restart) {
  if (restart.forgets_errors) average_->ForgetErrorsOf(piece);
  if (average_->encodes_ahead()) return average_->Encode(restart.round, piece, Scratch(piece));
  return average_->Begin(restart.round, piece, Scratch(piece));
}

absl::Status OuterVectors::SweepByChunks(int piece, const Progress* progress,
                                         const Restart* restart) {
  const Range& whole = pieces_->range(piece);
  const Buffer d = Scratch(piece);
  Buffer x = d;
  if (progress != nullptr || x_.place == Place::kHost) {
    ASSIGN_OR_RETURN(x, LoadX(piece));
  }
  dots_.Add(sweeps_->Sweep(piece, [&](const SweptChunk& chunk) {
    SweepChunk(chunk, PartOf(x, whole, chunk.elements), progress, restart);
    if (restart != nullptr) ops::Copy(chunk.scratch, PartOf(d, whole, chunk.elements));
  }));
  if (restart == nullptr) return absl::OkStatus();
  if (x_.place != Place::kHost) RETURN_IF_ERROR(StoreX(piece, StartOf(whole)));
  ClearPadding(piece, d);
  return Encode(piece, *restart);
}

absl::Status OuterVectors::SweepWholePiece(int piece, const Progress* progress,
                                           const Restart* restart) {
  const Range& range = pieces_->range(piece);
  if (progress != nullptr) {
    ASSIGN_OR_RETURN(const Buffer x, LoadX(piece));
    SubtractX(range, x, progress->scale);
    AddDotsOfPiece(piece, progress->dots);
  }
  if (restart == nullptr) return absl::OkStatus();
  const Buffer d = Scratch(piece);
  RestartFrom(range, restart->own_share, d);
  RETURN_IF_ERROR(outer_.Move(StartOf(range), x_.Slice(range.offset, range.count)));
  if (restart->row_weights != nullptr) RETURN_IF_ERROR(restart->row_weights->Apply(piece, d));
  may_be_encoding_ = true;
  return Encode(piece, *restart);
}

absl::StatusOr<ProgressDots> OuterVectors::Sweep(const Turn& turn, const Progress* progress,
                                                 const Restart* restart) {
  for (const int piece : pieces_->Of(turn)) {
    RETURN_IF_ERROR(by_chunks() ? SweepByChunks(piece, progress, restart)
                                : SweepWholePiece(piece, progress, restart));
  }
  return TakeDots(progress == nullptr ? Dots::kNone : progress->dots);
}

absl::StatusOr<ProgressDots> OuterVectors::TakeProgress(const Turn& turn,
                                                        const Progress& progress) {
  return Sweep(turn, &progress, nullptr);
}

void OuterVectors::DiscardProgress(const Turn& turn) {
  for (const int piece : pieces_->Of(turn)) ops::Zero(StartOf(pieces_->range(piece)));
}

absl::Status OuterVectors::RestartInterval(const Turn& turn, const Restart& restart) {
  return Sweep(turn, nullptr, &restart).status();
}

absl::StatusOr<ProgressDots> OuterVectors::TakeProgressAndRestart(const Turn& turn,
                                                                  const Progress& progress,
                                                                  const Restart& restart) {
  return Sweep(turn, &progress, &restart);
}

absl::Status OuterVectors::SendMessages(int64_t round, const Turn& turn) {
  const absl::Span<const int> pieces = pieces_->Of(turn);
  if (std::exchange(may_be_encoding_, false)) return average_->BeginEncoded(round, pieces);
  return average_->BeginComplete(round, pieces);
}

absl::Status OuterVectors::ReceiveMean(int piece, double scale, double momentum, bool applies) {
  const bool is_encoded = average_->encodes_ahead();
  RETURN_IF_ERROR(is_encoded ? average_->EndEncoded(piece) : average_->End(piece));
  if (!average_->counted_any(piece)) return applies ? ApplyMeanToPiece(piece) : absl::OkStatus();
  const Range& whole = pieces_->range(piece);
  const Buffer mean = Scratch(piece);
  if (is_encoded) RETURN_IF_ERROR(average_->DecodeTo(piece, mean));
  if (!by_chunks()) {
    outer_.Take(whole, mean, scale, momentum);
    return absl::OkStatus();
  }
  sweeps_->Sweep(piece, [&](const SweptChunk& chunk) {
    const Range& range = chunk.elements;
    outer_.Take(range, PartOf(mean, whole, range), scale, momentum);
    if (applies) ApplyMeanToChunk(range, x_.Slice(range.offset, range.count));
  });
  return absl::OkStatus();
}

absl::Status OuterVectors::VisitMean(int piece, double scale, double momentum, bool repeats,
                                     StateVisitor* visitor) {
  RETURN_IF_ERROR(average_->VisitMean(piece, Scratch(piece), repeats, visitor));
  if (repeats) outer_.Take(pieces_->range(piece), Scratch(piece), scale, momentum);
  return absl::OkStatus();
}

void OuterVectors::ApplyMeanToChunk(const Range& range, Buffer x) {
  if (rounding_.rounds_any()) return ApplyMeanTo(range, x);
  FusedApplyMean({x, StartOf(range), outer_.anchor(range)});
}

absl::Status OuterVectors::ApplyMeanToPiece(int piece) {
  const Range& whole = pieces_->range(piece);
  ASSIGN_OR_RETURN(const Buffer x, LoadX(piece));
  if (by_chunks()) {
    sweeps_->Sweep(piece, [&](const SweptChunk& chunk) {
      ApplyMeanToChunk(chunk.elements, PartOf(x, whole, chunk.elements));
    });
  } else {
    ApplyMeanTo(whole, x);
  }
  return StoreX(piece, x);
}

absl::Status OuterVectors::ApplyMean(const Turn& turn) {
  for (const int piece : pieces_->Of(turn)) RETURN_IF_ERROR(ApplyMeanToPiece(piece));
  return absl::OkStatus();
}

absl::Status OuterVectors::ResetToAnchor() {
  const Range all{0, x_.count};
  ops::Copy(outer_.anchor(all), start());
  rounding_.Round(all, start());
  return outer_.Move(start(), x_);
}

double OuterVectors::NormOfAnchor() const {
  const Buffer anchor = outer_.anchor({0, x_.count});
  return std::sqrt(ops::Dot(anchor, anchor));
}

}  // namespace starling
