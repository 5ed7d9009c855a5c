#include "cluster/cluster.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "cluster/library.h"
#include "core/buffer.h"
#include "core/config/nearest.h"
#include "core/config/resolve.h"
#include "core/config/text.h"
#include "core/files/file_io.h"
#include "core/status.h"

namespace starling {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

void Add(const std::string& path, const std::string& rest, std::vector<Problem>* problems) {
  problems->push_back({path, absl::StrCat(path, rest)});
}

void CheckSpread(const google::protobuf::RepeatedPtrField<Spread>& spreads,
                 const Descriptor& figures, const std::string& path,
                 std::vector<Problem>* problems) {
  std::vector<std::string> names;
  for (int i = 0; i < figures.field_count(); ++i) {
    const FieldDescriptor& field = *figures.field(i);
    if (field.cpp_type() == FieldDescriptor::CPPTYPE_DOUBLE && !field.is_repeated()) {
      names.emplace_back(field.name());
    }
  }
  for (int i = 0; i < spreads.size(); ++i) {
    const std::string& field = spreads[i].field();
    if (std::find(names.begin(), names.end(), field) != names.end()) continue;
    Add(absl::StrCat(path, "spread[", i, "].field"),
        absl::StrCat(" is \"", field,
                     "\", which is no figure; figures: ", absl::StrJoin(names, ", ")),
        problems);
  }
}

// Returns each layer once for each time that it occurs.
std::vector<const LayerProfile*> EveryLayer(const ModelProfile& model) {
  std::vector<const LayerProfile*> layers;
  for (const LayerProfile& layer : model.layer()) {
    layers.insert(layers.end(), layer.count(), &layer);
  }
  return layers;
}

bool HasFormula(const ModelProfile& model) { return model.fixed_ms() > 0 || model.scaled_ms() > 0; }

// Fills in what follows from the layers.
void TakeLayers(ModelProfile* model, const std::string& path, std::vector<Problem>* problems) {
  if (model->layer().empty() || !problems->empty()) return;
  const std::vector<const LayerProfile*> layers = EveryLayer(*model);
  double ms = 0, mb = 0;
  for (const LayerProfile* layer : layers) {
    ms += layer->ms();
    mb += layer->mb();
  }
  if (ms == 0 || mb == 0) {
    return Add(path + "layer", ": layers need times and sizes, as in layer { ms: 20 mb: 50 }",
               problems);
  }
  if (!HasFormula(*model) && model->measured().empty()) model->set_fixed_ms(ms);
  if (!model->bucket().empty()) return;
  for (auto layer = layers.rbegin(); layer != layers.rend(); ++layer) {
    BucketProfile* const bucket = model->add_bucket();
    bucket->set_mb((*layer)->mb());
    bucket->set_backward_share((*layer)->ms() / ms);
  }
}

void CheckMeasured(const ModelProfile& model, const std::string& path,
                   std::vector<Problem>* problems) {
  std::set<int> sizes;
  for (int i = 0; i < model.measured_size(); ++i) {
    const int workers = model.measured(i).workers();
    if (sizes.insert(workers).second) continue;
    Add(absl::StrCat(path, "measured[", i, "].workers"), absl::StrCat(" is ", workers, " again"),
        problems);
  }
}

// Interpolates linearly in the local batch size, which is 1 / workers. Beyond the measured sizes a
// larger batch takes no less time, and a smaller one no less per example.
double MeasuredMs(const ModelProfile& model, int workers) {
  std::map<double, double> ms;
  for (const MeasuredCompute& point : model.measured()) ms[1.0 / point.workers()] = point.ms();
  const double batch = 1.0 / workers;
  const auto [least_batch, least_ms] = *ms.begin();
  if (ms.size() == 1) return least_ms * batch / least_batch;
  auto above = ms.lower_bound(batch);
  if (above == ms.begin()) ++above;
  if (above == ms.end()) --above;
  const auto below = std::prev(above);
  const double slope = (above->second - below->second) / (above->first - below->first);
  const double line = below->second + slope * (batch - below->first);
  if (batch < least_batch) return std::clamp(line, least_ms * batch / least_batch, least_ms);
  return batch > above->first ? std::max(line, above->second) : line;
}

Link NominalLink(const ClusterSpec& cluster, int node_a, int node_b) {
  Link link;
  link.gbps = cluster.has_communicator_gbps() ? cluster.communicator_gbps() : cluster.nic_gbps();
  if (cluster.site().empty()) return link;
  const Site& a = cluster.site(SiteOfNode(cluster, node_a));
  const Site& b = cluster.site(SiteOfNode(cluster, node_b));
  if (a.name() == b.name()) {
    if (a.has_gbps()) link.gbps = a.gbps();
    link.latency_us = a.latency_us();
    return link;
  }
  for (const SiteLink& between : cluster.site_link()) {
    if ((between.a() == a.name() && between.b() == b.name()) ||
        (between.a() == b.name() && between.b() == a.name())) {
      return {between.gbps(), between.latency_us()};
    }
  }
  return link;
}

double PayloadShare(const ClusterSpec& cluster) {
  return cluster.has_payload_share() ? cluster.payload_share() : 1;
}

void CheckModel(ModelProfile* model, const std::string& path, std::vector<Problem>* problems) {
  CheckMeasured(*model, path, problems);
  TakeLayers(model, path, problems);
  if (model->bucket().empty() && !model->layer().empty()) return;  // The problem is told.
  if (model->bucket().empty()) {
    Add(absl::StrCat(path, "bucket"), " is missing; what a step exchanges is bucket { mb: 25 }",
        problems);
    return;
  }
  int with_share = 0;
  double mb = 0, shares = 0;
  for (const BucketProfile& bucket : model->bucket()) {
    with_share += bucket.has_backward_share();
    mb += bucket.mb();
    shares += bucket.backward_share();
  }
  if (with_share == 0) {
    for (BucketProfile& bucket : *model->mutable_bucket()) {
      bucket.set_backward_share(mb > 0 ? bucket.mb() / mb : 1.0 / model->bucket_size());
    }
  } else if (with_share < model->bucket_size()) {
    Add(absl::StrCat(path, "bucket"),
        absl::StrCat(": ", with_share, " of ", model->bucket_size(),
                     " have a backward_share; give it to all, or to none: then by size"),
        problems);
  } else if (std::abs(shares - 1) > 1e-6) {
    Add(absl::StrCat(path, "bucket"),
        absl::StrCat(": the backward_shares add up to ", shares, "; it must be 1"), problems);
  }
  CheckSpread(model->spread(), *ModelProfile::descriptor(), path, problems);
}

void CheckJitter(const Jitter& jitter, std::vector<Problem>* problems) {
  double sum = 0;
  for (const double sample : jitter.sample()) sum += sample;
  if (jitter.distribution() == Jitter::EMPIRICAL) {
    if (!(sum > 0)) {
      Add("jitter.sample", ": EMPIRICAL jitter is drawn from it, so it must hold positive factors",
          problems);
    }
  } else if (!jitter.sample().empty()) {
    Add("jitter.sample", " is used by distribution EMPIRICAL only", problems);
  } else if (jitter.distribution() == Jitter::NONE && jitter.relative() > 0) {
    Add("jitter.relative",
        absl::StrCat(" is ", jitter.relative(),
                     ", but jitter.distribution is NONE; say NORMAL, LOGNORMAL or GAMMA"),
        problems);
  }
}

void CheckSites(ClusterSpec* cluster, std::vector<Problem>* problems) {
  std::set<std::string> names;
  int nodes = 0;
  for (int i = 0; i < cluster->site_size(); ++i) {
    nodes += cluster->site(i).nodes();
    if (cluster->site(i).name().empty() || !names.insert(cluster->site(i).name()).second) {
      Add(absl::StrCat("site[", i, "].name"),
          absl::StrCat(" is \"", cluster->site(i).name(), "\"; each site needs a name of its own"),
          problems);
    }
  }
  if (cluster->site_size() > 0) {
    if (cluster->nodes() != 0 && cluster->nodes() != nodes) {
      Add("nodes", absl::StrCat(" is ", cluster->nodes(), ", but the sites have ", nodes),
          problems);
    }
    cluster->set_nodes(nodes);
  }
  std::set<std::pair<std::string, std::string>> pairs;
  for (int i = 0; i < cluster->site_link_size(); ++i) {
    const SiteLink& link = cluster->site_link(i);
    const std::string path = absl::StrCat("site_link[", i, "]");
    for (const std::string& name : {link.a(), link.b()}) {
      if (names.count(name) > 0) continue;
      Add(path, absl::StrCat(": no site \"", name, "\"; sites: ", absl::StrJoin(names, ", ")),
          problems);
    }
    if (link.a() == link.b()) {
      Add(path, absl::StrCat(" joins \"", link.a(), "\" to itself; within it: site.gbps"),
          problems);
    } else if (!pairs.insert(std::minmax(link.a(), link.b())).second) {
      Add(path, absl::StrCat(" joins \"", link.a(), "\" and \"", link.b(), "\" again"), problems);
    }
  }
}

absl::StatusOr<ClusterSpec> ParseCluster(absl::string_view text, absl::string_view file) {
  ClusterSpec cluster;
  TextLocations locations;
  RETURN_IF_ERROR(ParseText(text, file, &cluster, &locations));
  RETURN_IF_ERROR(CompleteCluster(&cluster, locations));
  return cluster;
}

}  // namespace

