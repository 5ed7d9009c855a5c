// Python bindings of elastic membership, for starling/_method/engine/_elastic_membership.py.
#include <pybind11/stl.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "core/status.h"
#include "experiments/sites/site.h"
#include "google/protobuf/text_format.h"
#include "python/engine/bindings.h"
#include "python/loop/loop_members.h"
#include "python/loop/loop_worker.h"
#include "python/loop/python_calls.h"
#include "python/loop/site_members.h"

namespace starling {
namespace {

namespace py = pybind11;

std::string OriginText(MembershipAgent& agent) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string text;
  printer.PrintToString(agent.origin(), &text);
  absl::StripTrailingAsciiWhitespace(&text);
  return text;
}

bool SetOriginText(MembershipAgent& agent, std::string text) {
  // A checkpoint may hold protobuf's text for debugging, which begins with a link.
  if (absl::StartsWith(text, "goo.gle/")) text.erase(0, text.find(' '));
  live::Origin origin;
  const bool parses = google::protobuf::TextFormat::ParseFromString(text, &origin);
  if (parses) agent.SetOrigin(origin);
  return parses;
}

// An adapter for Python's StateTransfer (starling/_method/_state_transfer.py).
class PythonStateTransfer final : public ElasticWorker::Loop {
 public:
  explicit PythonStateTransfer(py::handle loop) : loop_(loop) {}

  absl::StatusOr<Engine*> GetEngine(bool anew) override {
    Engine* engine = nullptr;
    RETURN_IF_ERROR(
        InPython([&] { engine = loop_.attr("engine")(anew).cast<LoopWorker*>()->engine(); }));
    return engine;
  }

  absl::StatusOr<JoinState> Describe() override {
    JoinState join_state;
    RETURN_IF_ERROR(InPython([&] {
      join_state.state = loop_.attr("digest_of_state")().cast<std::string>();
      join_state.frozen = loop_.attr("digest_of_frozen")().cast<std::string>();
    }));
    return join_state;
  }

  absl::Status BeginDownload() override {
    return InPython([&] { loop_.attr("begin_download")(); });
  }
  absl::Status Save(Part part, StateVisitor* writer) override {
    return Stream("save", part, writer);
  }
  absl::Status Load(Part part, StateVisitor* reader) override {
    return Stream("load", part, reader);
  }

 private:
  // Python gets a function that visits bytes on the host, and returns whether to continue.
  absl::Status Stream(const char* method, Part part, StateVisitor* visitor) {
    absl::Status status;
    const auto move = [&](uintptr_t address, int64_t bytes) {
      const py::gil_scoped_release unlocked;
      if (status.ok()) status = visitor->Visit("bytes", {MemoryAt(address), bytes, DType::kByte});
      return status.ok();
    };
    RETURN_IF_ERROR(InPython([&] {
      loop_.attr(method)(py::cpp_function(move), part == Part::kFrozen,
                         part == Part::kWithOptimizer);
    }));
    return status;
  }

  const py::handle loop_;
};

// An adapter for Python's PreemptionHandler (starling/_method/engine/_preemption.py). A signal's
// handler may raise in any call into Python. Unlike InPython, this lets the engine finish its step
// then.
class PythonPreemptionHandler {
 public:
  explicit PythonPreemptionHandler(py::handle handler) : handler_(handler) {}

  absl::Status Call(const std::function<void(py::handle)>& body) {
    RETURN_IF_ERROR(InPython([&] {
      try {
        if (PyErr_CheckSignals() != 0) throw py::error_already_set();
        body(handler_);
      } catch (const py::error_already_set& error) {
        is_interrupted_ = true;
        handler_.attr("interrupt")(error.value());
      }
    }));
    return is_interrupted_ ? absl::AbortedError("this site was interrupted, and has left the run")
                           : absl::OkStatus();
  }

