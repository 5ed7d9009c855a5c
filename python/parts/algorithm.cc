// Algorithm "python": a starling.Algorithm. It sees whole vectors, and this class cuts what it asks
// of mixers and of the optimizer into buckets.
#include <pybind11/stl.h>

#include <cmath>
#include <cstdint>
#include <functional>
#include <memory>
#include <numeric>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "comm/streams.h"
#include "core/device/device.h"
#include "core/device/extensions.h"
#include "core/ops/ops.h"
#include "core/registry.h"
#include "optim/algorithm_base.h"
#include "optim/buffer_weights.h"
#include "optim/exact_average.h"
#include "optim/gatherer.h"
#include "optim/mixer.h"
#include "optim/round_conditions.h"
#include "optim/server_state.h"
#include "python/parts/part.h"
#include "topology/analysis/missed_peers.h"

namespace starling {
namespace {

namespace py = pybind11;

// So many steps of a dry run are watched for draws from the global generators. In training, models
// draw from them too.
constexpr int64_t kWatchedSteps = 8;

// Returns the arguments of vectors_of in starling/_plugins/_vectors.py.
py::tuple DescribeVectors(Buffer x, Buffer g) {
  const char* owner = "host";
  int card = 0;
  if (x.place == Place::kDevice) {
    owner = DeviceAs<LaunchesKernels>() != nullptr ? "cuda" : "torch";
    card = LinkedDevice()->CurrentCard();
  }
  return py::make_tuple(owner, reinterpret_cast<uintptr_t>(x.data),
                        reinterpret_cast<uintptr_t>(g.data), x.count,
                        std::string(DTypeName(x.type)), card);
}

class PythonAlgorithm final : public AlgorithmBase, public BufferWeights, public ServerState {
 public:
  static absl::StatusOr<std::unique_ptr<Algorithm>> Create(const PythonPartConfig& config,
                                                           const Context&) {
    auto made = std::make_unique<PythonAlgorithm>();
    ASSIGN_OR_RETURN(made->part_, PythonPart::Make(config, kKind));
    RETURN_IF_ERROR(made->ReadFacts());
    return made;
  }

  AlgorithmFacts facts() const override { return facts_; }
  std::vector<double> buffer_weights() const override { return buffer_weights_; }

  Arrays server_state() override {
    const auto averages = [](const Channel& channel) { return channel.average != nullptr; };
    if (!per_client_state_ || !absl::c_all_of(channels_, averages)) return {};
    Arrays shared = {{"w.x", x_}};
    for (const auto& state : states_) {
      if (!absl::c_linear_search(*per_client_state_, state.first)) shared.push_back(state);
    }
    return shared;
  }

  absl::Status Start(const Worker& worker, Buffer x, Buffer g) override {
    if (x.place == Place::kVirtual) {
      return absl::FailedPreconditionError(
          absl::StrCat(part_.name, " is written in Python and needs parameters with values"));
    }
    RETURN_IF_ERROR(AlgorithmBase::Start(worker, x, g));
    x_ = x;
    g_ = g;
    const absl::Status started =
        Hook("start", /*step=*/-1, [&](const py::object& adapter, const py::tuple& streams) {
          py::list tensors;
          for (const TensorInfo& tensor : worker.layout->tensors) {
            tensors.append(py::make_tuple(tensor.name, tensor.shape, tensor.offset));
          }
          const py::object states =
              adapter.attr("start")(worker.id, worker.count, worker.dry_run, DescribeVectors(x, g),
                                    tensors, Services(), streams);
          for (const py::handle state : states) {
            const auto [name, address, count] =
                state.cast<std::tuple<std::string, uintptr_t, int64_t>>();
            states_.emplace_back(name, VectorAt(address).Slice(0, count));
          }
        });
    ZeroPaddingOfState();
    return started;
  }

  absl::Status OnStepBegin(const StepInfo& info) override {
    RETURN_IF_ERROR(AlgorithmBase::OnStepBegin(info));
    updated_ = false;
    return has_begin_ ? StepHook("begin", info) : absl::OkStatus();
  }

  absl::Status OnBucketReady(const StepInfo&, int) override { return absl::OkStatus(); }

  absl::Status OnStepEnd(const StepInfo& info) override {
    RETURN_IF_ERROR(StepHook("step", info));
    ZeroPaddingOfState();
    if (updated_) return absl::OkStatus();
    // The algorithm has changed x itself, which leaves only weight decay to plain SGD.
    ops::Zero(g_);
    return Update(g_);
  }

