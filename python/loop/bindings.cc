// Python bindings of LoopPlan and LoopWorker, on which starling.Optimizer is built. A buffer
// crosses into Python as (address, count, type), so that nothing here needs LibTorch.
#include "python/engine/bindings.h"

#include <pybind11/functional.h>
#include <pybind11/stl.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "comm/block_layout.h"
#include "core/ops/host_threads.h"
#include "core/status.h"
#include "experiments/recipes/recipes.h"
#include "optim/outliers.h"
#include "python/loop/loop_plan.h"
#include "python/loop/loop_worker.h"
#include "python/loop/method.h"
#include "python/loop/python_calls.h"

namespace starling {
namespace {

namespace py = pybind11;

// A StateVisitor that forwards to a Python callable. Calls visit(name, buffer), or visit(name,
// bytes), whose result replaces the bytes.
class PythonVisitor final : public StateVisitor {
 public:
  explicit PythonVisitor(py::handle visit) : visit_(visit) {}

  absl::Status Visit(absl::string_view name, Buffer state) override {
    return InPython([&] { visit_(std::string(name), ToPython(state)); });
  }
  absl::Status VisitBytes(absl::string_view name, std::string* state) override {
    return InPython(
        [&] { *state = visit_(std::string(name), py::bytes(*state)).cast<std::string>(); });
  }

