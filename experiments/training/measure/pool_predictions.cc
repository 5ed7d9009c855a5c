#include "experiments/training/measure/pool_predictions.h"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "core/buffer.h"
#include "core/status.h"

namespace starling {
namespace {

// Returns the place, the type and the shape of each member's array that has rows, by place.
absl::StatusOr<std::vector<std::vector<int64_t>>> GatherShapes(Collectives* all, int place,
                                                               const PredictedArray& array) {
  std::vector<int64_t> own = {place, static_cast<int64_t>(array.type)};
  own.insert(own.end(), array.shape.begin(), array.shape.end());
  const size_t bytes = array.rows() == 0 ? 0 : own.size() * sizeof(int64_t);
  ASSIGN_OR_RETURN(const std::vector<std::string> texts,
                   all->GatherBytes(std::string(reinterpret_cast<const char*>(own.data()), bytes)));
  std::vector<std::vector<int64_t>> shapes;
  for (const std::string& text : texts) {
    if (text.empty()) continue;
    std::memcpy(shapes.emplace_back(text.size() / sizeof(int64_t)).data(), text.data(),
                text.size());
  }
  std::sort(shapes.begin(), shapes.end());
  return shapes;
}

absl::Status PoolArray(Collectives* all, int place, PredictedArray* array) {
  ASSIGN_OR_RETURN(const auto shapes, GatherShapes(all, place, *array));
  PredictedArray whole;
  int64_t own_begin = 0;
  for (const std::vector<int64_t>& shape : shapes) {
    if (shape[0] == place) own_begin = whole.count();
    RETURN_IF_ERROR(whole.Extend(static_cast<DType>(shape[1]), absl::MakeSpan(shape).subspan(2)));
  }
  // Only sums notice a worker that is lost on the way. They are exact, since the others add zeros,
  // and they go piece by piece, so that one member alone needs memory for the whole.
  constexpr int64_t kPiece = 1 << 18;
  const int64_t own_end = own_begin + array->count();
  std::vector<double> piece;
  for (int64_t begin = 0; begin < whole.count(); begin += kPiece) {
    const int64_t end = std::min(begin + kPiece, whole.count());
    piece.assign(end - begin, 0.0);
    for (int64_t i = std::max(begin, own_begin); i < std::min(end, own_end); ++i) {
      piece[i - begin] = array->values[i - own_begin];
    }
    RETURN_IF_ERROR(all->Sum(AsBuffer(absl::MakeSpan(piece))));
    if (all->position() == 0) whole.values.insert(whole.values.end(), piece.begin(), piece.end());
  }
  *array = all->position() == 0 ? std::move(whole) : PredictedArray();
  return absl::OkStatus();
}

}  // namespace

absl::Status PoolPredictions(Collectives* all, int place, Predictions* predictions) {
  RETURN_IF_ERROR(PoolArray(all, place, &predictions->outputs));
  return PoolArray(all, place, &predictions->targets);
}

}  // namespace starling