std::vector<std::string> ClusterNames() {
  std::vector<std::string> names;
  for (const auto& [name, text] : ClusterLibrary()) names.push_back(name);
  return names;
}

absl::StatusOr<ClusterSpec> LoadCluster(absl::string_view name_or_file) {
  const std::string canonical = absl::StrReplaceAll(name_or_file, {{"-", "_"}});
  for (const auto& [name, text] : ClusterLibrary()) {
    if (canonical != name) continue;
    ASSIGN_OR_RETURN(ClusterSpec cluster,
                     ParseCluster(text, absl::StrCat("cluster/library/", name, ".textproto")));
    if (cluster.name().empty()) cluster.set_name(name);
    return cluster;
  }
  ClusterSpec cluster;
  TextLocations locations;
  const absl::Status loaded = LoadText(UserPath(name_or_file), &cluster, &locations);
  if (loaded.code() == absl::StatusCode::kNotFound) {
    return absl::InvalidArgumentError(absl::StrCat(
        "no cluster and no file \"", name_or_file, "\"", DidYouMean(name_or_file, ClusterNames()),
        " Clusters: ", absl::StrJoin(ClusterNames(), ", ")));
  }
  RETURN_IF_ERROR(loaded);
  RETURN_IF_ERROR(CompleteCluster(&cluster, locations));
  if (cluster.name().empty()) cluster.set_name(std::string(name_or_file));
  return cluster;
}

