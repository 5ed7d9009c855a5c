#include "optim/bucket_messages.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "comm/block_layout.h"
#include "core/device/arena.h"
#include "core/device/device.h"
#include "core/ops/ops.h"
#include "core/random/random.h"
#include "core/status.h"

namespace starling {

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
      type_(type),
      kernels_(worker.mixing.kernels),
      encodes_on_device_(worker.mixing.encodes_on_device && kernels_ != nullptr) {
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
  const auto* const blockwise = dynamic_cast<const BlockwiseCompressor*>(&compressor_);
  if (blockwise == nullptr || compressor_.residual() != Compressor::Residual::kNone) return;
  for (int bucket = 0; bucket < static_cast<int>(ranges_.size()); ++bucket) {
    std::vector<FlatMatrix> matrices;
    ForEachTensor(bucket, [&](const Part& part) {
      matrices.push_back(AsMatrix(part.elements.offset, part.tensor));
    });
    const BlockLayout blocks(blockwise, matrices, type_);
    runs_.emplace_back();
    if (blocks.bytes() > 0) runs_.back() = blocks.RunsIn({0, blocks.bytes()});
  }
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

const BlockCodec* BucketMessages::CodecOfRuns(Place place) const {
  if (runs_.empty()) return nullptr;
  if (place == Place::kHost) return dynamic_cast<const BlockCodec*>(&compressor_);
  return dynamic_cast<const BlockCodec*>(kernels_);
}

absl::StatusOr<bool> BucketMessages::UsesKernels(const Buffer& buffer) {
  if (buffer.place != Place::kDevice) return false;
  if (prepared_) return kernels_ != nullptr;
  if (kernels_ == nullptr) {
    own_kernels_ = KernelsOf(compressor_);
    kernels_ = own_kernels_.get();
  }
  int64_t bytes = 0;
  for (const TensorInfo& tensor : layout_.tensors) {
    if (kernels_ == nullptr || tensor.count == 0) continue;
    bytes = std::max(bytes, kernels_->ScratchBytes(tensor.count, type_));
  }
  ASSIGN_OR_RETURN(scratch_, MakeArena(bytes, DType::kByte, Place::kDevice));
  prepared_ = true;
  return kernels_ != nullptr;
}

absl::Status BucketMessages::EncodeOnDevice(const TensorInfo& tensor, Buffer values,
                                            const MessageStreams& streams, Buffer message) {
  // They are freed at once, because the steps between two outer steps need that memory.
  ASSIGN_OR_RETURN(const Arena from, MakeArena(values.count, values.type, Place::kDevice));
  ASSIGN_OR_RETURN(const Arena to, MakeArena(message.count, message.type, Place::kDevice));
  RETURN_IF_ERROR(UsesKernels(from.buffer()).status());
  ops::Copy(values, from.buffer());
  kernels_->EncodeTensor(tensor, from.buffer(), streams, to.buffer(), scratch_.buffer());
  ops::Copy(to.buffer(), message);
  return LinkedDevice()->Wait(CurrentQueue());
}

absl::Status BucketMessages::EncodeTensors(int64_t round, int bucket, Buffer values,
                                           Buffer message) {
  if (const BlockCodec* const codec = CodecOfRuns(values.place)) {
    codec->EncodeBlocks(runs_[bucket], values, SharedStream(round, 0), message);
    return absl::OkStatus();
  }
  absl::Status status;
  ForEachTensor(bucket, [&](const Part& part) {
    if (!status.ok()) return;
    const uint64_t shared = SharedStream(round, part.index);
    const MessageStreams streams{shared, StreamKey(shared, Purpose::kCompression, worker_, 1)};
    const Buffer from = values.Slice(part.elements.offset, part.elements.count);
    const Buffer to = message.Slice(part.bytes.offset, part.bytes.count);
    if (values.place == Place::kHost && encodes_on_device_ && from.count > 0) {
      status = EncodeOnDevice(part.tensor, from, streams, to);
    } else if (values.place == Place::kHost) {
      status = compressor_.TryEncode(part.tensor, from, streams, to);
    } else if (from.count > 0) {
      kernels_->EncodeTensor(part.tensor, from, streams, to, scratch_.buffer());
    }
  });
  return status;
}

absl::Status BucketMessages::AddTensors(int64_t round, int bucket,
                                        absl::Span<const Source> messages, Buffer out) {
  if (const BlockCodec* const codec = CodecOfRuns(out.place)) {
    const uint64_t shared = SharedStream(round, 0);
    if (codec->DecodeBlocks(runs_[bucket], messages, shared, /*adds=*/true, out)) {
      return absl::OkStatus();
    }
    return absl::DataLossError(absl::StrCat("a message for bucket ", bucket, " is damaged"));
  }
  absl::Status status;
  parts_.assign(messages.begin(), messages.end());
  ForEachTensor(bucket, [&](const Part& part) {
    for (size_t j = 0; j < parts_.size(); ++j) {
      parts_[j].values = messages[j].values.Slice(part.bytes.offset, part.bytes.count);
    }
    const uint64_t shared = SharedStream(round, part.index);
    const Buffer to = out.Slice(part.elements.offset, part.elements.count);
    if (out.place == Place::kHost) {
      status.Update(compressor_.AddDecoded(part.tensor, parts_, shared, to));
    } else if (to.count > 0) {
      kernels_->AddDecodedTensor(part.tensor, parts_, shared, to, scratch_.buffer());
    }
  });
  return status;
}

absl::Status BucketMessages::Encode(int64_t round, int bucket, Buffer values, Buffer message) {
  if (values.place == Place::kVirtual) return absl::OkStatus();
  ASSIGN_OR_RETURN(const bool by_kernels, UsesKernels(values));
  if (values.place == Place::kHost || by_kernels) {
    return EncodeTensors(round, bucket, values, message);
  }
  return detour_.Run({{values, HostDetour::Access::kRead}, {message, HostDetour::Access::kWrite}},
                     [&](absl::Span<const Buffer> host) {
                       return EncodeTensors(round, bucket, host[0], host[1]);
                     });
}

absl::Status BucketMessages::AddDecoded(int64_t round, int bucket,
                                        absl::Span<const Source> messages, Buffer out) {
  if (out.place == Place::kVirtual) return absl::OkStatus();
  ASSIGN_OR_RETURN(const bool by_kernels, UsesKernels(out));
  if (out.place == Place::kHost || by_kernels) return AddTensors(round, bucket, messages, out);
  std::vector<HostDetour::Operand> operands = {{out, HostDetour::Access::kReadWrite}};
  for (const Source& message : messages) {
    operands.push_back({message.values, HostDetour::Access::kRead});
  }
  return detour_.Run(operands, [&](absl::Span<const Buffer> host) {
    std::vector<Source> copies(messages.begin(), messages.end());
    for (size_t j = 0; j < copies.size(); ++j) copies[j].values = host[j + 1];
    return AddTensors(round, bucket, copies, host[0]);
  });
}

}  // namespace starling