 private:
  const py::handle visit_;
};

using Tensor = std::tuple<std::string, std::vector<int64_t>, int>;      // name, shape, group
using Group = std::pair<std::optional<double>, std::optional<double>>;  // lr, weight_decay

std::shared_ptr<LoopPlan> MakePlan(const py::kwargs& given) {
  LoopRequest request;
  MethodRequest& method = request.method;
  method.text = given["text"].cast<std::optional<std::string>>();
  method.file_or_recipe = given["file_or_recipe"].cast<std::string>();
  method.set = given["set"].cast<std::vector<std::string>>();
  method.workers = given["workers"].cast<int>();
  method.workers_per_node = given["workers_per_node"].cast<int>();
  method.dtype = given["float64"].cast<bool>() ? DType::kF64 : DType::kF32;
  method.script_timeout_seconds = given["script_timeout"].cast<double>();
  method.on_gpu = given["on_gpu"].cast<bool>();
  method.has_inner = given["has_inner"].cast<bool>();
  method.sites = given["sites"].cast<int>();
  request.deterministic = given["deterministic"].cast<bool>();
  request.offload = given["offload"].cast<std::optional<bool>>();
  request.saves_gpu_memory = given["saves_gpu_memory"].cast<bool>();
  request.narrow_vectors = given["narrow_vectors"].cast<bool>();
  request.tunes_interval = given["tunes_interval"].cast<bool>();
  request.has_mostly_embeddings = given["has_mostly_embeddings"].cast<bool>();
  for (const std::string& name : given["half_types"].cast<std::vector<std::string>>()) {
    const DType half = name == "F16" ? DType::kF16 : DType::kBF16;
    request.stored_types.push_back(name.empty() ? method.dtype : half);
  }
  request.inner_is_sgd = given["inner_is_sgd"].cast<bool>();
  request.sharded = given["sharded"].cast<bool>();
  request.one_update = given["one_update"].cast<bool>();
  request.may_send_x = given["may_send_x"].cast<bool>();
  request.rehearse = given["rehearse"].cast<bool>();
  request.may_defer = given["may_defer"].cast<bool>();
  for (const auto& [name, shape, group] : given["tensors"].cast<std::vector<Tensor>>()) {
    request.tensors.emplace_back().name = name;
    request.tensors.back().shape = shape;
    request.group_of.push_back(group);
  }
  for (const auto& [lr, weight_decay] : given["groups"].cast<std::vector<Group>>()) {
    request.groups.push_back({lr, weight_decay});
  }
  method.groups_have_rates = std::all_of(request.groups.begin(), request.groups.end(),
                                         [](const auto& group) { return group.lr.has_value(); });
  if (method.on_gpu) RaiseIfError(UseDeviceOfScript());
  std::shared_ptr<LoopPlan> plan;
  InEngine([&]() -> absl::Status {
    ASSIGN_OR_RETURN(plan, MakeLoopPlan(request));
    return absl::OkStatus();
  });
  return plan;
}

int64_t MessageBytes(const LoopPlan& plan) {
  if (plan.compressor == nullptr) return 0;
  int64_t bytes = 0;
  for (const TensorInfo& tensor : plan.layout.tensors) {
    bytes += plan.compressor->Bytes(tensor, plan.dtype);
  }
  return bytes;
}

py::dict FactsOf(const LoopPlan& plan) {
  std::vector<int64_t> offsets;
  std::vector<int64_t> sizes;
  std::vector<int64_t> rows;
  std::vector<int64_t> bucket_ends;
  offsets.reserve(plan.layout.tensors.size());
  sizes.reserve(plan.layout.tensors.size());
  rows.reserve(plan.layout.tensors.size());
  bucket_ends.reserve(plan.layout.buckets.size());
  for (const TensorInfo& tensor : plan.layout.tensors) {
    offsets.push_back(tensor.offset);
    sizes.push_back(tensor.count);
    rows.push_back(AsMatrix(0, tensor).rows);
  }
  for (const Range& bucket : plan.layout.buckets)
    bucket_ends.push_back(bucket.offset + bucket.count);
  py::dict facts;
  facts["method"] = MethodText(plan.config);
  facts["notes"] = plan.notes;
  facts["replaced_optimizer"] = plan.replaced_optimizer;
  facts["offsets"] = offsets;
  facts["sizes"] = sizes;
  facts["matrix_rows"] = rows;
  facts["bucket_ends"] = bucket_ends;
  facts["lrs"] = plan.lrs;
  facts["subgroups"] = plan.subgroups;
  facts["timeout"] = plan.config.mixing().timeout_seconds();
  facts["clip_norm"] = plan.config.train().grad_clip_norm();
  facts["replicated"] = plan.replicated;
  facts["defers_update"] = plan.defers_update;
  facts["workers_are_equal"] = plan.facts.equals_mean_gradient;
  facts["sends_early"] =
      plan.facts.needs_topology || plan.facts.exchange.starts == Moment::kStepBegin;
  facts["state_is_shared"] = plan.facts.state_is_shared;
  facts["every_steps"] = plan.config.mixing().every_steps();
  facts["fields"] = MethodFields(plan.config);
  facts["python_parts"] = PartsInPython(plan.config);
  facts["precision"] = Mixing::Precision_Name(plan.config.mixing().precision());
  facts["workers"] = plan.config.workers();
  facts["has_topology"] = plan.facts.needs_topology;
  facts["is_elastic"] = plan.members.has_value();
  facts["sync_seconds"] = plan.sync_seconds;
  facts["offloads"] = plan.offload && plan.on_gpu;
  facts["takes_tokens"] = plan.facts.takes_tokens;
  facts["takes_norms"] = plan.facts.takes_norms;
  facts["algorithm"] = plan.config.algorithm().name();
  facts["compresses"] = plan.compressor != nullptr;
  facts["compressor"] = plan.config.mixing().compressor().name();
  facts["message_bytes"] = MessageBytes(plan);
  facts["overlaps"] = plan.config.mixing().overlap();
  facts["takes_shards"] = plan.facts.TakesShards();
  facts["has_outer_step"] = plan.has_outer_step;
  facts["stays_in_flight"] = plan.stays_in_flight;
  facts["tunes_interval"] = plan.tunes_interval;
  facts["inner_is_sgd"] = plan.inner_is_sgd;
  facts["keeps_local_steps"] = plan.has_overlap_control;
  facts["fragments"] = plan.fragments;
  facts["may_scale_progress"] = plan.may_scale_progress;
  facts["delay"] = plan.facts.steps_in_flight;
  return facts;
}

// `group` is an IntraWorkerGroup (starling/_comm/_intra_worker_group.py).
IntraWorkerReplicas ReplicasOf(const LoopPlan& plan, py::handle group) {
  IntraWorkerReplicas replicas;
  if (group.is_none()) return replicas;
  replicas.position = group.attr("rank").cast<int>();
  replicas.count = group.attr("count").cast<int>();
  replicas.broadcast = [group](Buffer values, int source) {
    return InPython(
        [&] { group.attr("broadcast")(DeviceFunction("view")(ToPython(values)), source); });
  };
  if (!plan.members) return replicas;
  replicas.any = [group](bool* flag) {
    return InPython([&] { *flag = group.attr("any")(*flag).cast<bool>(); });
  };
  return replicas;
}

std::unique_ptr<LoopWorker> StartWorker(const std::shared_ptr<LoopPlan>& plan, int rank,
                                        uintptr_t x, uintptr_t g, py::handle transport,
                                        py::handle inner_step, py::handle sum_over_shards,
                                        py::handle replicas) {
  const auto inner = [inner_step](int64_t offset, Buffer values, Buffer gradient, double lr_scale,
                                  double decay_scale) {
    return InPython(
        [&] { inner_step(offset, ToPython(values), ToPython(gradient), lr_scale, decay_scale); });
  };
  LoopWorker::Peers peers;
  peers.replicas = ReplicasOf(*plan, replicas);
  if (plan->members) {
    peers.members = transport.cast<LoopMembers*>();
  } else if (!transport.is_none()) {
    peers.transport = MakePythonTransport(transport);
  }
  if (!sum_over_shards.is_none()) {
    peers.sum_over_shards = [sum_over_shards](double* squares, double* tokens) {
      return InPython([&] {
        const auto own = tokens == nullptr ? std::nullopt : std::optional(*tokens);
        const auto sums = sum_over_shards(*squares, own).cast<std::pair<double, double>>();
        *squares = sums.first;
        if (tokens != nullptr) *tokens = sums.second;
      });
    };
  }
  std::unique_ptr<LoopWorker> worker;
  InEngine([&]() -> absl::Status {
    ASSIGN_OR_RETURN(
        worker, LoopWorker::Start(plan, rank, MemoryAt(x), MemoryAt(g), std::move(peers), inner));
    return absl::OkStatus();
  });
  return worker;
}

template <typename... Args>
auto Unlocked(absl::Status (LoopWorker::*call)(Args...)) {
  return [call](LoopWorker& worker, Args... args) {
    InEngine([&] { return (worker.*call)(std::move(args)...); });
  };
}

}  // namespace

STARLING_BINDINGS(module) {
  module.def("recipes", [] {
    py::dict texts;
    for (const Recipe& recipe : Recipes()) texts[py::str(recipe.name)] = recipe.text;
    return texts;
  });

  module.def("set_most_sweep_threads", &ops::SetMostSweepThreads);

  module.def("norm_limit", [](const std::vector<double>& norms, double reject_above) {
    return NormLimit(norms, reject_above);
  });
  module.attr("USUAL_NORM") = static_cast<int>(NormGrade::kUsual);
  module.attr("UNUSUAL_NORM") = static_cast<int>(NormGrade::kUnusual);
  module.attr("REPORT_SIZE") = std::tuple_size_v<TimingReport>;
  module.def("find_spikes", [](const std::vector<std::pair<double, int>>& norms, double factor) {
    std::vector<GradedNorm> graded;
    graded.reserve(norms.size());
    for (const auto& [norm, grade] : norms) graded.push_back({norm, static_cast<NormGrade>(grade)});
    return FindSpikes(graded, factor);
  });

  py::class_<LoopPlan, std::shared_ptr<LoopPlan>>(module, "LoopPlan")
      .def(py::init(&MakePlan))
      .def("facts", &FactsOf)
      .def("neighbours", &NeighboursInLoop)
      .def("check_same_method", [](const LoopPlan& plan, const std::string& saved) {
        std::set<std::string> ignored;
        if (plan.replicated) ignored.insert("mixing.precision");
        // Without error feedback, an all-reduce keeps nothing of its compressor.
        if (plan.config.algorithm().name() == "allreduce" && plan.config.mixing().memory() == 0) {
          ignored.insert("mixing.compressor.name");
        }
        if (plan.topology_follows_nodes) ignored.insert("topology.name");
        if (plan.has_overlap_control) {
          ignored = {"mixing.every_steps", "mixing.memory", "algorithm.config.delay"};
        }
        InEngine([&] { return CheckSameMethod(saved, plan.config, ignored); });
      });

  py::class_<StreamControl>(module, "StreamControl")
      .def("set_weights_are_edited", &StreamControl::SetWeightsAreEdited)
      .def("lr_scale", &StreamControl::lr_scale)
      .def("set_lr_scale", &StreamControl::SetLrScale)
      .def("decay_scale", &StreamControl::decay_scale)
      .def("set_decay_scale", &StreamControl::SetDecayScale)
      .def("set_report", &StreamControl::SetReport)
      .def("reports", &StreamControl::reports)
      .def("grade_distance",
           [](const StreamControl& control, double distance, double norm_of_anchor) {
             return static_cast<int>(control.GradeDistance(distance, norm_of_anchor));
           })
      .def("take_warning", &StreamControl::TakeWarning)
      .def("is_state_on_gpu",
           [](const StreamControl& control) { return control.state_place() == Place::kDevice; })
      .def("move_state",
           [](StreamControl& control, bool to_gpu) {
             InEngine([&] { return control.MoveState(to_gpu ? Place::kDevice : Place::kHost); });
           })
      .def("rows_to_measure",
           [](const StreamControl& control, int64_t step) {
             const Range range = control.RowsToMeasure(step);
             return std::pair(range.offset, range.offset + range.count);
           })
      // `await_address` owns the squares, and returns their address once they are complete.
      .def("set_row_squares", [](StreamControl& control,
                                 const std::function<uintptr_t()>& await_address, int64_t count) {
        control.SetPendingRowSquares([await_address, count] {
          std::vector<float> squares(count);
          // The engine's next call of Python fails too, and its caller gets the exception.
          InPython([&] {
            std::copy_n(static_cast<const float*>(MemoryAt(await_address())), count,
                        squares.begin());
          }).IgnoreError();
          return squares;
        });
      });

  // A worker keeps its transport, or its LoopMembers, and its callbacks alive.
  py::class_<LoopWorker>(module, "LoopWorker")
      .def(py::init(&StartWorker), py::keep_alive<1, 6>(), py::keep_alive<1, 7>(),
           py::keep_alive<1, 8>(), py::keep_alive<1, 9>())
      .def("set_tokens", &LoopWorker::SetTokens)
      .def("set_interval", &LoopWorker::SetInterval)
      .def("mixes_in", &LoopWorker::MixesIn)
      .def("fragment_in", &LoopWorker::FragmentIn)
      .def("stream_control", &LoopWorker::stream_control,
           py::return_value_policy::reference_internal)
      .def("row_squares",
           [](const LoopWorker& worker) {
             std::vector<float> squares;
             InEngine([&]() -> absl::Status {
               ASSIGN_OR_RETURN(squares, worker.RowSquares());
               return absl::OkStatus();
             });
             return squares;
           })
      .def("mixes", &LoopWorker::mixes)
      .def("lr", &LoopWorker::lr)
      .def("steps", &LoopWorker::steps)
      .def("skip_steps", &LoopWorker::SkipSteps)
      .def("norms", [](const LoopWorker& worker) { return worker.outcome().norms; })
      .def("do_anchors_differ",
           [](const LoopWorker& worker) { return worker.outcome().do_anchors_differ; })
      .def("shares", [](const LoopWorker& worker) { return worker.outcome().shares; })
      .def("rejections", [](const LoopWorker& worker) { return worker.outcome().rejections; })
      .def("rejections_by_worker",
           [](const LoopWorker& worker) { return worker.outcome().rejections_by_rank; })
      .def("rejections_in_a_row",
           [](const LoopWorker& worker) { return worker.outcome().rejections_in_a_row; })
      .def("buffer_weights", &LoopWorker::buffer_weights)
      .def("logged", &LoopWorker::logged)
      .def("set_lrs", Unlocked(&LoopWorker::SetLrs))
      .def("begin_step", Unlocked(&LoopWorker::BeginStep))
      .def("bucket_ready", Unlocked(&LoopWorker::BucketReady))
      .def("end_step", Unlocked(&LoopWorker::EndStep))
      .def("deferred_update", Unlocked(&LoopWorker::DeferredUpdate))
      .def("local_step", Unlocked(&LoopWorker::LocalStep))
      .def("restart_optimizer", Unlocked(&LoopWorker::RestartOptimizer))
      .def("quiesce", Unlocked(&LoopWorker::Quiesce))
      .def("visit_state",
           [](LoopWorker& worker, py::handle visit) {
             PythonVisitor visitor(visit);
             InEngine([&] { return worker.VisitState(&visitor); });
           })
      .def("estimate_in_place",
           [](LoopWorker& worker) {
             double weight = 1;
             InEngine([&]() -> absl::Status {
               ASSIGN_OR_RETURN(weight, worker.EstimateInPlace());
               return absl::OkStatus();
             });
             return weight;
           })
      .def("bytes_sent", &LoopWorker::bytes_sent);
}

}  // namespace starling
