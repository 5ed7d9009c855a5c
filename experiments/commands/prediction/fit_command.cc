// `starling fit` finds the figures of a cluster from measured step times.
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdio>
#include <map>
#include <optional>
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
#include "cluster/link_fit.h"
#include "cluster/link_measurements.h"
#include "cluster/step_measurements.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/files/names.h"
#include "core/status.h"
#include "experiments/commands/commands.h"
#include "experiments/commands/prediction/fit_links.h"
#include "experiments/commands/prediction/predict_input.h"
#include "experiments/record/run_directory.h"

namespace starling {
namespace {

struct FitOptions {
  ModelOptions model;
  std::string measurements, holdout, fit_to, out, backward_shares;
  std::optional<double> payload_share, tcp_initial_window_mb;
  bool json = false;

  bool holds_out() const { return !holdout.empty() || !fit_to.empty(); }

  void AddTo(Flags* flags) {
    flags->Add("measurements", &measurements,
               "a CSV file: cluster,gpus,workers_per_node,method,ms; or of all-reduces or "
               "pipelines on known links, with gbps,delay_ms");
    flags->Add("holdout", &holdout,
               "rows held out of the fit, COLUMN:VALUE[,COLUMN:VALUE]: gpus:64");
    flags->Add("fit_to", &fit_to, "the only rows that are fitted, written like --holdout");
    flags->Add(
        "payload_share", &payload_share,
        "on known links, the share of gbps that is left after headers; default: TCP's 0.956");
    flags->Add("tcp_initial_window_mb", &tcp_initial_window_mb,
               "for pipelines on known links, TCP's window after a pause; default: no slow start");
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

// Returns for each row whether the flags hold it out. `matches` says whether terms describe a row.
template <typename Row, typename Matcher>
absl::StatusOr<std::vector<bool>> HeldOutRows(const FitOptions& options,
                                              const std::vector<Row>& rows,
                                              const Matcher& matches) {
  std::vector<bool> held_out(rows.size());
  for (const bool keeps : {false, true}) {
    const char* const flag = keeps ? "--fit_to" : "--holdout";
    const std::string& terms = keeps ? options.fit_to : options.holdout;
    if (terms.empty()) continue;
    bool any = false;
    for (size_t i = 0; i < rows.size(); ++i) {
      const absl::StatusOr<bool> answer = matches(rows[i], terms);
      if (!answer.ok()) return WithContext(answer.status(), flag);
      any |= *answer;
      if (*answer != keeps) held_out[i] = true;
    }
    if (!any) {
      return Wrong(
          absl::StrCat(flag, "=", terms, ": no row of ", options.measurements, " is like that"));
    }
  }
  return held_out;
}

absl::StatusOr<std::vector<FittedCluster>> FitAll(const FitOptions& options,
                                                  const std::vector<StepMeasurement>& rows,
                                                  const ModelProfile& model) {
  ASSIGN_OR_RETURN(const std::vector<bool> is_held_out, HeldOutRows(options, rows, Matches));
  std::vector<std::string> names;  // in the file's order
  std::map<std::string, std::vector<StepMeasurement>> fitted, held_out;
  std::map<std::string, ModelProfile> models;
  for (size_t i = 0; i < rows.size(); ++i) {
    const StepMeasurement& row = rows[i];
    if (models.emplace(row.cluster, model).second) names.push_back(row.cluster);
    if (row.method != kComputeAlone) {
      (is_held_out[i] ? held_out : fitted)[row.cluster].push_back(row);
      continue;
    }
    // It takes one worker to measure this, so it is known for sizes that are held out, too.
    MeasuredCompute* const measured = models[row.cluster].add_measured();
    measured->set_workers(row.gpus);
    measured->set_ms(row.ms);
  }
  std::vector<FittedCluster> clusters;
  for (const std::string& name : names) {
    const std::string context = absl::StrCat("cluster \"", name, "\"");
    RETURN_IF_ERROR(WithContext(CompleteModelProfile(&models[name]), context));
    auto fit = ClusterFit::Create(fitted[name], models[name]);
    if (!fit.ok()) return WithContext(fit.status(), context);
    FittedCluster cluster{*std::move(fit), fitted[name].size(), {}};
    for (const StepMeasurement& row : options.holds_out() ? held_out[name] : fitted[name]) {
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
    const double k = model.overlap_exponent();
    const std::string computing =
        model.measured().empty() ? absl::StrFormat("(%.1f^%.1f + (%.0f / n)^%.1f)^(1/%.1f) ms",
                                                   model.fixed_ms(), k, model.scaled_ms(), k, k)
                                 : "as measured";
    absl::StrAppendFormat(
        &text,
        "%s: %d measurements fitted, root mean square error %.1f %%\n"
        "  one communicator %.0f, NIC %.0f, inside a machine %.0f Gbit/s; jitter %.1f %%\n"
        "  computing %s, update %.1f ms",
        spec.name(), cluster.rows, 100 * cluster.fit.rms(), spec.communicator_gbps(),
        spec.nic_gbps(), spec.node_gbps(), 100 * spec.jitter().relative(), computing,
        model.update_ms());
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
absl::Status Write(const std::string& out, const std::vector<ClusterSpec>& clusters) {
  const std::string folder = UserPath(out);
  const auto readable = [](const ClusterSpec& cluster) {
    return absl::StrReplaceAll(ReadableFileName(cluster.name()), {{".", "_"}});
  };
  std::vector<std::string> paths;
  for (const ClusterSpec& cluster : clusters) {
    std::string name = readable(cluster);
    const auto is_alike = [&](const ClusterSpec& other) { return readable(other) == name; };
    if (std::count_if(clusters.begin(), clusters.end(), is_alike) > 1) {
      name = AsFileName(cluster.name());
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
    RETURN_IF_ERROR(WriteFileAtomically(path, PrintText(clusters[i])));
    std::fprintf(stderr, "%s: for `starling predict --cluster=%s`\n", path.c_str(),
                 ShellWord(path).c_str());
  }
  return absl::OkStatus();
}

absl::StatusOr<int> FitKnownLinks(const FitOptions& options, const std::string& text) {
  ASSIGN_OR_RETURN(const auto rows, ParseLinkMeasurements(text, options.measurements));
  const auto matches = [](const LinkMeasurement& row, const std::string& terms) {
    return CellsMatch(row.cells, terms);
  };
  ASSIGN_OR_RETURN(const std::vector<bool> held_out, HeldOutRows(options, rows, matches));
  if (options.model.has_size() || !options.model.buckets_mb.empty() ||
      !options.backward_shares.empty()) {
    return Wrong(
        "--model_bytes, --buckets_mb and --backward_shares do not apply to a table with gbps; its "
        "rows and the layers of --model give the sizes");
  }
  if (options.tcp_initial_window_mb && rows[0].stages == 0) {
    return Wrong("--tcp_initial_window_mb is for a table of pipelines, and this has all-reduces");
  }
  LinkFit given;
  given.payload_share = options.payload_share.value_or(kTcpPayloadShare);
  if (!(given.payload_share > 0 && given.payload_share <= 1)) {
    return Wrong(absl::StrCat("--payload_share=", given.payload_share, ": above 0, and at most 1"));
  }
  if (const auto& window = options.tcp_initial_window_mb) {
    if (!(*window > 0 && std::isfinite(*window))) {
      return Wrong(absl::StrCat("--tcp_initial_window_mb=", *window, ": more than 0"));
    }
    given.tcp_initial_window_mb = *window;
  }
  if (!options.model.model.empty()) {
    ASSIGN_OR_RETURN(given.layers, LoadModelProfile(UserPath(options.model.model)));
  }
  ASSIGN_OR_RETURN(const FittedLinks fitted, FitLinks(rows, held_out, given));
  if (!options.out.empty()) RETURN_IF_ERROR(Write(options.out, fitted.clusters));
  std::printf("%s", (options.json ? fitted.json : fitted.text).c_str());
  return 0;
}

absl::StatusOr<int> Fit(const FitOptions& options, const Call&) {
  if (options.measurements.empty()) {
    return Wrong(
        "--measurements=FILE.csv is missing, with columns "
        "cluster,gpus,workers_per_node,method,ms");
  }
  ASSIGN_OR_RETURN(const std::string text, ReadFile(UserPath(options.measurements)));
  if (HasKnownLinks(text)) return FitKnownLinks(options, text);
  if (options.tcp_initial_window_mb) {
    return Wrong("--tcp_initial_window_mb is for a table of pipelines, with gbps and delay_ms");
  }
  if (options.payload_share) {
    return Wrong(
        "--payload_share is for a table with gbps; the rates that are fitted here include it");
  }
  ASSIGN_OR_RETURN(const auto rows, ParseMeasurements(text, options.measurements));
  ASSIGN_OR_RETURN(const ModelProfile model, Model(options));
  ASSIGN_OR_RETURN(const auto clusters, FitAll(options, rows, model));
  for (const FittedCluster& cluster : clusters) {
    if (cluster.rows > 1 || rows.size() == clusters.size()) continue;
    std::fprintf(stderr, "note: cluster \"%s\" is fitted to one row; is its name misspelled?\n",
                 cluster.fit.cluster().name().c_str());
  }
  if (!options.out.empty()) {
    std::vector<ClusterSpec> specs;
    specs.reserve(clusters.size());
    for (const FittedCluster& cluster : clusters) specs.push_back(cluster.fit.cluster());
    RETURN_IF_ERROR(Write(options.out, specs));
  }
  const bool holds_out = options.holds_out();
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