absl::StatusOr<ModelProfile> LoadModelProfile(absl::string_view file) {
  ModelProfile model;
  TextLocations locations;
  RETURN_IF_ERROR(LoadText(UserPath(file), &model, &locations));
  RETURN_IF_ERROR(CompleteModelProfile(&model, locations));
  if (model.name().empty()) model.set_name(std::string(file));
  return model;
}

absl::Status CompleteCluster(ClusterSpec* cluster, const TextLocations& locations) {
  std::vector<Problem> problems = Resolve(cluster);
  CheckJitter(cluster->jitter(), &problems);
  CheckSites(cluster, &problems);
  std::set<std::string> models;
  for (int i = 0; i < cluster->model_size(); ++i) {
    const std::string path = absl::StrCat("model[", i, "].");
    CheckModel(cluster->mutable_model(i), path, &problems);
    if (!models.insert(cluster->model(i).name()).second) {
      Add(path + "name",
          absl::StrCat(" is \"", cluster->model(i).name(), "\", as that of a model before it"),
          &problems);
    }
  }
  std::set<int> slow;
  for (int i = 0; i < cluster->slow_worker_size(); ++i) {
    const int worker = cluster->slow_worker(i).worker();
    if (slow.insert(worker).second) continue;
    Add(absl::StrCat("slow_worker[", i, "].worker"), absl::StrCat(" is ", worker, " again"),
        &problems);
  }
  CheckSpread(cluster->spread(), *ClusterSpec::descriptor(), "", &problems);
  return ProblemsStatus(problems, locations);
}

absl::Status CompleteModelProfile(ModelProfile* model, const TextLocations& locations) {
  std::vector<Problem> problems = Resolve(model);
  CheckModel(model, "", &problems);
  return ProblemsStatus(problems, locations);
}

