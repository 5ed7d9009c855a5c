#include "experiments/training/run/run_start.h"

#include <string>
#include <vector>

#include "comm/streams.h"
#include "core/buffer.h"
#include "core/status.h"

namespace starling {
namespace {

// The most bytes that a message can have. A path has at most 4096 bytes on Linux.
constexpr int64_t kMostBytes = 3 * 4096;

}  // namespace

absl::StatusOr<RunStart> ShareStart(const RunStart& start, absl::Span<const int> workers,
                                    Communicator* comm) {
  const int lead = workers[0];
  const bool leads = comm->rank() == lead;
  std::string bytes = start.SerializeAsString();
  if (!leads) bytes.resize(kMostBytes);
  const MessageKey key{kRunStartStream, 0, 0, 0};
  const Buffer message{bytes.data(), static_cast<int64_t>(bytes.size()), DType::kByte,
                       Place::kHost};
  std::vector<Send> sends;
  std::vector<Receive> receives;
  if (!leads) receives.push_back({lead, key, message});
  for (int worker : workers) {
    if (leads && worker != lead) sends.push_back({worker, key, message});
  }
  ExchangeOptions options;
  options.traffic = Traffic::kMeasurement;
  ASSIGN_OR_RETURN(const auto work, comm->Exchange(sends, receives, options));
  RETURN_IF_ERROR(work->Wait());
  if (!leads) bytes.resize(work->arrivals()[0].count);
  RunStart shared;
  CHECK(shared.ParseFromString(bytes));
  return shared;
}

}  // namespace starling
