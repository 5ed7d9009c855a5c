#include "experiments/plan/batches/check_batches.h"

#include <cstdint>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "experiments/plan/pipeline/stages.h"

namespace starling {
namespace {

// Returns the one or two multiples of `divisor` that are nearest to `value`, in words.
std::string NearestMultiples(int64_t value, int64_t divisor) {
  const int64_t below = value / divisor * divisor;
  if (below == 0) return absl::StrCat(divisor);
  return absl::StrCat(below, " or ", below + divisor);
}

// Checks a config that measures its batches in tokens.
void CheckTokenBatches(const Train& train, std::vector<Problem>* problems) {
  const std::string field =
      train.has_global_batch_tokens() ? "train.global_batch_tokens" : "train.local_batch_tokens";
  const std::pair<bool, const char*> others[] = {
      {train.has_global_batch_size(), "train.global_batch_size"},
      {train.has_local_batch_size(), "train.local_batch_size"},
      {train.has_global_batch_tokens() && train.has_local_batch_tokens(),
       "train.local_batch_tokens"}};
  for (const auto& [given, other] : others) {
    if (!given) continue;
    problems->push_back(
        {field, absl::StrCat(field, " and ", other,
                             " are both given; one of them says how large a batch is")});
  }
  if (train.micro_batches() == 1) return;
  problems->push_back(
      {"train.micro_batches", absl::StrCat("train.micro_batches is ", train.micro_batches(),
                                           ", but batches by tokens are not divided: it must be 1; "
                                           "fewer tokens per batch take less memory")});
}

}  // namespace

void CheckBatches(const Experiment& config, std::vector<Problem>* problems) {
  const Train& train = config.train();
  const int64_t workers = ReplicasOf(config);
  const std::string worker = StagesOf(config) > 1 ? "replica" : "worker";
  if (train.has_global_batch_tokens() || train.has_local_batch_tokens()) {
    CheckTokenBatches(train, problems);
    return;
  }
  if (train.has_global_batch_size() && train.global_batch_size() % workers != 0) {
    problems->push_back(
        {"train.global_batch_size",
         absl::StrCat("train.global_batch_size is ", train.global_batch_size(), ", which ", workers,
                      " ", worker, "s do not divide; nearest: ",
                      NearestMultiples(train.global_batch_size(), workers))});
  } else if (train.has_global_batch_size() && train.has_local_batch_size() &&
             train.global_batch_size() != train.local_batch_size() * workers) {
    problems->push_back(
        {"train.global_batch_size",
         absl::StrCat("train.global_batch_size is ", train.global_batch_size(), ", but ", workers,
                      " ", worker, "s with train.local_batch_size ", train.local_batch_size(),
                      " make ", train.local_batch_size() * workers, "; give only one of the two")});
  }
  if (!train.has_global_batch_size() && !train.has_local_batch_size()) {
    problems->push_back(
        {"train",
         "train.global_batch_size and train.local_batch_size are both missing; give one, e.g. "
         "train { global_batch_size: 256 }"});
  }
  const int64_t local =
      train.has_local_batch_size() ? train.local_batch_size() : train.global_batch_size() / workers;
  const bool fits = train.has_local_batch_size() || train.global_batch_size() % workers == 0;
  if (fits && local % train.micro_batches() != 0) {
    problems->push_back(
        {"train.micro_batches", absl::StrCat("train.micro_batches is ", train.micro_batches(),
                                             ", which does not divide the ", local,
                                             " examples of a ", worker, "'s batch")});
  }
}

}  // namespace starling