absl::StatusOr<ModelProfile> ModelOf(const ClusterSpec& cluster, absl::string_view name) {
  std::vector<std::string> names;
  for (const ModelProfile& model : cluster.model()) {
    if (name.empty() || model.name() == name) return model;
    names.push_back(model.name());
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "cluster \"", cluster.name(), "\" has no figures for ",
      name.empty() ? std::string("any model") : absl::StrCat("model \"", name, "\""),
      names.empty() ? "" : absl::StrCat("; it has them for: ", absl::StrJoin(names, ", "))));
}

absl::Status CheckWorkersFit(const ClusterSpec& cluster, int workers) {
  const int per_node = cluster.workers_per_node();
  const int needed = (workers + per_node - 1) / per_node;
  if (cluster.nodes() == 0 || needed <= cluster.nodes()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("cluster \"", cluster.name(), "\" has ", cluster.nodes(), " machines; ", workers,
                   " workers, ", per_node, " per machine, need ", needed));
}

int SiteOfNode(const ClusterSpec& cluster, int node) {
  int site = 0;
  for (int first = 0; site + 1 < cluster.site_size(); ++site) {
    first += cluster.site(site).nodes();
    if (node < first) break;
  }
  return site;
}

Link LinkBetween(const ClusterSpec& cluster, int node_a, int node_b) {
  Link link = NominalLink(cluster, node_a, node_b);
  link.gbps = std::min(link.gbps * PayloadShare(cluster),
                       WindowGbps(cluster.tcp_window_mb(), link.latency_us));
  return link;
}

double CardPayloadGbps(const ClusterSpec& cluster) {
  return cluster.nic_gbps() * PayloadShare(cluster);
}

double WindowGbps(double window_mb, double latency_us) {
  return window_mb > 0 && latency_us > 0 ? 8e3 * window_mb / (2 * latency_us) : HUGE_VAL;
}

double ComputeMs(const ModelProfile& model, int workers) {
  if (!HasFormula(model) && !model.measured().empty()) return MeasuredMs(model, workers);
  const double scaled_ms = model.scaled_ms() / workers;
  const double larger = std::max(model.fixed_ms(), scaled_ms);
  const double k = model.overlap_exponent();
  if (k <= 1 || larger == 0) return model.fixed_ms() + scaled_ms;
  return larger *
         std::pow(std::pow(model.fixed_ms() / larger, k) + std::pow(scaled_ms / larger, k), 1 / k);
}

double ModelMb(const ModelProfile& model) {
  double mb = 0;
  for (const BucketProfile& bucket : model.bucket()) mb += bucket.mb();
  return mb;
}

absl::Status CheckLayersSuffice(const ModelProfile& model, int stages) {
  const auto layers = static_cast<int64_t>(EveryLayer(model).size());
  if (layers == 0 || layers >= stages) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("profile \"", model.name(), "\" has ", layers,
                                                 " layers, too few for ", stages,
                                                 " stages; each stage has at least one"));
}

ProfiledStage StageOfProfile(const ModelProfile& model, int stage, int stages) {
  ProfiledStage part{1.0 / stages, {}, model.activation_mb()};
  const std::vector<const LayerProfile*> layers = EveryLayer(model);
  if (layers.empty()) return part;
  double ms = 0, mb = 0;
  for (const LayerProfile* layer : layers) {
    ms += layer->ms();
    mb += layer->mb();
  }
  const size_t begin = layers.size() * stage / stages, end = layers.size() * (stage + 1) / stages;
  const double scale = ModelMb(model) / mb;
  part.share = 0;
  for (size_t i = end; i-- > begin;) {
    part.share += layers[i]->ms() / ms;
    part.layer_mb.push_back(layers[i]->mb() * scale);
  }
  if (layers[end - 1]->has_activation_mb()) part.activation_mb = layers[end - 1]->activation_mb();
  return part;
}

Layout LayoutOf(const ModelProfile& model) {
  Layout layout;
  for (const BucketProfile& bucket : model.bucket()) {
    TensorInfo tensor;
    tensor.name = absl::StrCat("bucket", layout.tensors.size());
    tensor.offset = layout.size;
    tensor.count = std::max<int64_t>(
                       1, std::llround(bucket.mb() * 1e6 / SizeOf(DType::kF32) / kTensorPadding)) *
                   kTensorPadding;
    tensor.shape = {tensor.count};
    layout.buckets.push_back({layout.size, tensor.count});
    layout.size += tensor.count;
    layout.tensors.push_back(std::move(tensor));
  }
  return layout;
}

}  // namespace starling
