// The features of a run that do not go with everything: options that a config turns on, and traits
// of the plug-ins that it names. compatibility.h says which of them exclude each other.
#ifndef EXPERIMENTS_PLAN_COMPATIBILITY_FEATURES_H_
#define EXPERIMENTS_PLAN_COMPATIBILITY_FEATURES_H_

#include <bitset>
#include <cstddef>
#include <optional>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "comm/backend_facts.h"
#include "core/layout.h"
#include "experiments/plan/experiment.pb.h"
#include "optim/algorithm.h"

namespace starling {

// What is known of a run.
struct RunSetup {
  // `config` has all defaults filled in. Neither argument is copied.
  RunSetup(const Experiment& config, const AlgorithmFacts& algorithm);

  const Experiment& config;
  const AlgorithmFacts& algorithm;
  BackendFacts backend;
  bool time_only = false;  // the backend simulates time and computes no numbers

  // The rest is known once MakePlan has made the plug-in in question.
  bool has_topology = false;
  bool whole_graph = false;
  bool uneven_examples = false, uneven_targets = false;
  bool host_only_model = false;
  bool host_only_optimizer = false;
  bool plain_optimizer = true;
  bool unequal_replicas = false;
  bool batch_norm = false;
  const TensorInfo* tied = nullptr;  // a tensor that several pipeline stages share
};

enum class Feature {
  // Options.
  kGpu,
  kOrderedBackend,
  kTimeOnly,
  kStages,
  kUnequalReplicas,
  kTiedStages,
  kGpipe,
  kDelayedUpdates,
  kMinWorkers,
  kFewerWorkers,
  kLeave,
  kRank0Leaves,
  kSlowLink,
  kSyncSeconds,
  kEverySteps,
  kQsr,
  kCompressor,
  kPrecision,
  kStaleness,
  kRounds,
  kContinueFromAverage,
  kAutocastF16,
  kClipPerBucket,
  kClipMean,
  kWholeGraph,
  kStatefulOptimizer,
  kParamGroups,
  kPrivateData,
  kStackedPasses,
  kMessageConditions,
  kSampling,
  kMessageLoss,
  kForgedMessages,
  kLabelFlip,
  kLocalParameters,

  // Traits of the backend, the data, the model and the optimizer.
  kRank0Writes,
  kRealNetwork,
  kOwnProcesses,
  kUnevenExamples,
  kUnevenTargets,
  kBatchNorm,
  kHostOnlyModel,
  kHostOnlyOptimizer,
  kOtherPartition,

  // Traits of the algorithm.
  kFixedMembers,
  kSolvesLayers,
  kDealsUnits,
  kNeverWaits,
  kLockstepOnly,
  kNoStaleness,
  kNoCompressor,
  kNoRounds,
  kNoNewParameters,
  kNoMeanGradient,
  kOwnLocalRule,
  kStaticWeights,
  kHostOnlyAlgorithm,
  kNeedsSameLayout,
  kOwnMessages,
  kNoShards,
  kNoParamGroups,
  kNeedsNumbers,
  kNoConditions,
  kNoTopology,

  kCount
};

struct FeatureInfo {
  enum class Kind { kOption, kTrait, kAlgorithmTrait };

  Feature feature;
  Kind kind;
  absl::string_view name;  // as `describe` and the manual show it
  bool (*is_on)(const RunSetup& setup);
  std::optional<Feature> implies = std::nullopt;
};

// In the order of the enum.
absl::Span<const FeatureInfo> AllFeatures();
const FeatureInfo& InfoOf(Feature feature);

class FeatureSet {
 public:
  FeatureSet() = default;
  explicit FeatureSet(const RunSetup& setup);  // those that are on

  // Adds the feature and all that it implies.
  void Add(Feature feature);
  void Remove(Feature feature) { bits_.reset(static_cast<size_t>(feature)); }
  bool Has(Feature feature) const { return bits_[static_cast<size_t>(feature)]; }

 private:
  std::bitset<static_cast<size_t>(Feature::kCount)> bits_;
};

// Returns the algorithm's own traits.
FeatureSet TraitsOf(const AlgorithmFacts& algorithm);

}  // namespace starling

#endif  // EXPERIMENTS_PLAN_COMPATIBILITY_FEATURES_H_