  absl::Status Estimate(Buffer numerator, double* weight) override {
    if (weight_.count == 0) return AlgorithmBase::Estimate(numerator, weight);
    *weight = std::sqrt(ops::Dot(weight_, weight_));  // This reads it in any type and place.
    ops::WeightedSum({{*weight, x_}}, numerator);
    return absl::OkStatus();
  }

  absl::Status VisitState(StateVisitor* visitor) override {
    for (const auto& [name, state] : states_) {
      RETURN_IF_ERROR(visitor->Visit(absl::StrCat("state_", name), state));
    }
    for (size_t i = 0; i < channels_.size(); ++i) {
      PrefixVisitor own(absl::StrCat("channel_", i, "/"), visitor);
      const Channel& channel = channels_[i];
      if (channel.mixer) RETURN_IF_ERROR(channel.mixer->VisitState(&own, "mixer"));
      if (channel.average) RETURN_IF_ERROR(channel.average->VisitState(&own));
    }
    return VisitAttributes(visitor);
  }

 private:
  // Exactly one of the pointers is not null.
  struct Channel {
    std::unique_ptr<Mixer> mixer;
    std::unique_ptr<ExactAverage> average;
    std::unique_ptr<Gatherer> gatherer;
    bool is_scalar = false;
    MissedPeers missed_peers;
  };

  // Shows what has changed in the user's object since start(), and takes back what was loaded.
  absl::Status VisitAttributes(StateVisitor* visitor) {
    std::string own;
    RETURN_IF_ERROR(part_.Call("step", [&](const py::object& adapter) {
      own = adapter.attr("save_attributes")().cast<std::string>();
    }));
    std::string visited = own;
    RETURN_IF_ERROR(visitor->VisitBytes(kOptionalState, &visited));
    if (visited.empty() || visited == own) return absl::OkStatus();
    return part_.Call("start", [&](const py::object& adapter) {
      adapter.attr("load_attributes")(py::bytes(visited));
    });
  }

  absl::Status ReadFacts() {
    facts_.needs_numbers = true;
    facts_.takes_conditions = true;
    facts_.needs_same_layout = "it sees all tensors of a worker as one vector";
    return part_.Call("__init__", [&](const py::object& adapter) {
      const py::dict facts = adapter.attr("facts")();
      has_begin_ = facts["has_begin"].cast<bool>();
      facts_.exchange.vectors = facts["vectors"].cast<double>();
      if (facts_.exchange.vectors > 0) {
        facts_.exchange.starts = has_begin_ ? Moment::kStepBegin : Moment::kStepEnd;
        facts_.exchange.needed = Moment::kStepEnd;
      }
      facts_.needs_topology = facts["needs_topology"].cast<bool>();
      facts_.needs_symmetric = facts["needs_symmetric"].cast<bool>();
      facts_.directed_ok = facts["directed_ok"].cast<bool>();
      facts_.needs_static = facts["needs_static"].cast<bool>();
      const bool gathers = facts_.exchange.groups_as_edges = facts["gathers"].cast<bool>();
      facts_.takes_rounds = !gathers;
      facts_.takes_compressor = facts["takes_compressor"].cast<bool>() && !gathers;
      facts_.keeps_average = facts["keeps_average"].cast<bool>() && !gathers;
      facts_.own_local_rule = facts["own_local_rule"].cast<bool>();
      per_client_state_ = facts["per_client_state"].cast<decltype(per_client_state_)>();
    });
  }

