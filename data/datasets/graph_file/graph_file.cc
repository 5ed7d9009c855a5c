// A graph that Python has saved as arrays, or any program as two tables. README.md says what the
// files must hold.
#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "core/buffer.h"
#include "core/files/safetensors.h"
#include "core/registry.h"
#include "core/status.h"
#include "data/data_directory.h"
#include "data/dataset.h"
#include "data/datasets/graph_file/graph_arrays.h"
#include "data/datasets/graph_file/graph_file.pb.h"
#include "data/datasets/graph_file/graph_tables.h"
#include "data/datasets/graph_file/node_arrays.h"
#include "data/graphs/adjacency.h"
#include "data/graphs/graph_dataset.h"

namespace starling {
namespace {

using Names = GraphArrays::Names;

// What each array may be called. Others than the first are names in PyTorch Geometric, DGL, OGB and
// the scripts of papers.
struct Vocabulary {
  explicit Vocabulary(bool more_names) {
    if (!more_names) return;
    features.insert(features.end(), {"features", "feats", "node_features"});
    more_classes = {"labels", "node_label", "node_labels"};
    const Names splits[] = {{"train"}, {"validation", "valid", "val"}, {"test"}};
    for (int split = 0; split < 3; ++split) {
      for (const std::string& word : splits[split]) {
        for (const char* ending : {"_idx", "_index", "_indices", "_ids", "_nid", "_mask"}) {
          examples[split].push_back(word + ending);
        }
        examples[split].push_back("idx_" + word);
      }
    }
  }

