#include "optim/bucket_messages.h"

#include "core/random/random.h"
#include "core/status.h"

namespace starling {

absl::Status CompressorsNeedHostMemory() {
  return absl::FailedPreconditionError(
      "mixing.compressor works on the host's memory, and the parameters are on a device: leave it "
      "out, or use a backend whose workers compute on the host");
}

absl::Status CheckTensors(const Compressor& compressor, const Layout& layout, DType type) {
  for (const TensorInfo& tensor : layout.tensors) {
    RETURN_IF_ERROR(compressor.CheckTensor(tensor, type));
  }
  return absl::OkStatus();
}

BucketMessages::BucketMessages(const Worker& worker, uint16_t stream, DType type)
    : compressor_(*worker.mixing.compressor),
      layout_(*worker.layout),
      seed_(StreamKey(worker.seed, Purpose::kCompression, 0, stream)),
      worker_(worker.id),
      type_(type) {
  int tensor = 0;
  int64_t end = 0;
  for (const Range& bucket : layout_.buckets) {
    first_.push_back(tensor);
    const int64_t begin = end;
    for (; tensor < static_cast<int>(layout_.tensors.size()) &&
           layout_.tensors[tensor].offset < bucket.offset + bucket.count;
         ++tensor) {
      end += compressor_.Bytes(layout_.tensors[tensor], type_);
    }
    ranges_.push_back({begin, end - begin});
  }
  first_.push_back(tensor);
}

uint64_t BucketMessages::SharedStream(int64_t round, int tensor) const {
  return StreamKey(seed_, Purpose::kCompression, tensor, round);
}

void BucketMessages::ForEachTensor(int bucket, absl::FunctionRef<void(const Part&)> use) const {
  int64_t at = 0;
  for (int i = first_[bucket]; i < first_[bucket + 1]; ++i) {
    const TensorInfo& tensor = layout_.tensors[i];
    const int64_t bytes = compressor_.Bytes(tensor, type_);
    use({i, tensor, {tensor.offset - layout_.buckets[bucket].offset, tensor.count}, {at, bytes}});
    at += bytes;
  }
}

absl::Status BucketMessages::Encode(int64_t round, int bucket, Buffer values, Buffer message) {
  if (values.place == Place::kVirtual) return absl::OkStatus();
  absl::Status status;
  ForEachTensor(bucket, [&](const Part& part) {
    if (!status.ok()) return;
    const uint64_t shared = SharedStream(round, part.index);
    status =
        compressor_.TryEncode(part.tensor, values.Slice(part.elements.offset, part.elements.count),
                              {shared, StreamKey(shared, Purpose::kCompression, worker_, 1)},
                              message.Slice(part.bytes.offset, part.bytes.count));
  });
  return status;
}

absl::Status BucketMessages::AddDecoded(int64_t round, int bucket,
                                        absl::Span<const Source> messages, Buffer out) {
  if (out.place == Place::kVirtual) return absl::OkStatus();
  absl::Status status;
  parts_.assign(messages.begin(), messages.end());
  ForEachTensor(bucket, [&](const Part& part) {
    for (size_t j = 0; j < parts_.size(); ++j) {
      parts_[j].values = messages[j].values.Slice(part.bytes.offset, part.bytes.count);
    }
    status.Update(compressor_.AddDecoded(part.tensor, parts_, SharedStream(round, part.index),
                                         out.Slice(part.elements.offset, part.elements.count)));
  });
  return status;
}

}  // namespace starling