  // Returns what the adapter may ask for. Vectors are named by their addresses.
  py::dict Services() {
    py::dict services;
    services["open"] =
        py::cpp_function([this](const std::string& kind, const std::vector<double>& weights) {
          Serve([&] { return Open(kind, weights); });
        });
    services["average_buffers"] =
        py::cpp_function([this](const std::vector<double>& weights) { buffer_weights_ = weights; });
    services["begin"] = py::cpp_function([this](int channel, uintptr_t vector) {
      Serve([&] { return Begin(channels_[channel], VectorAt(vector)); });
      return WarningAfterUse(&channels_[channel]);
    });
    services["end"] = py::cpp_function([this](int channel, uintptr_t vector) {
      Serve([&] { return End(channels_[channel], VectorAt(vector)); });
    });
    services["messages"] = py::cpp_function([this](int channel) {
      std::vector<std::pair<int, double>> messages;
      for (const Gatherer::Message& message : channels_[channel].gatherer->messages(0)) {
        messages.emplace_back(message.sender, message.weight);
      }
      return messages;
    });
    services["read"] = py::cpp_function([this](int channel, int message, uintptr_t vector) {
      Serve([&] {
        for (int b = 0; b < buckets(); ++b) {
          ops::Convert(channels_[channel].gatherer->messages(b)[message].values,
                       Part(VectorAt(vector), b));
        }
        return absl::OkStatus();
      });
    });
    services["gradient_at"] = py::cpp_function([this](uintptr_t point, uintptr_t gradient) {
      Serve([&] {
        ZeroPadding(VectorAt(point));
        return worker().gradient_at(VectorAt(point), VectorAt(gradient));
      });
    });
    services["log"] = py::cpp_function(
        [this](const std::string& name, double value) { worker().log(name, value); });
    services["examples"] = py::cpp_function([this] {
      return std::vector<int64_t>(worker().examples.begin(), worker().examples.end());
    });
    services["set_weight"] =
        py::cpp_function([this](uintptr_t scalar) { weight_ = VectorAt(scalar).Slice(0, 1); });
    services["cuda_stream"] =
        py::cpp_function([] { return reinterpret_cast<uintptr_t>(CurrentQueue()); });
    services["sampled"] = py::cpp_function([this] { return info_.sampled; });
    services["contributors"] = py::cpp_function([this] { return Contributors(); });
    services["update"] = py::cpp_function(
        [this](uintptr_t vector) { Serve([&] { return Update(VectorAt(vector)); }); });
    services["needs_update"] = py::cpp_function(
        [this] { return !worker().optimizer->is_plain() || !worker().param_groups.empty(); });
    return services;
  }

  // After an error the engine cannot go on, even if the user's code catches the exception.
  void Serve(const std::function<absl::Status()>& service) {
    CallEngine([&] {
      if (failure_.ok()) failure_ = service();
      return failure_;
    });
  }

  std::vector<int> Contributors() const {
    if (worker().conditions != nullptr) return worker().conditions->Counted(info_.mixing);
    std::vector<int> all(worker().count);
    std::iota(all.begin(), all.end(), 0);
    return all;
  }

  absl::Status Open(const std::string& kind, const std::vector<double>& weights) {
    if (channels_.size() == kLastAlgorithmStream) {
      return absl::InvalidArgumentError(absl::StrCat(
          "an algorithm has at most ", kLastAlgorithmStream, " mixers, averagers and gatherers"));
    }
    const auto stream = static_cast<uint16_t>(channels_.size() + 1);
    Channel channel;
    if (kind == "mixer") {
      ASSIGN_OR_RETURN(channel.mixer, Mixer::Create(worker(), x_.type, stream));
    } else if (kind == "scalar mixer") {
      Worker of_scalar = worker();
      of_scalar.layout = &one_number_;
      of_scalar.mixing.precision.reset();
      of_scalar.mixing.compressor = nullptr;
      ASSIGN_OR_RETURN(channel.mixer, Mixer::Create(of_scalar, x_.type, stream));
      channel.is_scalar = true;
    } else if (kind == "gatherer") {
      ASSIGN_OR_RETURN(channel.gatherer, Gatherer::Create(worker(), x_.type, stream));
    } else {
      ASSIGN_OR_RETURN(channel.average, ExactAverage::Create(worker(), x_.type, stream));
      channel.average->SetWeights(weights);
    }
    channels_.push_back(std::move(channel));
    return absl::OkStatus();
  }

  std::string WarningAfterUse(Channel* channel) const {
    if (!facts_.needs_topology || channel->average || worker().dry_run || worker().id != 0)
      return "";
    return channel->missed_peers.AfterUse(*worker().topology, worker().id, info_.round,
                                          worker().mixing.rounds);
  }

  absl::Status Begin(const Channel& channel, Buffer vector) {
    if (channel.is_scalar) return channel.mixer->Begin(info_.round, 0, {vector.Slice(0, 1)});
    ZeroPadding(vector);
    for (int b = 0; b < buckets(); ++b) {
      const Buffer part = Part(vector, b);
      RETURN_IF_ERROR(channel.mixer     ? channel.mixer->Begin(info_.round, b, {part})
                      : channel.average ? channel.average->Begin(info_.round, b, part)
                                        : channel.gatherer->Begin(info_.round, b, part));
    }
    return absl::OkStatus();
  }