 private:
  const py::handle handler_;
  bool is_interrupted_ = false;
};

void SetProperties(MembershipAgent& agent, py::handle list) {
  using Part = std::tuple<std::string, std::string, bool>;
  using Fields = std::tuple<std::string, std::string, bool, std::string, bool, std::vector<Part>>;
  std::vector<live::Property> properties;
  for (const auto& [name, value, is_required, advice, should_differ, parts] :
       list.cast<std::vector<Fields>>()) {
    live::Property& property = properties.emplace_back();
    property.set_name(name);
    property.set_value(value);
    property.set_is_required(is_required);
    property.set_advice(advice);
    property.set_should_differ(should_differ);
    for (const auto& [part_name, part_value, is_part_required] : parts) {
      live::Property& part = *property.add_part();
      part.set_name(part_name);
      part.set_value(part_value);
      part.set_is_required(is_part_required);
    }
  }
  agent.SetProperties(std::move(properties));
}

std::unique_ptr<LoopMembers> OpenSite(const std::shared_ptr<LoopPlan>& plan, int rank,
                                      py::handle handler, const py::kwargs& given) {
  SiteRequest request;
  request.folder = given["folder"].cast<std::string>();
  request.job = given["job"].cast<std::string>();
  request.shard = given["shard"].cast<int>();
  request.shards = given["shards"].cast<int>();
  request.host = given["host"].cast<std::string>();
  request.program = given["program"].cast<std::vector<std::string>>();
  request.agreement = given["agreement"].cast<std::map<std::string, std::string>>();
  request.details = given["details"].cast<std::vector<std::string>>();
  request.run_name = given["run_name"].cast<std::string>();
  request.lanes.set_count(given["lanes"].cast<int>());
  request.lanes.set_settings(given["settings"].cast<std::string>());
  const auto python = std::make_shared<PythonPreemptionHandler>(handler);
  request.notify = [python](const std::string& text) {
    python->Call([&](py::handle self) { self.attr("log")(text); }).IgnoreError();
  };
  request.interruption = [python] { return python->Call([](py::handle) {}); };
  request.wants_to_leave = [python] {
    bool wants = false;
    python->Call([&](py::handle self) { wants = self.attr("wants_to_leave")().cast<bool>(); })
        .IgnoreError();
    return wants;
  };
  std::unique_ptr<LoopMembers> site;
  InEngine([&]() -> absl::Status {
    ASSIGN_OR_RETURN(auto members, OpenSiteMembers(*plan, std::move(request)));
    site = std::make_unique<LoopMembers>(plan, rank, std::move(members));
    return absl::OkStatus();
  });
  return site;
}

template <typename Call>
auto ValueInEngine(const Call& call) {
  typename decltype(call())::value_type value{};
  InEngine([&]() -> absl::Status {
    ASSIGN_OR_RETURN(value, call());
    return absl::OkStatus();
  });
  return value;
}

// Returns a message of integers as a dict that `set` takes.
py::dict DictOf(const google::protobuf::Message& message) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  py::dict dict;
  for (const auto* field : fields) {
    const py::str name(field->name());
    if (!field->is_repeated()) {
      dict[name] = field->cpp_type() == field->CPPTYPE_INT64 ? reflection.GetInt64(message, field)
                                                             : reflection.GetInt32(message, field);
      continue;
    }
    py::list list;
    for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
      if (field->message_type() != nullptr) {
        list.append(DictOf(reflection.GetRepeatedMessage(message, field, i)));
      } else {
        list.append(reflection.GetRepeatedInt32(message, field, i));
      }
    }
    dict[name] = list;
  }
  return dict;
}

// Returns how many sites download the state, by the latest change that this member has applied.
int LearnersOf(MembershipAgent& agent) {
  if (agent.LastApplied() < 0) return 0;
  const live::Entry& entry = agent.EntryOf(agent.LastApplied());
  return entry.place_size() - entry.change().worker_size();
}

std::vector<int> SitesThatNeverIdle(MembershipAgent& agent) {
  std::vector<int> sites;
  if (agent.LastApplied() < 0) return sites;
  const live::Entry& entry = agent.EntryOf(agent.LastApplied());
  for (const int site : entry.change().worker()) {
    if (entry.place().at(site).never_idles()) sites.push_back(site);
  }
  return sites;
}

std::tuple<int64_t, double, double> ExchangeSecondsOf(MembershipAgent& agent) {
  const ExchangeTimes times = agent.exchange_times();
  return {times.count, absl::ToDoubleSeconds(times.since_begin),
          absl::ToDoubleSeconds(times.since_arrivals)};
}

}  // namespace

