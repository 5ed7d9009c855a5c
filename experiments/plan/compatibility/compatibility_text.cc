#include "experiments/plan/compatibility/compatibility_text.h"

#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/config/plugin_ref.pb.h"
#include "core/registry.h"
#include "experiments/plan/compatibility/compatibility.h"

namespace starling {
namespace {

constexpr char kIntroduction[] = R"(# Feature compatibility

`starling describe compatibility` prints this page from the table by which `train` and `verify`
refuse a config. A refusal comes before the first step and says what to change. Any other pair of
options, or of an algorithm and an option, trains with a model that supports it. An option that has
no effect, such as `mixing.every_steps` with `allreduce`, is dropped with a note.

This page holds only for configs. PyTorch scripts have [rules of their own](combinations.md).

## Algorithms

Each is shown with its default config. Some fields change the answer: `gossip` takes
`mixing.staleness` only in order AWC (adapt while communicating), and `diloco` refuses
`train.sync_seconds` with `delay`. To see yours, run
`starling describe algorithm diloco --set delay=2`. What an algorithm needs of the mixing matrix is
checked separately, against the topology.

| algorithm | refuses |
|---|---|
)";

constexpr char kOptionsHead[] = R"(
## Options

These pairs are refused under every algorithm. What `pipeline.stages` refuses is refused for all
pipeline options. Backend `nccl` always trains on GPUs. A backend of your own takes part through
`comm/backend_facts.h`.

| option | is refused with |
|---|---|
)";

bool Accepts(FeatureSet traits, Feature option) {
  traits.Add(option);
  if (option == Feature::kOrderedBackend) traits.Add(Feature::kGpu);  // as backend nccl is
  return AreCompatible(traits);
}

std::string RefusalRow(absl::string_view name, const std::vector<std::string>& refused) {
  return absl::StrCat("| ", name, " | ", absl::StrJoin(refused, ", "), " |\n");
}

std::string AlgorithmRows() {
  std::string rows;
  for (const std::string& name : Registry<Algorithm>::Global().Names()) {
    PluginRef ref;
    ref.set_name(name);
    const auto algorithm = Registry<Algorithm>::Global().Create(ref, {});
    if (!algorithm.ok()) continue;  // it has no default config
    std::vector<std::string> refused = SupportOf((*algorithm)->facts()).refused;
    if (refused.empty()) refused = {"nothing"};
    absl::StrAppend(&rows, RefusalRow(absl::StrCat("`", name, "`"), refused));
  }
  return rows;
}

std::string OptionRows() {
  const auto of_algorithm = [](Feature feature) {
    return InfoOf(feature).kind == FeatureInfo::Kind::kAlgorithmTrait;
  };
  std::string rows;
  for (const FeatureInfo& info : AllFeatures()) {
    if (info.kind != FeatureInfo::Kind::kOption) continue;
    std::vector<std::string> refused;
    for (const Conflict& conflict : AllConflicts()) {
      if (conflict.option != info.feature && conflict.other != info.feature) continue;
      const Feature other = conflict.option == info.feature ? conflict.other : conflict.option;
      if (of_algorithm(other)) continue;
      refused.emplace_back(InfoOf(other).name);
      if (conflict.unless && of_algorithm(*conflict.unless)) {
        absl::StrAppend(&refused.back(), " (unless the algorithm ", InfoOf(*conflict.unless).name,
                        ")");
      }
    }
    if (!refused.empty()) absl::StrAppend(&rows, RefusalRow(info.name, refused));
  }
  return rows;
}

}  // namespace

OptionSupport SupportOf(const AlgorithmFacts& algorithm) {
  const FeatureSet traits = TraitsOf(algorithm);
  OptionSupport support;
  for (const FeatureInfo& info : AllFeatures()) {
    if (info.kind != FeatureInfo::Kind::kOption) continue;
    if (Accepts(traits, info.feature)) {
      support.accepted.emplace_back(info.name);
    } else if (!info.implies || Accepts(traits, *info.implies)) {
      support.refused.emplace_back(info.name);
    }
  }
  return support;
}

std::string CompatibilityPage() {
  return absl::StrCat(kIntroduction, AlgorithmRows(), kOptionsHead, OptionRows());
}

}  // namespace starling
