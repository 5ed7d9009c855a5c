#include "optim/row_squares.h"

#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "core/device/host_detour.h"
#include "core/state.h"
#include "core/status.h"

namespace starling {
namespace {

// A tensor's values, from which its row squares follow.
struct Moments {
  Buffer values;
  bool are_squares = false;
};

// Collects an optimizer's state by name.
class StateIndex final : public StateVisitor {
 public:
  absl::Status Visit(absl::string_view name, Buffer state) override {
    states_[std::string(name)] = state;
    return absl::OkStatus();
  }
  absl::Status VisitBytes(absl::string_view, std::string*) override { return absl::OkStatus(); }

  Moments MomentsOf(const TensorInfo& tensor, const Layout& layout, Buffer gradient) const {
    // Muon shows the state of the tensors that it leaves to Adam one by one.
    if (const Buffer own = Find(absl::StrCat("rest/v/", tensor.name)); own.count == tensor.count) {
      return {own, true};
    }
    if (const Buffer whole = Find("v"); whole.count == layout.size) {
      return {whole.Slice(tensor.offset, tensor.count), true};
    }
    const Buffer momentum = Find("momentum");
    const Buffer whole = momentum.count == layout.size ? momentum : gradient;
    return {whole.Slice(tensor.offset, tensor.count), false};
  }

 private:
  Buffer Find(const std::string& name) const {
    const auto found = states_.find(name);
    return found == states_.end() ? Buffer() : found->second;
  }

  std::map<std::string, Buffer> states_;
};

template <typename T>
void AppendMeans(const Moments& moments, int64_t columns, std::vector<float>* squares) {
  const absl::Span<T> values = moments.values.as<T>();
  for (int64_t begin = 0; begin < moments.values.count; begin += columns) {
    double sum = 0;
    for (const double value : values.subspan(begin, columns)) {
      sum += moments.are_squares ? value : value * value;
    }
    squares->push_back(static_cast<float>(sum / static_cast<double>(columns)));
  }
}

absl::Status AppendRows(Moments moments, int64_t columns, HostDetour* detour,
                        std::vector<float>* squares) {
  const auto append = [&](absl::Span<const Buffer> on_host) {
    moments.values = on_host[0];
    if (moments.values.type == DType::kF64) {
      AppendMeans<double>(moments, columns, squares);
    } else {
      AppendMeans<float>(moments, columns, squares);
    }
    return absl::OkStatus();
  };
  if (moments.values.place == Place::kHost) return append({moments.values});
  if (moments.values.place == Place::kDevice) {
    return detour->Run({{moments.values, HostDetour::Access::kRead}}, append);
  }
  squares->resize(squares->size() + moments.values.count / columns);
  return absl::OkStatus();
}

}  // namespace

int64_t RowsOf(const TensorInfo& tensor) {
  if (tensor.count == 0) return 0;
  return tensor.shape.empty() ? 1 : tensor.shape[0];
}

absl::Span<const TensorInfo> TensorsIn(const Layout& layout, const Range& range) {
  const auto index_from = [&layout](int64_t offset) {
    const auto is_before = [offset](const TensorInfo& tensor) { return tensor.offset < offset; };
    const auto found =
        std::partition_point(layout.tensors.begin(), layout.tensors.end(), is_before);
    return static_cast<size_t>(found - layout.tensors.begin());
  };
  const size_t first = index_from(range.offset);
  const size_t end = index_from(range.offset + range.count);
  return absl::MakeConstSpan(layout.tensors).subspan(first, end - first);
}

absl::Status AppendRowSquares(Optimizer* optimizer, const Layout& layout, Buffer gradient,
                              const Range& range, std::vector<float>* squares) {
  StateIndex index;
  RETURN_IF_ERROR(optimizer->VisitState(&index));
  HostDetour detour;
  for (const TensorInfo& tensor : layout.tensors) {
    const int64_t begin = std::max<int64_t>(range.offset - tensor.offset, 0);
    const int64_t end = std::min(range.offset + range.count - tensor.offset, tensor.count);
    if (begin >= end) continue;
    Moments moments = index.MomentsOf(tensor, layout, gradient);
    moments.values = moments.values.Slice(begin, end - begin);
    RETURN_IF_ERROR(AppendRows(moments, tensor.count / RowsOf(tensor), &detour, squares));
  }
  return absl::OkStatus();
}

}  // namespace starling
