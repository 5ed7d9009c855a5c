#include "experiments/record/era_log.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <system_error>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "core/files/file_io.h"
#include "core/files/json.h"
#include "core/status.h"
#include "experiments/record/json_lines.h"

namespace starling {
namespace {

std::string LogPath(const std::string& run_directory) {
  return absl::StrCat(run_directory, "/", kEraFile);
}

std::string EndPath(const std::string& run_directory, int worker) {
  return absl::StrCat(WorkersDirectory(run_directory), "/", worker, ".end");
}

// May throw Json::exception.
EraRecord EraFromJson(const Json& json) {
  EraRecord era;
  era.step = json.at("step");
  era.workers = json.at("workers").get<std::vector<int>>();
  for (const Json& lost : json.at("lost")) {
    era.lost.push_back({lost.at("worker"), lost.at("reason")});
  }
  era.after_step = json.at("after_step");
  era.reason = json.at("reason");
  era.time = json.value("time", "");
  return era;
}

}  // namespace

std::string WorkersDirectory(const std::string& run_directory) {
  return run_directory + "/workers";
}

absl::Status NoteEnd(const std::string& run_directory, int worker, const WorkerEnd& end) {
  std::error_code error;  // the write below fails, too, and says why
  std::filesystem::create_directories(WorkersDirectory(run_directory), error);
  const Json json = {
      {"killed", end.killed}, {"reason", end.reason}, {"after_step", end.after_step}};
  return WriteFileAtomically(EndPath(run_directory, worker), JsonText(json), Until::kVisible);
}

std::map<int, WorkerEnd> ReadEnds(const std::string& run_directory) {
  std::map<int, WorkerEnd> ends;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(WorkersDirectory(run_directory), error), last;
       !error && entry != last; entry.increment(error)) {
    const std::filesystem::path& path = entry->path();
    int worker = 0;
    if (path.extension() != ".end" || !absl::SimpleAtoi(path.stem().string(), &worker)) continue;
    try {
      const Json json = ParseJson(ReadFile(path.string()).value_or(""));
      ends[worker] = {json.at("killed"), json.at("reason"), json.at("after_step")};
    } catch (const Json::exception&) {
      ends[worker] = {};  // the machine has crashed while it wrote the file
    }
  }
  return ends;
}

void ForgetEnd(const std::string& run_directory, int worker) {
  std::error_code error;
  std::filesystem::remove(EndPath(run_directory, worker), error);
}

EraRecord NextEra(const std::vector<EraRecord>& eras, std::map<int, WorkerEnd> ends, int lead,
                  int64_t step, const std::vector<int>& members, int workers) {
  const std::vector<int>& before = eras.empty() ? members : eras.back().workers;
  const auto is_in = [](int worker, const std::vector<int>& group) {
    return std::binary_search(group.begin(), group.end(), worker);
  };
  EraRecord era{step, members, {}, 0, "", ""};
  era.time = absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::Now(), absl::UTCTimeZone());
  // What a worker has noticed that was not there any more is of an earlier era.
  if (is_in(lead, before)) era.reason = ends[lead].reason;
  for (int worker = 0; worker < workers; ++worker) {
    const WorkerEnd& end = ends[worker];
    if (is_in(worker, before)) era.after_step = std::max(era.after_step, end.after_step);
    if (end.killed) {
      era.lost.push_back({worker, end.reason});
    } else if (is_in(worker, before) && !is_in(worker, members)) {
      era.lost.push_back({worker, era.reason.empty() ? "it does not answer" : era.reason});
    }
  }
  return era;
}

std::string EraLines(const std::vector<EraRecord>& eras) {
  std::string text;
  for (const EraRecord& era : eras) {
    Json lost = Json::array();
    for (const LostWorker& each : era.lost) {
      lost.push_back({{"worker", each.worker}, {"reason", each.reason}});
    }
    const Json json = {{"step", era.step},        {"workers", era.workers},
                       {"lost", std::move(lost)}, {"after_step", era.after_step},
                       {"reason", era.reason},    {"time", era.time}};
    absl::StrAppend(&text, JsonText(json), "\n");
  }
  return text;
}

absl::StatusOr<std::vector<EraRecord>> ParseEras(const std::string& text) {
  std::vector<EraRecord> eras;
  try {
    for (const absl::string_view line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
      eras.push_back(EraFromJson(ParseJson(line)));
    }
  } catch (const Json::exception& error) {
    return absl::DataLossError(
        absl::StrCat("the log of membership changes is damaged: ", error.what()));
  }
  return eras;
}

absl::Status WriteEras(const std::string& run_directory, const std::vector<EraRecord>& eras) {
  return WriteFileAtomically(LogPath(run_directory), EraLines(eras));
}

absl::StatusOr<std::vector<EraRecord>> ReadEras(const std::string& run_directory) {
  std::vector<EraRecord> eras;
  const absl::Status read = ForEachJsonLine(LogPath(run_directory), {}, [&](const Json& json) {
    eras.push_back(EraFromJson(json));
    return absl::OkStatus();
  });
  if (!read.ok() && !absl::IsNotFound(read)) return read;
  return eras;
}

std::vector<int> LostWorkers(const std::vector<EraRecord>& eras) {
  std::set<int> workers;
  for (const EraRecord& era : eras) {
    for (const LostWorker& lost : era.lost) workers.insert(lost.worker);
  }
  return {workers.begin(), workers.end()};
}

std::string EraText(const EraRecord& era, int workers) {
  std::string text;
  for (const LostWorker& lost : era.lost) {
    absl::StrAppend(&text, "worker ", lost.worker, " was lost",
                    era.after_step > 0 ? absl::StrCat(" after step ", era.after_step) : "", " (",
                    lost.reason, ")\n");
  }
  if (era.lost.empty() && !era.reason.empty()) {
    absl::StrAppend(&text, "the workers must reconnect: ", era.reason, "\n");
  }
  const bool all = static_cast<int>(era.workers.size()) == workers;
  const std::string who =
      all ? "all workers" : absl::StrCat("workers ", absl::StrJoin(era.workers, ", "));
  if (era.step > 0) {
    absl::StrAppend(&text, who, " continue from step ", era.step, "\n");
  } else if (!text.empty()) {
    absl::StrAppend(&text, who, " begin again, because there is no checkpoint yet\n");
  }
  return text;
}

}  // namespace starling
