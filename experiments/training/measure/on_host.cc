#include "experiments/training/measure/on_host.h"

#include <algorithm>

#include "core/device/host_state.h"
#include "core/digest.h"
#include "core/status.h"

namespace starling {

absl::Status ReadOnHost(Buffer values, absl::FunctionRef<void(Buffer)> read) {
  constexpr int64_t kPiece = 1 << 20;
  for (int64_t begin = 0; begin < values.count; begin += kPiece) {
    HostState host(nullptr);
    ASSIGN_OR_RETURN(const Buffer piece,
                     host.OnHost(values.Slice(begin, std::min(kPiece, values.count - begin))));
    read(piece);
  }
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> DigestOnHost(Buffer values) {
  Digester digester;
  RETURN_IF_ERROR(
      ReadOnHost(values, [&](Buffer piece) { digester.AddBytes(piece.data, piece.bytes()); }));
  return digester.value();
}

absl::Status BrieflyOnHost::Visit(absl::string_view name, Buffer state) {
  HostState host(visitor_);
  RETURN_IF_ERROR(host.Visit(name, state));
  return access_ == Access::kWrite ? host.PutBack() : absl::OkStatus();
}

absl::Status BrieflyOnHost::VisitTensor(absl::string_view name, absl::Span<const int64_t> shape,
                                        Buffer state) {
  HostState host(visitor_);
  RETURN_IF_ERROR(host.VisitTensor(name, shape, state));
  return access_ == Access::kWrite ? host.PutBack() : absl::OkStatus();
}

}  // namespace starling
