#include "core/state.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/digest.h"

namespace starling {
namespace {

uint64_t DigestOf(const void* data, int64_t bytes) {
  Digester digester;
  digester.AddBytes(data, bytes);
  return digester.value();
}

}  // namespace

bool IsOptionalState(absl::string_view name) { return absl::EndsWith(name, kOptionalState); }

absl::Status StateVisitor::VisitTensor(absl::string_view name, absl::Span<const int64_t>,
                                       Buffer state) {
  return Visit(name, state);
}

absl::Status PrefixVisitor::Visit(absl::string_view name, Buffer state) {
  return visitor_->Visit(absl::StrCat(prefix_, name), state);
}

absl::Status PrefixVisitor::VisitTensor(absl::string_view name, absl::Span<const int64_t> shape,
                                        Buffer state) {
  return visitor_->VisitTensor(absl::StrCat(prefix_, name), shape, state);
}

absl::Status PrefixVisitor::VisitBytes(absl::string_view name, std::string* state) {
  return visitor_->VisitBytes(absl::StrCat(prefix_, name), state);
}

absl::Status DigestVisitor::Visit(absl::string_view name, Buffer state) {
  if (state.count != layout_->size) {
    entries_.emplace_back(name, DigestOf(state.data, state.bytes()));
    return absl::OkStatus();
  }
  for (const TensorInfo& tensor : layout_->tensors) {
    const Buffer values = state.Slice(tensor.offset, tensor.count);
    entries_.emplace_back(absl::StrCat(name, "/", tensor.name),
                          DigestOf(values.data, values.bytes()));
  }
  return absl::OkStatus();
}

absl::Status DigestVisitor::VisitBytes(absl::string_view name, std::string* state) {
  if (IsOptionalState(name)) return absl::OkStatus();
  entries_.emplace_back(name, DigestOf(state->data(), static_cast<int64_t>(state->size())));
  return absl::OkStatus();
}

uint64_t DigestVisitor::digest() const {
  auto entries = entries_;
  std::sort(entries.begin(), entries.end());
  Digester digester;
  for (const auto& [name, digest] : entries) {
    digester.AddBytes(name.data(), static_cast<int64_t>(name.size()));
    digester.Add(digest);
  }
  return digester.value();
}

uint64_t DigestBytes(absl::string_view bytes) {
  return DigestOf(bytes.data(), static_cast<int64_t>(bytes.size()));
}

uint64_t CombineDigests(absl::Span<const uint64_t> digests) {
  Digester digester;
  for (uint64_t digest : digests) digester.Add(digest);
  return digester.value();
}

}  // namespace starling
