#include "experiments/record/checkpoints/checkpoint_marks.h"

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/files/checksum.h"

namespace starling {

CheckpointMark MarkOf(const CheckpointManifest& manifest) {
  Crc64 crc;
  for (const auto& [file, checksum] : manifest.checksums) {
    if (absl::StartsWith(file, "worker_")) crc.Add(absl::StrCat(file, checksum));
  }
  return {manifest.step, crc.value()};
}

std::vector<CheckpointMark> MarksIn(const CheckpointDirectory& directory) {
  std::vector<CheckpointMark> marks;
  for (const int64_t step : directory.Steps()) {
    const auto manifest = directory.ReadManifest(step);
    marks.push_back(manifest.ok() ? MarkOf(*manifest) : CheckpointMark{step, 0});
  }
  return marks;
}

bool HasMark(const std::vector<CheckpointMark>& marks, const CheckpointMark& mark) {
  return absl::c_any_of(marks, [&](const CheckpointMark& each) {
    return each.step == mark.step &&
           (each.state == mark.state || each.state == 0 || mark.state == 0);
  });
}

}  // namespace starling