  Names features = {"x", "node_feat", "feat"};
  Names classes = {"y", "label"};
  Names more_classes;  // passed over if the splits hold edges
  Names examples[3] = {{"train", "train_mask"},
                       {"validation", "valid", "val", "valid_mask", "val_mask"},
                       {"test", "test_mask"}};
  Names others[3] = {{}, {"validation_others"}, {"test_others"}};
};

// One-hot features take memory by the square of the nodes: 268 MB for so many.
constexpr int64_t kMostOneHotNodes = 8192;

bool Exists(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(path, ignored);
}

absl::StatusOr<std::string> Find(const std::string& path) {
  if (path.empty()) {
    return absl::InvalidArgumentError(
        "dataset.config.path is not set; it names a .npz file or a directory");
  }
  const std::vector<std::string> places = PlacesOf(path);
  for (const std::string& place : places) {
    for (const std::string& found : {place, place + ".npz"}) {
      if (!Exists(found)) continue;
      if (absl::EndsWith(found, ".npz") || std::filesystem::is_directory(found)) return found;
      return absl::InvalidArgumentError(absl::StrCat(
          found, " is neither a .npz file nor a directory; numpy.savez makes such a file"));
    }
  }
  return absl::NotFoundError(
      absl::StrCat("its files were not found; looked for ", absl::StrJoin(places, " and "),
                   ". dataset.config.path names a .npz file or a directory"));
}

// Returns the number of nodes of a graph without features. `edge_index` is not checked yet.
absl::StatusOr<int64_t> CountNodes(const Vocabulary& names, const GraphArrays::Found& edge_index,
                                   GraphArrays* arrays) {
  if (const auto given = arrays->Get({"num_nodes"}); given.ok()) {
    const auto count = NodesIn(given->second.values, INT32_MAX);
    if (count.ok() && count->size() == 1) return count->front();
    return absl::InvalidArgumentError(absl::StrCat(given->first, ": it must be one whole number"));
  }
  for (const Names* classes : {&names.classes, &names.more_classes}) {
    if (classes->empty()) continue;
    const auto y = arrays->Peek(*classes);
    if (y.ok() && !y->second.shape.empty()) return y->second.shape[0];
  }
  const auto ends = NodesIn(edge_index.second.values, INT32_MAX);
  RETURN_IF_ERROR(WithContext(ends.status(), edge_index.first));
  return ends->empty() ? 0 : int64_t{1} + *std::max_element(ends->begin(), ends->end());
}

// Gives each node a feature of its own, so that a network's first layer is an embedding. `missing`
// is the error about the features, which stands if the file may have them under another name.
absl::Status MakeOneHotFeatures(const GraphArrays& arrays, const absl::Status& missing,
                                int64_t nodes, GraphContents* contents) {
  ASSIGN_OR_RETURN(const Names unread, arrays.Unread());
  for (const std::string& name : unread) {
    const auto array = arrays.Peek({name});
    if (!array.ok()) continue;
    const ShapedBuffer& values = array->second;
    if (values.shape.size() == 2 && values.shape[0] >= nodes && values.shape[1] > 1 &&
        (values.shape[1] > 2 || values.values.type == DType::kF32 ||
         values.values.type == DType::kF64)) {
      return absl::NotFoundError(absl::StrCat(missing.message(), "; if ", name,
                                              " holds the nodes' features, call it x, and "
                                              "otherwise leave it out"));
    }
  }
  if (nodes > kMostOneHotNodes) {
    return absl::NotFoundError(absl::StrCat(
        missing.message(), "; a graph without features may have ", kMostOneHotNodes,
        " nodes, and this one has ", nodes, ", so save random vectors or degrees as x"));
  }
  const auto identity = std::make_shared<std::vector<float>>(nodes * nodes);
  for (int64_t v = 0; v < nodes; ++v) (*identity)[v * nodes + v] = 1;
  contents->width = nodes;
  contents->features = *identity;
  contents->memory = identity;
  contents->notes.push_back(
      absl::StrCat("dataset \"graph_file\" has no array x, so its ", nodes,
                   " nodes get one-hot features: the first layer learns an embedding for each"));
  return absl::OkStatus();
}

// Fills in the features, and returns the number of nodes.
absl::StatusOr<int64_t> LoadFeatures(const Vocabulary& names, const GraphArrays::Found& edge_index,
                                     GraphArrays* arrays, GraphContents* contents) {
  const auto found = arrays->GetLasting(names.features, &contents->memory);
  if (absl::IsNotFound(found.status())) {
    ASSIGN_OR_RETURN(const int64_t nodes, CountNodes(names, edge_index, arrays));
    RETURN_IF_ERROR(MakeOneHotFeatures(*arrays, found.status(), nodes, contents));
    return nodes;
  }
  RETURN_IF_ERROR(found.status());
  arrays->Get({"num_nodes"}).IgnoreError();  // OGB saves it; the features say the same.
  const auto& [place, x] = *found;
  if (x.shape.empty() || x.shape.size() > 2 || x.shape[0] > INT32_MAX) {
    return absl::InvalidArgumentError(
        absl::StrCat(place, " has ", x.shape.size(),
                     " axes; it must have a row of features for each of up to 2^31 - 1 nodes"));
  }
  contents->width = x.shape.size() == 1 ? 1 : x.shape[1];
  if (x.values.type == DType::kF32) {
    contents->features = x.values.as<float>();
  } else {
    const auto floats = std::make_shared<std::vector<float>>(FloatsIn(x.values));
    contents->features = *floats;
    contents->memory = floats;
  }
  return x.shape[0];
}

// Fills in the nodes of every split and their classes.
absl::Status LoadNodes(const Vocabulary& names, const std::string& title,
                       const std::vector<int32_t>& classes, GraphArrays* arrays,
                       GraphContents* contents) {
  for (int32_t label : classes) {
    contents->classes = std::max<int64_t>(contents->classes, label + 1);
  }
  std::vector<int8_t> taken(classes.size(), -1);  // by node: its split
  for (int split = 0; split < 3; ++split) {
    const auto array = arrays->Get(names.examples[split]);
    if (absl::IsNotFound(array.status()) && split > 0) continue;
    RETURN_IF_ERROR(array.status());
    const auto& [place, selection] = *array;
    auto selected = SelectedIn(selection, static_cast<int64_t>(classes.size()));
    RETURN_IF_ERROR(WithContext(selected.status(), place));
    GraphExamples& examples = contents->splits[split];
    examples.nodes = *std::move(selected);
    if (split == 0 && examples.nodes.empty()) {
      return absl::InvalidArgumentError(absl::StrCat(place, ": it selects no node"));
    }
    for (int32_t node : examples.nodes) {
      if (taken[node] >= 0) {
        return absl::InvalidArgumentError(absl::StrCat(
            place, ": it holds node ", node, ", which is there already, in split \"",
            SplitName(static_cast<Split>(taken[node])), "\"; an example belongs to one split"));
      }
      if (classes[node] < 0) {
        return absl::InvalidArgumentError(absl::StrCat(
            place, ": it holds node ", node, ", which has no class in ", title, "; leave it out"));
      }
      taken[node] = static_cast<int8_t>(split);
      examples.labels.push_back(classes[node]);
    }
  }
  return absl::OkStatus();
}

// Takes the edges of `hidden` out of `ends`.
void RemoveEdges(const Adjacency& hidden, std::vector<int32_t>* ends) {
  size_t kept = 0;
  for (size_t i = 0; i < ends->size(); i += 2) {
    const int32_t u = (*ends)[i], v = (*ends)[i + 1];
    if (hidden.Joins(u, v)) continue;
    (*ends)[kept++] = u;
    (*ends)[kept++] = v;
  }
  ends->resize(kept);
}

// Fills in the edges of every split, and removes from `ends` those that are predicted in
// evaluations.
absl::Status LoadEdges(const Vocabulary& names, int64_t nodes, GraphArrays* arrays,
                       std::vector<int32_t>* ends, GraphContents* contents) {
  std::vector<int32_t> hidden;
  for (int split = 0; split < 3; ++split) {
    const auto array = arrays->Get(names.examples[split]);
    if (absl::IsNotFound(array.status())) continue;
    RETURN_IF_ERROR(array.status());
    auto pairs = PairsIn(array->second, nodes, /*by_rows=*/false);
    RETURN_IF_ERROR(WithContext(pairs.status(), array->first));
    GraphExamples& examples = contents->splits[split];
    examples.nodes = *std::move(pairs);
    if (split == 0) continue;
    hidden.insert(hidden.end(), examples.nodes.begin(), examples.nodes.end());

    const auto others = arrays->Get(names.others[split]);
    if (absl::IsNotFound(others.status())) continue;
    RETURN_IF_ERROR(others.status());
    const auto& [place, candidates] = *others;
    const auto count = static_cast<int64_t>(examples.nodes.size()) / 2;
    if (candidates.shape.size() != 2 || candidates.shape[0] != count || candidates.shape[1] == 0) {
      return absl::InvalidArgumentError(absl::StrCat(
          place, ": it must have a row for each of the ", count, " edges of ", array->first,
          ", with the nodes among which the edge's second node is to be found"));
    }
    auto found = NodesIn(candidates.values, nodes);
    RETURN_IF_ERROR(WithContext(found.status(), place));
    examples.others = *std::move(found);
  }
  if (hidden.empty()) return absl::OkStatus();
  const Adjacency graph = MakeAdjacency(nodes, hidden);
  RemoveEdges(graph, ends);
  std::vector<int32_t>& train = contents->splits[0].nodes;
  if (train.empty()) return absl::OkStatus();
  RemoveEdges(graph, &train);
  if (!train.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "all edges of the array train are in validation or test, too, where they are to be found");
}

// What the first array of a split holds, to judge by its shape.
enum class Holds { kNothing, kNodes, kEdges };

Holds WhatSplitsHold(const Vocabulary& names, const GraphArrays& arrays, std::string* place) {
  for (const Names& split : names.examples) {
    const auto array = arrays.Peek(split);
    if (!array.ok()) continue;
    *place = array->first;
    const std::vector<int64_t>& shape = array->second.shape;
    const bool pairs = shape.size() == 2 && (shape[0] == 2 || shape[1] == 2);
    return pairs ? Holds::kEdges : Holds::kNodes;
  }
  return Holds::kNothing;
}

// Fills in the examples, which are nodes if there are classes. With `predict_edges` the classes are
// not looked at, nor which nodes belong to which split.
absl::Status LoadExamples(const Vocabulary& names, int64_t nodes, bool predict_edges,
                          GraphArrays* arrays, std::vector<int32_t>* ends,
                          GraphContents* contents) {
  std::string split;
  const Holds holds = WhatSplitsHold(names, *arrays, &split);
  Names class_names = names.classes;
  if (holds != Holds::kEdges) {
    class_names.insert(class_names.end(), names.more_classes.begin(), names.more_classes.end());
  }
  if (predict_edges && (holds == Holds::kNodes || arrays->Peek(class_names).ok())) {
    return absl::OkStatus();
  }
  const auto y = arrays->Get(class_names);
  if (y.ok()) {
    const auto classes = ClassesIn(y->second, nodes);
    RETURN_IF_ERROR(WithContext(classes.status(), y->first));
    return LoadNodes(names, y->first, *classes, arrays, contents);
  }
  if (!absl::IsNotFound(y.status())) return y.status();
  if (holds == Holds::kNodes) {
    return absl::InvalidArgumentError(absl::StrCat(
        split, " holds no edges, [edges, 2], and nodes need classes: ", y.status().message()));
  }
  if (holds == Holds::kNothing && !predict_edges) {
    contents->notes.push_back(
        "dataset \"graph_file\" has no array y with classes, so the task is link prediction");
  }
  return LoadEdges(names, nodes, arrays, ends, contents);
}

absl::StatusOr<GraphContents> ReadArrays(const std::string& path, const GraphFileConfig& config) {
  GraphContents contents;
  const Vocabulary names(config.more_names());
  GraphArrays arrays(path);
  std::shared_ptr<const void> edge_memory;
  ASSIGN_OR_RETURN(const auto edge_index, arrays.GetLasting({"edge_index"}, &edge_memory));
  ASSIGN_OR_RETURN(const int64_t nodes, LoadFeatures(names, edge_index, &arrays, &contents));
  auto ends = PairsIn(edge_index.second, nodes, /*by_rows=*/true);
  RETURN_IF_ERROR(WithContext(ends.status(), edge_index.first));
  edge_memory.reset();
  RETURN_IF_ERROR(LoadExamples(names, nodes, config.predict_edges(), &arrays, &*ends, &contents));
  contents.graph = MakeAdjacency(nodes, *ends);
  if (contents.classes == 0 && contents.splits[0].nodes.empty() && !config.predict_edges()) {
    contents.splits[0].nodes = contents.graph.Ends();
  }
  ASSIGN_OR_RETURN(const Names unread, arrays.Unread());
  for (std::string& note : NotesOnUnread(unread)) contents.notes.push_back(std::move(note));
  return contents;
}

struct GraphFile {
  static absl::StatusOr<std::unique_ptr<Dataset>> Create(const GraphFileConfig& config,
                                                         const Dataset::Context&) {
    constexpr absl::string_view kTitle = "dataset \"graph_file\"";
    const auto path = Find(config.path());
    RETURN_IF_ERROR(WithContext(path.status(), kTitle));
    const bool tables = Exists(absl::StrCat(*path, "/nodes.tsv"));
    auto contents = tables ? ReadGraphTables(*path) : ReadArrays(*path, config);
    RETURN_IF_ERROR(WithContext(contents.status(), kTitle));
    const bool has_edges = contents->classes == 0 && !contents->splits[0].nodes.empty();
    if (config.predict_edges() && !has_edges) PredictEdges(&*contents);
    contents->fanout.assign(config.fanout().begin(), config.fanout().end());
    auto data = GraphDataset::Create(*std::move(contents));
    RETURN_IF_ERROR(WithContext(data.status(), kTitle));
    return data;
  }
};

STARLING_REGISTER_PLUGIN(Dataset, GraphFile, GraphFileConfig,
                         PluginFacts{"graph_file",
                                     "graphs that Python has saved, from PyTorch Geometric, DGL or "
                                     "OGB, and tables of nodes and edges",
                                     /*source=*/"",
                                     /*aliases=*/{},
                                     /*limits=*/""});

}  // namespace
}  // namespace starling