  absl::Status End(const Channel& channel, Buffer vector) {
    if (channel.is_scalar) return channel.mixer->Mix(0, vector.Slice(0, 1));
    for (int b = 0; b < buckets(); ++b) {
      RETURN_IF_ERROR(channel.mixer     ? channel.mixer->Mix(b, Part(vector, b))
                      : channel.average ? channel.average->End(b)
                                        : channel.gatherer->End(b));
    }
    return absl::OkStatus();
  }

  absl::Status Update(Buffer gradient) {
    updated_ = true;
    ZeroPadding(gradient);
    // A worker that is not sampled still applies what the others have sent.
    const bool idle = !info_.sampled && ops::Dot(gradient, gradient) == 0;
    for (int b = 0; b < buckets(); ++b) {
      UpdateArgs update = UpdateOf(info_, b);
      update.gradient = Part(gradient, b);
      update.idle = idle;
      RETURN_IF_ERROR(worker().optimizer->Update(update));
    }
    return absl::OkStatus();
  }

  absl::Status StepHook(const char* method, const StepInfo& info) {
    info_ = info;
    return Hook(method, info.step, [&](const py::object& adapter, const py::tuple& streams) {
      adapter.attr(method)(info.step, info.lr, info.mixes, streams);
    });
  }

  // Runs `call`, which calls the user's `method`. `streams` are this worker's and everybody's.
  absl::Status Hook(
      const char* method, int64_t step,
      const std::function<void(const py::object& adapter, const py::tuple& streams)>& call) {
    const absl::Status status = part_.Call(method, [&](const py::object& adapter) {
      const py::tuple streams =
          py::make_tuple(worker().stream(Purpose::kAlgorithm, step),
                         StreamKey(worker().seed, Purpose::kAlgorithm, /*worker=*/-1, step));
      if (!worker().dry_run || step >= kWatchedSteps) return call(adapter, streams);
      if (DrawsWithoutTurn([&] { call(adapter, streams); })) {
        adapter.attr("refuse_global_generators")(method);
      }
    });
    if (!status.ok()) {
      if (!worker().dry_run || !failure_.ok()) return status;
      return WithContext(status, "in a dry run on made-up tensors");
    }
    return WithContext(failure_, part_.name);
  }

  // Checkpoints do not hold the padding, so a resumed run has zeros there.
  void ZeroPaddingOfState() const {
    ZeroPadding(x_);
    for (const auto& [name, state] : states_) {
      if (state.count == x_.count) ZeroPadding(state);
    }
  }

  Buffer VectorAt(uintptr_t address) const {
    // NOLINTNEXTLINE(performance-no-int-to-ptr): it is torch's data_ptr()
    return {reinterpret_cast<void*>(address), x_.count, x_.type, x_.place};
  }

  void ZeroPadding(Buffer vector) const {
    const std::vector<TensorInfo>& tensors = worker().layout->tensors;
    for (size_t i = 0; i < tensors.size(); ++i) {
      const int64_t begin = tensors[i].offset + tensors[i].count;
      const int64_t end = i + 1 < tensors.size() ? tensors[i + 1].offset : vector.count;
      if (begin < end) ops::Zero(vector.Slice(begin, end - begin));
    }
  }

  PythonPart part_;  // It owns vectors that the channels use, and so outlives them.
  AlgorithmFacts facts_;
  bool has_begin_ = false;
  std::optional<std::vector<std::string>> per_client_state_;
  Buffer x_, g_;
  Buffer weight_;  // of push-sum, or empty
  const Layout one_number_ = {1, {}, {{0, 1}}};
  std::vector<std::pair<std::string, Buffer>> states_;
  std::vector<Channel> channels_;
  std::vector<double> buffer_weights_;

  StepInfo info_;
  bool updated_ = false;  // in this step
  absl::Status failure_;
};

STARLING_REGISTER_PLUGIN(Algorithm, PythonAlgorithm, PythonPartConfig,
                         PluginFacts{"python", "a starling.Algorithm of yours (file, make)"});

}  // namespace
}  // namespace starling
