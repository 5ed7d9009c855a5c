#include "data/parts/joined.h"

#include <algorithm>
#include <numeric>
#include <string>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "core/state.h"
#include "core/status.h"
#include "glog/logging.h"

namespace starling {
namespace {

class OwnStreamSampler final : public Sampler {
 public:
  OwnStreamSampler(int worker, int64_t workers, int64_t local_batch_size, int64_t steps_per_epoch)
      : worker_(worker),
        workers_(workers),
        steps_per_epoch_(steps_per_epoch),
        batch_(local_batch_size) {}

  absl::Span<const int64_t> Next(int64_t step) override {
    int64_t position = step * static_cast<int64_t>(batch_.size());
    for (int64_t& id : batch_) id = position++ * workers_ + worker_;
    return batch_;
  }
  int64_t steps_per_epoch() const override { return steps_per_epoch_; }

 private:
  const int64_t worker_, workers_, steps_per_epoch_;
  std::vector<int64_t> batch_;
};

}  // namespace

JoinedDataset::JoinedDataset(DataSpec spec, std::vector<DataPart> parts,
                             std::vector<std::shared_ptr<const Dataset>> opened)
    : spec_(std::move(spec)), parts_(std::move(parts)), opened_(std::move(opened)) {
  CHECK_EQ(parts_.size(), opened_.size());
  for (int split = 0; split < static_cast<int>(begins_.size()); ++split) {
    std::vector<int64_t>& begins = begins_[split];
    begins = {0};
    for (const DataPart& part : parts_) {
      begins.push_back(std::min(begins.back() + part.examples(split), DataSpec::kEndless));
    }
  }
}

int64_t JoinedDataset::size(Split split) const { return begins_[static_cast<int>(split)].back(); }

uint64_t JoinedDataset::fingerprint() const {
  std::vector<uint64_t> digests;
  digests.reserve(parts_.size());
  for (const DataPart& part : parts_) digests.push_back(part.fingerprint());
  return CombineDigests(digests);
}

absl::Status JoinedDataset::Available() const {
  for (const auto& part : opened_) {
    if (part != nullptr) RETURN_IF_ERROR(part->Available());
  }
  return absl::OkStatus();
}

std::pair<int, int64_t> JoinedDataset::Locate(Split split, int64_t example) const {
  if (spec_.is_stream && split == Split::kTrain) {
    const auto workers = static_cast<int64_t>(parts_.size());
    return {static_cast<int>(example % workers), example / workers};
  }
  const std::vector<int64_t>& begins = begins_[static_cast<int>(split)];
  const auto begin = std::upper_bound(begins.begin(), begins.end(), example) - 1;
  return {static_cast<int>(begin - begins.begin()), example - *begin};
}

absl::Status JoinedDataset::Read(Split split, absl::Span<const int64_t> examples, uint64_t stream,
                                 Batch* out) const {
  if (examples.empty()) return Opened(0).Read(split, examples, stream, out);
  if (!spec_.is_stream || split != Split::kTrain) {
    RETURN_IF_ERROR(CheckExamples(*this, split, examples));
  }
  const int reader = Locate(split, examples[0]).first;
  thread_local std::vector<int64_t> ids;
  ids.clear();
  for (const int64_t example : examples) {
    const auto [worker, id] = Locate(split, example);
    if (worker != reader || opened_[worker] == nullptr) {
      return absl::FailedPreconditionError(
          absl::StrCat(SplitName(split), " example ", example, " is private to worker ", worker));
    }
    ids.push_back(id);
  }
  return opened_[reader]->Read(split, ids, stream, out);
}

int64_t JoinedDataset::cost(Split split, int64_t example) const {
  const auto [worker, id] = Locate(split, example);
  if (opened_[worker] != nullptr) return opened_[worker]->cost(split, id);
  const auto& lengths = parts_[worker].length();
  const auto found = std::upper_bound(
      lengths.begin(), lengths.end(), id,
      [](int64_t place, const DataPart::Length& length) { return place < length.examples(); });
  return split == Split::kTrain && found != lengths.end() ? found->tokens() : 1;
}

const Translations* JoinedDataset::translations() const {
  return Opened(0).translations() == nullptr ? nullptr : static_cast<const Translations*>(this);
}

absl::string_view JoinedDataset::Reference(Split split, int64_t example) const {
  const auto [worker, id] = Locate(split, example);
  CHECK(opened_[worker] != nullptr) << "example " << example << " is private to worker " << worker;
  return opened_[worker]->translations()->Reference(split, id);
}

std::string JoinedDataset::Text(absl::Span<const int64_t> tokens) const {
  return Opened(0).translations()->Text(tokens);
}

bool JoinedDataset::all_are_open() const {
  return std::find(opened_.begin(), opened_.end(), nullptr) == opened_.end();
}

const Dataset& JoinedDataset::Opened(int worker) const {
  if (opened_[worker] != nullptr) return *opened_[worker];
  return **std::find_if(opened_.begin(), opened_.end(),
                        [](const auto& part) { return part != nullptr; });
}

std::vector<int64_t> JoinedDataset::ExamplesOf(Split split, int worker) const {
  CHECK(!spec_.is_stream || split != Split::kTrain);
  const std::vector<int64_t>& begins = begins_[static_cast<int>(split)];
  std::vector<int64_t> ids(begins[worker + 1] - begins[worker]);
  std::iota(ids.begin(), ids.end(), begins[worker]);
  return ids;
}

Assignment JoinedDataset::OwnExamples() const {
  Assignment assignment;
  assignment.shared = spec_.is_stream;  // whose sampler needs no lists
  for (int worker = 0; !spec_.is_stream && worker < static_cast<int>(parts_.size()); ++worker) {
    assignment.owned.push_back(ExamplesOf(Split::kTrain, worker));
  }
  return assignment;
}

std::unique_ptr<Sampler> JoinedDataset::SamplerOfStream(int worker, int64_t local_batch_size,
                                                        int64_t steps_per_epoch) const {
  return std::make_unique<OwnStreamSampler>(worker, static_cast<int64_t>(parts_.size()),
                                            local_batch_size, steps_per_epoch);
}

const JoinedDataset* AsJoined(const Dataset& dataset) {
  return dynamic_cast<const JoinedDataset*>(&dataset);
}

const Dataset& ExamplesAt(int worker, const Dataset& dataset) {
  const JoinedDataset* joined = AsJoined(dataset);
  // NOLINTNEXTLINE(bugprone-return-const-ref-from-parameter): Dataset is abstract.
  return joined == nullptr ? dataset : joined->Opened(worker);
}

absl::Status WithoutExamples(const Dataset& dataset, const absl::Status& status) {
  const JoinedDataset* joined = AsJoined(dataset);
  return joined == nullptr || joined->all_are_open() ? status : WithoutExamples(status);
}

absl::Status WithoutExamples(const absl::Status& status) {
  constexpr char kWithheld[] = "starling/reason_withheld";
  // These come from the network, from other workers or from the machine.
  if (status.ok() || absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) ||
      absl::IsAborted(status) || absl::IsCancelled(status) || absl::IsResourceExhausted(status) ||
      status.GetPayload(kWithheld)) {
    return status;
  }
  LOG(ERROR) << status.message();
  absl::Status instead(status.code(),
                       "it has failed; its reason could quote private data, so only this worker's "
                       "own standard error has it");
  instead.SetPayload(kWithheld, absl::Cord());
  status.ForEachPayload([&instead](absl::string_view type, const absl::Cord& data) {
    instead.SetPayload(type, data);
  });
  return instead;
}

}  // namespace starling
