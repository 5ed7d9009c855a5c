#include "cluster/link_measurements.h"

#include <algorithm>
#include <set>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "core/files/table.h"
#include "core/status.h"

namespace starling {
namespace {

std::vector<std::string> ColumnNames(TableReader* reader) {
  std::vector<std::string> names;
  while (reader->Next(&names) && reader->may_be_comment()) names.clear();
  for (std::string& name : names) {
    absl::AsciiStrToLower(&name);
    std::replace(name.begin(), name.end(), ' ', '_');
  }
  return names;
}

// Fills in a row from its cells.
absl::Status Interpret(const TableReader& reader, LinkMeasurement* row) {
  const auto has = [&](const std::string& column) { return row->cells.count(column) > 0; };
  absl::Status status;
  const auto number = [&](const std::string& column, double least, double most, bool whole) {
    if (!has(column)) {
      status.Update(absl::InvalidArgumentError(
          absl::StrCat("there is no column ", column,
                       "; a table with gbps has delay_ms, ms, and either machines,mb or "
                       "stages,replicas,layers_per_stage,micro_batches")));
      return least;
    }
    const std::string& cell = row->cells[column];
    const auto value = reader.Number(cell);
    if (value.ok() && *value >= least && *value <= most && (!whole || reader.WholeNumber(cell))) {
      return *value;
    }
    status.Update(absl::InvalidArgumentError(
        absl::StrCat(column, " is \"", cell, "\"; it must be a ", whole ? "whole " : "",
                     "number from ", least, " to ", most)));
    return least;
  };
  constexpr double kLeast = 1e-6, kMost = 1e9;
  const auto count = [&](const std::string& column, int least, int most) {
    return static_cast<int>(number(column, least, most, /*whole=*/true));
  };
  const auto amount = [&](const std::string& column, double least) {
    return number(column, least, kMost, /*whole=*/false);
  };
  row->gbps = amount("gbps", kLeast);
  row->delay_ms = amount("delay_ms", 0);
  row->ms = amount("ms", kLeast);
  if (has("stages")) {
    row->stages = count("stages", 1, 256);
    row->replicas = count("replicas", 1, 1024);
    row->layers_per_stage = count("layers_per_stage", 1, 1000);
    row->micro_batches = count("micro_batches", 1, 10000);
    row->machines = row->stages * row->replicas;
  } else {
    row->machines = count("machines", 2, 100000);
    row->mb = has("mib") ? amount("mib", kLeast) * (1 << 20) / 1e6 : amount("mb", kLeast);
  }
  RETURN_IF_ERROR(status);
  constexpr int kMostPasses = 1'000'000;  // A fit plays them many times.
  if (row->micro_batches > kMostPasses / row->machines) {
    return absl::InvalidArgumentError(
        absl::StrCat("stages x replicas x micro_batches is above the limit of ", kMostPasses));
  }
  if (has("schedule")) {
    const std::string schedule = absl::AsciiStrToLower(row->cells["schedule"]);
    row->gpipe = schedule == "gpipe";
    if (!row->gpipe && schedule != "one_f_one_b") {
      return absl::InvalidArgumentError(
          absl::StrCat("schedule is \"", schedule, "\"; say gpipe or one_f_one_b"));
    }
  }
  for (const char* column : {"cluster", "series", "library"}) {
    if (!has(column)) continue;
    absl::StrAppend(&row->group, row->group.empty() ? "" : " ", row->cells[column]);
  }
  if (row->group.empty()) row->group = "links";
  return absl::OkStatus();
}

}  // namespace

bool HasKnownLinks(absl::string_view text) {
  auto reader = TableReader::Open(text);
  if (!reader.ok()) return false;
  const std::vector<std::string> names = ColumnNames(&*reader);
  const std::set<std::string> columns(names.begin(), names.end());
  return columns.count("gbps") > 0 && columns.count("method") == 0;
}

absl::StatusOr<std::vector<LinkMeasurement>> ParseLinkMeasurements(absl::string_view text,
                                                                   absl::string_view file) {
  auto reader = TableReader::Open(text);
  RETURN_IF_ERROR(WithContext(reader.status(), file));
  if (!reader->doubt().empty()) {
    return absl::InvalidArgumentError(absl::StrCat(file, ": ", reader->doubt()));
  }
  const auto error = [&](absl::string_view message) {
    return absl::InvalidArgumentError(absl::StrCat(file, ":", reader->line(), ": ", message));
  };
  const std::vector<std::string> header = ColumnNames(&*reader);
  if (std::set<std::string>(header.begin(), header.end()).size() < header.size()) {
    return error("two columns have the same name");
  }
  std::vector<LinkMeasurement> rows;
  for (std::vector<std::string> cells; reader->Next(&cells);) {
    if (reader->may_be_comment()) continue;
    if (cells.size() != header.size()) {
      return error(absl::StrCat(cells.size(), " cells, but the header has ", header.size()));
    }
    LinkMeasurement& row = rows.emplace_back();
    for (size_t i = 0; i < cells.size(); ++i) row.cells[header[i]] = cells[i];
    const absl::Status status = Interpret(*reader, &row);
    if (!status.ok()) return error(status.message());
  }
  if (rows.empty()) return absl::InvalidArgumentError(absl::StrCat(file, ": no measurements"));
  return rows;
}

}  // namespace starling
