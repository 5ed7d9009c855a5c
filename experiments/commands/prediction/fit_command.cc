// `starling fit` finds the figures of a cluster from measured step times.
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdio>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cluster/cluster.h"
#include "cluster/fit.h"
#include "cluster/step_measurements.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/files/names.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/commands/prediction/predict_input.h"
#include "experiments/record/run_directory.h"

namespace starling {
namespace {

struct FitOptions {
  ModelOptions model;
  std::string measurements, holdout, out, backward_shares;
  bool json = false;

  void AddTo(Flags* flags) {
    flags->Add("measurements", &measurements,
               "a CSV file: cluster,gpus,workers_per_node,method,ms");
    flags->Add("holdout", &holdout,
               "rows held out of the fit, COLUMN:VALUE[,COLUMN:VALUE]: gpus:64");
    flags->Add("out", &out, "output folder for the fitted clusters, as text protos");
    flags->Add("json", &json, "print JSON");
    model.AddTo(flags);
    flags->Add("backward_shares", &backward_shares,
               "each bucket's share of the backward pass: 0.2,0.5,0.3");
  }
};

absl::Status Wrong(const std::string& message) { return absl::InvalidArgumentError(message); }

// Returns the profile of the model whose steps were measured. That is the one of --model, or else
// that of the published clusters, changed as the other flags say.
absl::StatusOr<ModelProfile> Model(const FitOptions& options) {
  ModelProfile model;
  if (options.model.model.empty()) {
    ASSIGN_OR_RETURN(const ClusterSpec published, LoadCluster("t4_infiniband"));
    ASSIGN_OR_RETURN(model, ModelOf(published, "transformer_base"));
    model.clear_source();
  } else {
    ASSIGN_OR_RETURN(model, LoadModelProfile(UserPath(options.model.model)));
  }
  // The notes say that the buckets' shares of the backward pass now follow their sizes. They are
  // not printed, because --backward_shares can give other shares.
  std::vector<std::string> notes;
  RETURN_IF_ERROR(options.model.Resize(&model, &notes));
  if (!options.backward_shares.empty()) {
    const std::vector<std::string> shares = absl::StrSplit(options.backward_shares, ',');
    if (static_cast<int>(shares.size()) != model.bucket_size()) {
      return Wrong(absl::StrCat("--backward_shares has ", shares.size(), " values, the model ",
                                model.bucket_size(), " buckets; see --buckets_mb"));
    }
    for (size_t b = 0; b < shares.size(); ++b) {
      double share;
      if (!absl::SimpleAtod(shares[b], &share) || !(share >= 0 && share <= 1)) {
        return Wrong(absl::StrCat("--backward_shares: \"", shares[b], "\" is no share of 1"));
      }
      model.mutable_bucket(b)->set_backward_share(share);
    }
  }
  RETURN_IF_ERROR(CompleteModelProfile(&model));
  return model;
}

struct PredictedMeasurement {
  StepMeasurement row;
  FittedStep step;
};

struct FittedCluster {
  ClusterFit fit;
  size_t rows = 0;                         // number of fitted rows
  std::vector<PredictedMeasurement> rest;  // held-out rows; without --holdout the fitted ones
};

absl::StatusOr<std::vector<FittedCluster>> FitAll(const FitOptions& options,
                                                  const std::vector<StepMeasurement>& rows,
                                                  const ModelProfile& model) {
  std::vector<std::string> names;  // in the file's order
  std::map<std::string, std::vector<StepMeasurement>> fitted, held_out;
  size_t held = 0;
  for (const StepMeasurement& row : rows) {
    if (std::find(names.begin(), names.end(), row.cluster) == names.end()) {
      names.push_back(row.cluster);
    }
    bool matches = false;
    if (!options.holdout.empty()) {
      const auto answer = Matches(row, options.holdout);
      if (!answer.ok()) return WithContext(answer.status(), "--holdout");
      matches = *answer;
    }
    held += matches;
    (matches ? held_out : fitted)[row.cluster].push_back(row);
  }
  if (held == 0 && !options.holdout.empty()) {
    return Wrong(absl::StrCat("--holdout=", options.holdout, ": no row of ", options.measurements,
                              " is like that"));
  }
  std::vector<FittedCluster> clusters;
  for (const std::string& name : names) {
    auto fit = ClusterFit::Create(fitted[name], model);
    if (!fit.ok()) return WithContext(fit.status(), absl::StrCat("cluster \"", name, "\""));
    FittedCluster cluster{*std::move(fit), fitted[name].size(), {}};
    for (const StepMeasurement& row : options.holdout.empty() ? fitted[name] : held_out[name]) {
      cluster.rest.push_back({row, cluster.fit.Predict(row)});
    }
    clusters.push_back(std::move(cluster));
  }
  return clusters;
}

std::string FitJson(bool holds_out, const std::vector<FittedCluster>& clusters) {
  auto fitted = Json::object();
  auto holdout = Json::array();
  for (const FittedCluster& cluster : clusters) {
    const ClusterSpec& spec = cluster.fit.cluster();
    const ModelProfile& model = spec.model(0);
    fitted[spec.name()] = {{"fixed_ms", model.fixed_ms()},
                           {"scaled_ms", model.scaled_ms()},
                           {"overlap_exponent", model.overlap_exponent()},
                           {"update_ms", model.update_ms()},
                           {"node_gbps", spec.node_gbps()},
                           {"communicator_gbps", spec.communicator_gbps()},
                           {"nic_gbps", spec.nic_gbps()},
                           {"jitter", spec.jitter().relative()},
                           {"sgp_ms", cluster.fit.sgp_ms()},
                           {"sgp_overlaps", cluster.fit.sgp_overlaps()},
                           {"rms_error", cluster.fit.rms()}};
    if (!holds_out) continue;
    for (const PredictedMeasurement& rest : cluster.rest) {
      holdout.push_back({{"cluster", rest.row.cluster},
                         {"gpus", rest.row.gpus},
                         {"method", rest.row.method},
                         {"measured_ms", rest.row.ms},
                         {"predicted_ms", rest.step.ms},
                         {"low_ms", rest.step.low_ms},
                         {"high_ms", rest.step.high_ms}});
    }
  }
  const Json both = {{"fitted", fitted}, {"holdout", holdout}};
  return JsonText(both, 1) + "\n";
}

std::string Text(bool holds_out, const std::vector<FittedCluster>& clusters) {
  std::string text;
  double squares = 0;
  size_t count = 0;
  for (const FittedCluster& cluster : clusters) {
    const ClusterSpec& spec = cluster.fit.cluster();
    const ModelProfile& model = spec.model(0);
    absl::StrAppendFormat(
        &text,
        "%s: %d measurements fitted, root mean square error %.1f %%\n"
        "  one communicator %.0f, card %.0f, inside a machine %.0f Gbit/s; jitter %.1f %%\n"
        "  computing (%.1f^%.1f + (%.0f / n)^%.1f)^(1/%.1f) ms, update %.1f ms",
        spec.name(), cluster.rows, 100 * cluster.fit.rms(), spec.communicator_gbps(),
        spec.nic_gbps(), spec.node_gbps(), 100 * spec.jitter().relative(), model.fixed_ms(),
        model.overlap_exponent(), model.scaled_ms(), model.overlap_exponent(),
        model.overlap_exponent(), model.update_ms());
    if (cluster.fit.sgp_ms() > 0) {
      absl::StrAppendFormat(&text, "\n  SGP adds %.1f ms; its messages %s", cluster.fit.sgp_ms(),
                            cluster.fit.sgp_overlaps() ? "travel while the next step computes"
                                                       : "are waited for after the update");
    }
    absl::StrAppend(&text, "\n\n");
  }
  absl::StrAppendFormat(&text, "%-16s%6s  %-10s%10s%11s%9s   %s\n", "cluster", "gpus", "method",
                        "measured", "predicted", "error", "90 %");
  for (const FittedCluster& cluster : clusters) {
    for (const auto& [row, step] : cluster.rest) {
      const double error = step.ms / row.ms - 1;
      squares += error * error;
      ++count;
      const double percent = std::round(1000 * error) / 10 + 0.0;  // adding 0 turns -0 into 0
      absl::StrAppendFormat(&text, "%-16s%6d  %-10s%10.1f%11.1f%7.1f %%   %.1f-%.1f\n", row.cluster,
                            row.gpus, row.method, row.ms, step.ms, percent, step.low_ms,
                            step.high_ms);
    }
  }
  if (count > 0) {
    absl::StrAppendFormat(&text, "\nroot mean square error of the %d %s: %.1f %%\n", count,
                          holds_out ? "held out" : "fitted",
                          100 * std::sqrt(squares / static_cast<double>(count)));
  }
  return text;
}

// Makes the folder that --out names, and writes a file for each cluster into it.
absl::Status Write(const std::string& out, const std::vector<FittedCluster>& clusters) {
  const std::string folder = UserPath(out);
  const auto readable = [](const FittedCluster& cluster) {
    return absl::StrReplaceAll(ReadableFileName(cluster.fit.cluster().name()), {{".", "_"}});
  };
  std::vector<std::string> paths;
  for (const FittedCluster& cluster : clusters) {
    std::string name = readable(cluster);
    const auto is_alike = [&](const FittedCluster& other) { return readable(other) == name; };
    if (std::count_if(clusters.begin(), clusters.end(), is_alike) > 1) {
      name = AsFileName(cluster.fit.cluster().name());
    }
    const std::string path = absl::StrCat(folder, "/", name, ".textproto");
    // The user has not chosen this name, which a config may have, too.
    ClusterSpec earlier;
    if (const auto text = ReadFile(path); text.ok() && !ParseText(*text, path, &earlier).ok()) {
      return Wrong(absl::StrCat("--out: ", path,
                                " is no cluster, and would be overwritten; choose another folder"));
    }
    paths.push_back(path);
  }
  if (mkdir(folder.c_str(), 0777) != 0 && errno != EEXIST) {
    return FileError(errno, "make", folder);
  }
  for (size_t i = 0; i < paths.size(); ++i) {
    const std::string& path = paths[i];
    RETURN_IF_ERROR(WriteFileAtomically(path, PrintText(clusters[i].fit.cluster())));
    std::fprintf(stderr, "%s: for `starling predict --cluster=%s`\n", path.c_str(),
                 ShellWord(path).c_str());
  }
  return absl::OkStatus();
}

absl::StatusOr<int> Fit(const FitOptions& options, const Call&) {
  if (options.measurements.empty()) {
    return Wrong(
        "--measurements=FILE.csv is missing, with columns "
        "cluster,gpus,workers_per_node,method,ms");
  }
  ASSIGN_OR_RETURN(const std::string text, ReadFile(UserPath(options.measurements)));
  ASSIGN_OR_RETURN(const auto rows, ParseMeasurements(text, options.measurements));
  ASSIGN_OR_RETURN(const ModelProfile model, Model(options));
  ASSIGN_OR_RETURN(const auto clusters, FitAll(options, rows, model));
  for (const FittedCluster& cluster : clusters) {
    if (cluster.rows > 1 || rows.size() == clusters.size()) continue;
    std::fprintf(stderr, "note: cluster \"%s\" is fitted to one row; is its name misspelled?\n",
                 cluster.fit.cluster().name().c_str());
  }
  if (!options.out.empty()) RETURN_IF_ERROR(Write(options.out, clusters));
  const bool holds_out = !options.holdout.empty();
  std::printf("%s",
              (options.json ? FitJson(holds_out, clusters) : Text(holds_out, clusters)).c_str());
  return 0;
}

const bool registered = RegisterVerb(
    {"fit", "fit --measurements=FILE.csv [--holdout=gpus:64] [--out=FOLDER]",
     "fit a cluster's parameters to measured step times", "the file is --measurements=FILE.csv"},
    Fit);

}  // namespace
}  // namespace starling
