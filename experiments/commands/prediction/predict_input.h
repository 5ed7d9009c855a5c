// Reads what a prediction is about: a cluster, its workers, a model and a config. Verbs such as
// `starling predict` take these from a config, from flags, or from both. The flags are:
//
//   --cluster=NAME_OR_FILE   The cluster. By default it is the one that the config's backend
//                            simulates.
//   --link_gbps              Another rate of each machine's link.
//   --workers, --workers_per_node
//                            The number of workers. By default it is the config's, and without a
//                            config the cluster's, or else that of a profile from the own loop.
//   --model=NAME_OR_FILE     A model profile of the cluster, or a file with one. By default it is
//                            what the config's backend simulates, if that also names the cluster.
//                            Otherwise it is the cluster's profile with the name of the config's
//                            model, or else the cluster's first profile.
//   --compute_ms             The time of a forward and backward pass. It replaces the times of the
//                            profile.
//   --model_bytes or --parameters, --buckets_mb
//                            The size of the model and of its buckets. They replace the buckets of
//                            the config's model or of the profile.
//
// With --model_bytes or --model the config need not be one that can be trained, because only its
// workers, algorithm, topology and mixing are used.
#ifndef EXPERIMENTS_COMMANDS_PREDICTION_PREDICT_INPUT_H_
#define EXPERIMENTS_COMMANDS_PREDICTION_PREDICT_INPUT_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "cluster/cluster.pb.h"
#include "experiments/launch/built_in_config.h"
#include "experiments/launch/flags.h"
#include "experiments/launch/options.h"
#include "experiments/prediction/predict.h"

namespace starling {

// Says which model a prediction is about, and in which buckets workers exchange it.
struct ModelOptions {
  std::string model, buckets_mb;
  std::optional<double> model_bytes, parameters;

  void AddTo(Flags* flags);
  bool has_size() const { return model_bytes || parameters; }

  // Gives `profile` the size and the buckets that the user asks for. This can lose the buckets'
  // shares of the backward pass, and `notes` then says so. An INVALID_ARGUMENT error names the flag
  // that makes no sense.
  absl::Status Resize(ModelProfile* profile, std::vector<std::string>* notes) const;
};

struct PredictionInputOptions {
  ConfigOptions config;
  ModelOptions model;
  std::string cluster;
  std::optional<int> workers, workers_per_node;
  std::optional<double> compute_ms, link_gbps;

  void AddTo(Flags* flags);
};

// Returns the input of a prediction. It begins with defaults, which the cluster, the config and the
// flags change in this order. An INVALID_ARGUMENT error says what is missing or wrong, and what the
// user can say instead.
absl::StatusOr<PredictionInput> ReadPredictionInput(const PredictionInputOptions& options,
                                                    const BuiltInConfig& built_in);

// Returns the sizes of a model's buckets in MB. If `sizes` is one number, a model of `model_mb` is
// cut into buckets of that size. If it is a list, it names all buckets, and they are scaled so that
// their sum is `model_mb`, unless that is 0.
absl::StatusOr<std::vector<double>> BucketsMb(absl::string_view sizes, double model_mb);

}  // namespace starling

#endif  // EXPERIMENTS_COMMANDS_PREDICTION_PREDICT_INPUT_H_
