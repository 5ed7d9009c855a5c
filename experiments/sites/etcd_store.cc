#include "experiments/sites/etcd_store.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "comm/processes/names.h"
#include "core/status.h"

namespace starling {
namespace {

constexpr char kHead[] = "head", kEras[] = "eras", kManifest[] = "manifest/", kRecord[] = "record/";
constexpr char kEnd[] = "end/", kMissing[] = "missing/", kPassed[] = "passed/";

// Every Read fetches them all, and older ones are needed only if all of these are damaged.
constexpr int kMostCheckpoints = 8;

// Keys sort as their steps do.
std::string StepKey(const char* kind, int64_t step) {
  return absl::StrFormat("%s%019d", kind, step);
}

// Returns the first key after all that begin with `prefix`.
std::string After(std::string prefix) {
  ++prefix.back();
  return prefix;
}

// The gateway writes bytes in base64 and 64-bit integers as strings, and omits empty fields.
std::string Bytes(const Json& json, const char* field) {
  std::string bytes;
  return absl::Base64Unescape(json.value(field, ""), &bytes) ? bytes : "";
}

int64_t Number(const Json& json, const char* field) {
  int64_t number = 0;
  return absl::SimpleAtoi(json.value(field, ""), &number) ? number : 0;
}

void SetHead(int64_t version, RunStatus status, const std::string& summary, RunHead* head) {
  const bool ended = status != RunStatus::kRunning && status != RunStatus::kInterrupted;
  head->version = version;
  head->end = ended ? absl::StrCat(RunStatusName(status), " ", version) : "";
  head->status = ended ? status : RunStatus::kRunning;
  head->summary = ended ? summary : "";
}

RunStatus StatusNamed(const std::string& name) {
  for (const RunStatus status : {RunStatus::kDone, RunStatus::kDiverged, RunStatus::kFailed}) {
    if (name == RunStatusName(status)) return status;
  }
  return RunStatus::kRunning;
}

// May throw Json::exception.
absl::StatusOr<RunHead> HeadOf(const Json& answer, const std::string& prefix) {
  RunHead head;
  std::map<std::string, std::string> values;
  for (const Json& entry : answer.value("kvs", Json::array())) {
    const std::string key = Bytes(entry, "key");
    const std::string value = Bytes(entry, "value");
    absl::string_view rest = absl::StripPrefix(key, prefix);
    values[std::string(rest)] = value;
    int worker = 0;
    if (rest == kHead) {
      const Json json = ParseJson(value);
      SetHead(Number(entry, "mod_revision"), StatusNamed(json.at("status").get<std::string>()),
              json.at("summary").get<std::string>(), &head);
    } else if (rest == kEras) {
      ASSIGN_OR_RETURN(head.eras, ParseEras(value));
    } else if (absl::ConsumePrefix(&rest, kEnd) && absl::SimpleAtoi(rest, &worker)) {
      head.ends[worker] = ParseWorkerEnd(value);
    } else if (absl::ConsumePrefix(&rest, kMissing) && absl::SimpleAtoi(rest, &worker)) {
      head.missing[worker] = ParseJson(value).get<std::set<uint64_t>>();
    }
  }
  for (auto entry = values.rbegin(); entry != values.rend(); ++entry) {
    absl::string_view step = entry->first;
    if (!absl::ConsumePrefix(&step, kManifest)) continue;
    const auto record = values.find(absl::StrCat(kRecord, step));
    ASSIGN_OR_RETURN(head.checkpoints.emplace_back(),
                     ParseSavedStep(entry->second, record == values.end() ? "" : record->second,
                                    absl::StrCat("etcd's key ", prefix, entry->first)));
  }
  return head;
}

absl::Status Malformed(const Json::exception& error) {
  return absl::DataLossError(absl::StrCat("etcd holds no run of this version: ", error.what()));
}

void DropFrom(int64_t step, std::vector<SavedStep>* checkpoints) {
  const auto kept = std::find_if(checkpoints->begin(), checkpoints->end(),
                                 [&](const SavedStep& each) { return each.manifest.step < step; });
  checkpoints->erase(checkpoints->begin(), kept);
}

}  // namespace

EtcdStore::EtcdStore(std::unique_ptr<EtcdClient> client, const std::string& name,
                     absl::Duration patience)
    : client_(std::move(client)),
      prefix_(absl::StrCat("starling/", name, "/")),
      patience_(patience) {}

Json EtcdStore::Entry(const std::string& key, const std::string& value) const {
  return {{"key", absl::Base64Escape(prefix_ + key)}, {"value", absl::Base64Escape(value)}};
}

Json EtcdStore::Put(const std::string& key, const std::string& value) const {
  Json operation;
  operation["request_put"] = Entry(key, value);
  return operation;
}

Json EtcdStore::Delete(const std::string& from, const std::string& before) const {
  Json operation;
  operation["request_delete_range"] = {{"key", absl::Base64Escape(prefix_ + from)},
                                       {"range_end", absl::Base64Escape(prefix_ + before)}};
  return operation;
}

void EtcdStore::AddPuts(const SavedStep& saved, Json* operations) const {
  operations->push_back(Put(StepKey(kManifest, saved.manifest.step), saved.text));
  operations->push_back(Put(StepKey(kRecord, saved.manifest.step), saved.record));
}

absl::StatusOr<RunHead> EtcdStore::Read() {
  const Json range = {{"key", absl::Base64Escape(prefix_)},
                      {"range_end", absl::Base64Escape(After(prefix_))}};
  ASSIGN_OR_RETURN(const Json answer, client_->Call("/v3/kv/range", range, patience_));
  try {
    return HeadOf(answer, prefix_);
  } catch (const Json::exception& error) {
    return Malformed(error);
  }
}

absl::StatusOr<std::vector<CheckpointMark>> EtcdStore::ReadPassedOver() {
  const std::string prefix = prefix_ + kPassed;
  const Json range = {{"key", absl::Base64Escape(prefix)},
                      {"range_end", absl::Base64Escape(After(prefix))}};
  ASSIGN_OR_RETURN(const Json answer, client_->Call("/v3/kv/range", range, patience_));
  std::vector<CheckpointMark> marks;
  try {
    for (const Json& entry : answer.value("kvs", Json::array())) {
      const std::string key = Bytes(entry, "key");
      const std::pair<std::string, std::string> parts =
          absl::StrSplit(absl::StripPrefix(key, prefix), '/');
      CheckpointMark mark;
      if (absl::SimpleAtoi(parts.first, &mark.step) &&
          absl::SimpleAtoi(parts.second, &mark.state)) {
        marks.push_back(mark);
      }
    }
  } catch (const Json::exception& error) {
    return Malformed(error);
  }
  return marks;
}

absl::Status EtcdStore::Swap(Json operations, RunStatus status, const std::string& summary,
                             RunHead* head) {
  // A swap whose answer is lost is repeated, and then fails against itself. The word tells that
  // apart from a swap of somebody else.
  ASSIGN_OR_RETURN(const std::string word, RandomWord());
  const std::string value = JsonText(
      {{"word", word}, {"status", std::string(RunStatusName(status))}, {"summary", summary}});
  operations.push_back(Put(kHead, value));
  const std::string key = absl::Base64Escape(prefix_ + kHead);
  Json request;
  request["compare"][0] = {{"key", key}, {"target", "MOD"}, {"mod_revision", head->version}};
  request["success"] = std::move(operations);
  request["failure"][0]["request_range"]["key"] = key;
  ASSIGN_OR_RETURN(const Json answer, client_->Call("/v3/kv/txn", request, patience_));
  try {
    int64_t version = Number(answer.at("header"), "revision");
    if (!answer.value("succeeded", false)) {
      const Json found = answer.at("responses").at(0).at("response_range").value("kvs", Json());
      if (found.empty() || Bytes(found.at(0), "value") != value) return Superseded();
      version = Number(found.at(0), "mod_revision");
    }
    SetHead(version, status, summary, head);
  } catch (const Json::exception& error) {
    return Malformed(error);
  }
  return absl::OkStatus();
}

absl::Status EtcdStore::BeginEra(const EraRecord& era, RunHead* head) {
  RunHead next = *head;
  next.eras.push_back(era);
  next.ends.clear();
  DropFrom(era.step + 1, &next.checkpoints);
  Json operations = Json::array();
  operations.push_back(Put(kEras, EraLines(next.eras)));
  operations.push_back(Delete(kEnd, After(kEnd)));
  for (const char* kind : {kManifest, kRecord}) {
    operations.push_back(Delete(StepKey(kind, era.step + 1), After(kind)));
  }
  for (const SavedStep& saved : head->checkpoints) {
    const CheckpointMark mark = MarkOf(saved.manifest);
    if (mark.step <= era.step) break;
    operations.push_back(Put(absl::StrCat(kPassed, mark.step, "/", mark.state), ""));
  }
  if (head->version == 0) {
    for (const SavedStep& saved : next.checkpoints) AddPuts(saved, &operations);
  }
  RETURN_IF_ERROR(Swap(std::move(operations), RunStatus::kRunning, "", &next));
  *head = std::move(next);
  return absl::OkStatus();
}

absl::Status EtcdStore::Commit(const SavedStep& saved, int keep, RunHead* head) {
  std::vector<SavedStep> kept = head->checkpoints;
  DropFrom(saved.manifest.step, &kept);
  kept.insert(kept.begin(), saved);
  kept.resize(std::min<size_t>(kept.size(), std::clamp(keep, 1, kMostCheckpoints)));
  Json operations = Json::array();
  AddPuts(saved, &operations);
  for (const char* kind : {kManifest, kRecord}) {
    operations.push_back(Delete(kind, StepKey(kind, kept.back().manifest.step)));
  }
  RETURN_IF_ERROR(Swap(std::move(operations), RunStatus::kRunning, "", head));
  head->checkpoints = std::move(kept);
  return absl::OkStatus();
}

absl::Status EtcdStore::End(RunStatus status, const std::string& summary, RunHead* head) {
  return Swap(Json::array(), status, summary, head);
}

absl::Status EtcdStore::NoteEnd(int worker, const WorkerEnd& end) {
  return client_
      ->Call("/v3/kv/put", Entry(absl::StrCat(kEnd, worker), WorkerEndText(end)), patience_)
      .status();
}

absl::Status EtcdStore::NoteMissing(int worker, const std::set<uint64_t>& checksums) {
  const Json entry = Entry(absl::StrCat(kMissing, worker), JsonText(Json(checksums)));
  return client_->Call("/v3/kv/put", entry, patience_).status();
}

}  // namespace starling