STARLING_BINDINGS(module) {
  module.def("site_has_relay", [](const std::string& folder) {
    return ValueInEngine([&] { return ReadSite(folder); }).has_relay();
  });
  module.def("read_site", [](const std::string& folder) {
    const SiteFolder site = ValueInEngine([&] { return ReadSite(folder); });
    return std::pair(site.worker, site.sites());
  });

  // Members keep their callback or their transport alive.
  module.def("open_site", &OpenSite, py::keep_alive<0, 3>());
  module.def(
      "replay",
      [](const std::shared_ptr<LoopPlan>& plan, int rank, int shard, py::handle transport) {
        return ValueInEngine(
            [&] { return LoopMembers::Replay(plan, rank, shard, MakePythonTransport(transport)); });
      },
      py::keep_alive<0, 4>());

  py::class_<MembershipAgent>(module, "MembershipAgent")
      .def("origin", &OriginText)
      .def("set_origin", &SetOriginText)
      .def(
          "has_parted",
          [](MembershipAgent& agent) { return agent.origin().parting() != live::Origin::WITH_RUN; })
      .def("lanes_of_run", &MembershipAgent::lanes_of_run)
      .def("abandon", &MembershipAgent::Abandon)
      .def("set_total", &MembershipAgent::SetTotal)
      .def("note_final_step", &MembershipAgent::NoteFinalStep)
      .def("stop_all", [](MembershipAgent& agent) { agent.RequestStop(1); })
      .def("do_all_stop", &MembershipAgent::IsStopAgreed)
      .def("set_properties", &SetProperties)
      .def("set_stopping", &MembershipAgent::SetStopping)
      .def("training_share", &MembershipAgent::training_share)
      .def("learners", &LearnersOf)
      .def("set_never_idles", &MembershipAgent::SetNeverIdles)
      .def("sites_that_never_idle", &SitesThatNeverIdle)
      .def("set_contribution", &MembershipAgent::SetContribution)
      .def("exchange_seconds", &ExchangeSecondsOf)
      .def("excuse_waits", &MembershipAgent::ExcuseWaits)
      .def("discount_waits", [](MembershipAgent& agent,
                                double seconds) { agent.DiscountWaits(absl::Seconds(seconds)); })
      .def("failure", [](MembershipAgent& agent) { return std::string(agent.failure().message()); })
      .def("waited", [](MembershipAgent& agent) { return absl::ToDoubleSeconds(agent.waited()); });

  py::class_<LoopMembers>(module, "LoopMembers")
      .def(
          "agent",
          [](LoopMembers& members) {
            auto* const live = dynamic_cast<LiveMembers*>(members.members());
            return live == nullptr ? nullptr : live->agent();
          },
          py::return_value_policy::reference_internal)
      .def("before_step",
           [](LoopMembers& members, int64_t step, py::handle loop) {
             PythonStateTransfer hand_over(loop);
             return ValueInEngine([&] { return members.BeforeStep(step, &hand_over); });
           })
      .def("sum",
           [](LoopMembers& members, uintptr_t address, int64_t count, bool float64, int64_t round) {
             const Buffer values{MemoryAt(address), count, float64 ? DType::kF64 : DType::kF32};
             return ValueInEngine([&] { return members.Sum(values, round); });
           })
      .def("gather",
           [](LoopMembers& members, uintptr_t address, int64_t bytes) {
             const Buffer table{MemoryAt(address), bytes, DType::kByte};
             return ValueInEngine([&] { return members.Gather(table); });
           })
      .def("living", [](LoopMembers& members) { return members.elastic()->membership().living(); })
      .def("is_member", [](LoopMembers& members) { return members.members()->IsMember(); })
      .def("history",
           [](LoopMembers& members) {
             py::list changes;
             for (const auto& change : members.members()->History()) changes.append(DictOf(change));
             return changes;
           })
      .def("leave", [](LoopMembers& members, bool waits) {
        InEngine([&] {
          members.members()->Leave(waits);
          return absl::OkStatus();
        });
      });
}

}  // namespace starling
