#include "cluster/nccl_tests.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "core/files/file_io.h"
#include "core/quantiles.h"
#include "core/status.h"

namespace starling {
namespace {

using Words = std::vector<absl::string_view>;

// Messages up to kSmallBytes show the latency, and those from kLargeBytes on the rate.
constexpr double kSmallBytes = 1024, kLargeBytes = 1e6;

struct Rank {
  int rank = 0;
  int group = 0;  // number of its communicator
  std::string host;
};

// A run as the file describes it.
struct RawRun {
  int line = 0;      // where it starts
  std::string test;  // "all_reduce_perf", or empty if the file does not say it
  std::vector<Rank> ranks;
  std::vector<NcclRun::Row> rows;
  double bus_over_algorithm = 0;  // of the fastest row
  double fastest = 0;             // GB/s
  // The table's columns from the first "time" on, as its header names them. The second half has the
  // same names.
  Words columns;
  bool has_root = false;   // the column "root" stands before them
  double us_per_time = 1;  // 1000 if the column "time" has milliseconds
  bool finished = false;   // the lines behind the table are there
};

// Reads the words of the line "#  Rank  0 Group  0 Pid  7 on  host device  0 ...", without the '#'.
absl::StatusOr<Rank> ParseRank(const Words& words) {
  Rank rank;
  const auto on = std::find(words.begin(), words.end(), "on");
  if (!absl::SimpleAtoi(words[1], &rank.rank) || rank.rank < 0 || on == words.end() ||
      on + 1 == words.end()) {
    return absl::InvalidArgumentError("a rank's line reads \"Rank 0 Group 0 Pid 7 on HOST ...\"");
  }
  rank.host = std::string(on[1]);
  if (words[2] == "Group" && (!absl::SimpleAtoi(words[3], &rank.group) || rank.group < 0)) {
    return absl::InvalidArgumentError(absl::StrCat("\"", words[3], "\" is no group"));
  }
  return rank;
}

// Reads the number at the end of `word`, in front of which a launcher's prefix may stand.
bool ReadSize(absl::string_view word, double* bytes) {
  const size_t other = word.find_last_not_of("0123456789");
  return absl::SimpleAtod(other == absl::string_view::npos ? word : word.substr(other + 1), bytes);
}

// Reads a row of the table: "8 2 float sum -1 40.0 0.01 0.01 0 40.0 0.01 0.01 0". Older versions
// print no "sum" or "-1", and runs out of place have one half of the other columns. Lines that are
// no whole row are ignored. They come from launchers, NCCL or the shell, or were cut off.
absl::Status ParseRow(const Words& words, RawRun* run) {
  const auto is_number = [](absl::string_view word) {
    int64_t ignored;
    return absl::SimpleAtoi(word, &ignored);
  };
  const auto is_name = [](absl::string_view word) {
    return absl::ascii_isalpha(static_cast<unsigned char>(word[0])) && word != "N/A";
  };
  NcclRun::Row row;
  size_t next = 0;  // behind size, count and type
  for (size_t i = 2; i < words.size() && next == 0; ++i) {
    if (is_name(words[i]) && is_number(words[i - 1]) && ReadSize(words[i - 2], &row.bytes)) {
      next = i + 1;
    }
  }
  if (next == 0) return absl::OkStatus();
  if (next < words.size() && is_name(words[next])) ++next;
  if (run->has_root && next < words.size() && is_number(words[next])) ++next;
  const size_t columns = words.size() - next;
  if (columns != run->columns.size() && columns != run->columns.size() / 2) return absl::OkStatus();

  double algorithm = 0, bus = 0;
  for (size_t i = 0; i < columns; ++i) {
    const absl::string_view word = words[next + i];
    const absl::string_view column = run->columns[i];
    double value;
    if (word == "N/A" || !absl::SimpleAtod(word, &value)) value = 0;
    if (column == "#wrong" && value != 0) {
      return absl::InvalidArgumentError(absl::StrCat(
          word, " wrong values: the network or a GPU is faulty, and so are the times"));
    }
    if (!std::isfinite(value) || value < 0) {
      return absl::InvalidArgumentError(
          absl::StrCat("\"", word, "\" in column ", column, " is no number"));
    }
    if (column == "time" && value > 0) row.us.push_back(value * run->us_per_time);
    if (column == "algbw") algorithm = value;
    if (column == "busbw") bus = value;
  }
  if (algorithm > run->fastest) {
    run->fastest = algorithm;
    run->bus_over_algorithm = bus / algorithm;
  }
  if (row.bytes > 0 && !row.us.empty()) run->rows.push_back(std::move(row));
  return absl::OkStatus();
}

// Reads the names of the table's columns: "# size count type redop root time algbw busbw #wrong
// ...".
absl::Status ParseHeader(const Words& words, RawRun* run) {
  run->has_root = std::find(words.begin(), words.end(), "root") != words.end();
  run->columns = Words(std::find(words.begin(), words.end(), "time"), words.end());
  if (run->columns.empty()) {
    return absl::InvalidArgumentError(
        "the table has no column \"time\"; run the test without --report_cputime");
  }
  if (run->columns.back() == "timestamp") run->columns.push_back("");  // it is a date and a time
  return absl::OkStatus();
}

absl::Status ParseLine(const Words& words, RawRun* run) {
  if (words[0] != "#") return run->columns.empty() ? absl::OkStatus() : ParseRow(words, run);
  if (words.size() >= 5 && words[1] == "Rank") {
    ASSIGN_OR_RETURN(Rank rank, ParseRank(Words(words.begin() + 1, words.end())));
    run->ranks.push_back(std::move(rank));
  }
  if (words.size() >= 4 && words[1] == "size" && words[2] == "count")
    return ParseHeader(words, run);
  if (words.size() >= 4 && words[1] == "(B)") {
    run->us_per_time = std::find(words.begin(), words.end(), "(ms)") != words.end() ? 1000 : 1;
  }
  if (words.size() >= 4 && words[1] == "Avg") run->finished = true;  // "# Avg bus bandwidth : 4.04"
  return absl::OkStatus();
}

// Sets ranks, nodes, ranks_per_node, crosses and flows.
absl::Status Place(std::vector<Rank> ranks, NcclRun* run) {
  std::sort(ranks.begin(), ranks.end(),
            [](const Rank& a, const Rank& b) { return a.rank < b.rank; });
  std::map<std::string, int> on_host;
  std::map<int, Words> hosts_of_group;  // in the order of ranks
  for (int r = 0; r < static_cast<int>(ranks.size()); ++r) {
    if (ranks[r].rank > r) {
      return absl::InvalidArgumentError(absl::StrCat("rank ", r, " is not listed"));
    }
    if (ranks[r].rank < r) {
      return absl::InvalidArgumentError(
          absl::StrCat("rank ", ranks[r].rank,
                       " is listed twice: each process ran alone, because nccl-tests was built "
                       "without MPI=1, or the file mixes several runs"));
    }
    ++on_host[ranks[r].host];
    hosts_of_group[ranks[r].group].push_back(ranks[r].host);
  }
  run->nodes = static_cast<int>(on_host.size());
  run->ranks_per_node = on_host.begin()->second;
  run->ranks = static_cast<int>(hosts_of_group.begin()->second.size());
  for (const auto& [host, count] : on_host) {
    if (count == run->ranks_per_node) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("host ", host, " has ", count, " ranks, host ", on_host.begin()->first,
                     " has ", run->ranks_per_node, "; run with equally many on each"));
  }
  std::map<absl::string_view, int> leaving;  // number of streams that leave each host
  for (const auto& [group, hosts] : hosts_of_group) {
    if (hosts.size() != static_cast<size_t>(run->ranks)) {
      return absl::InvalidArgumentError(
          absl::StrCat("group ", group, " has ", hosts.size(), " ranks, another has ", run->ranks));
    }
    const std::set<absl::string_view> distinct(hosts.begin(), hosts.end());
    if (distinct.size() == 1) continue;
    run->crosses = true;
    if (run->all_reduce) {  // NCCL's rings enter and leave each machine once
      for (absl::string_view host : distinct) ++leaving[host];
      continue;
    }
    for (size_t i = 0; i < hosts.size(); ++i) {
      if (hosts[i] != hosts[(i + 1) % hosts.size()]) ++leaving[hosts[i]];
    }
  }
  for (const auto& [host, streams] : leaving) run->flows = std::max(run->flows, streams);
  return absl::OkStatus();
}

absl::StatusOr<NcclRun> Understand(RawRun raw, absl::string_view file) {
  const auto error = [&](absl::string_view message) {
    return absl::InvalidArgumentError(absl::StrCat(file, ":", raw.line, ": ", message));
  };
  if (raw.rows.empty()) return error("the run printed no row with a size and a time");
  if (raw.ranks.empty()) {
    return error("lines \"#  Rank  0 ... on HOST\" are missing, which say where the ranks ran");
  }
  double largest = 0;
  for (const NcclRun::Row& row : raw.rows) largest = std::max(largest, row.bytes);
  if (!raw.finished && largest < kLargeBytes) {
    return error(absl::StrCat("the run was cut off after the row for ", largest,
                              " bytes, and shows no rate below 1 MB; run it to its end"));
  }
  NcclRun run;
  run.file = std::string(file);
  run.rows = std::move(raw.rows);
  const int per_group =
      static_cast<int>(std::count_if(raw.ranks.begin(), raw.ranks.end(), [&](const Rank& rank) {
        return rank.group == raw.ranks[0].group;
      }));
  if (per_group < 2) return error("the run has one rank; nothing travels");
  if (raw.test.empty()) {
    // With two ranks, both collectives move equally many bytes, and an older sendrecv_perf does not
    // print its name.
    const auto near = [&](double ratio) {
      return std::abs(raw.bus_over_algorithm - ratio) < 0.02 * ratio;
    };
    if (near(2.0 * (per_group - 1) / per_group)) {
      raw.test = "all_reduce_perf";
    } else if (near(1)) {
      raw.test = "sendrecv_perf";
    } else {
      return error("the ratio of busbw to algbw is of neither all_reduce_perf nor sendrecv_perf");
    }
  }
  run.all_reduce = absl::StartsWith(raw.test, "all_reduce");
  if (!run.all_reduce && !absl::StartsWith(raw.test, "sendrecv")) {
    return error(absl::StrCat(raw.test, ": only all_reduce_perf and sendrecv_perf are understood"));
  }
  const absl::Status placed = Place(std::move(raw.ranks), &run);
  if (!placed.ok()) return error(placed.message());
  return run;
}

// A figure, and how much the rows that show it differ.
struct Estimate {
  double value = 0;
  double relative = 0;  // standard deviation
};

Estimate MedianOf(std::vector<double> values) {
  Estimate result;
  double squares = 0;
  std::sort(values.begin(), values.end());
  const size_t n = values.size();
  result.value = Median(values);
  for (double value : values) squares += std::pow(value / result.value - 1, 2);
  if (n > 1) result.relative = std::sqrt(squares / static_cast<double>(n - 1));
  return result;
}

// Returns the latency that the small rows show, or 0 if there are none.
Estimate LatencyUs(const NcclRun& run) {
  std::vector<double> us;
  for (const NcclRun::Row& row : run.rows) {
    if (row.bytes <= kSmallBytes) us.insert(us.end(), row.us.begin(), row.us.end());
  }
  return us.empty() ? Estimate() : MedianOf(std::move(us));
}

// Appends for each large row the rate of one stream times the number of streams, in Gbit/s.
void AppendRates(const NcclRun& run, std::vector<double>* gbps) {
  double largest = 0;
  for (const NcclRun::Row& row : run.rows) largest = std::max(largest, row.bytes);
  const double latency = LatencyUs(run).value;
  for (const NcclRun::Row& row : run.rows) {
    if (row.bytes < std::min(kLargeBytes, largest)) continue;
    for (double us : row.us) {
      // If a large row is faster than small ones, it says nothing about the latency.
      const double moving = us > latency ? us - latency : us;
      gbps->push_back(run.flows * run.volume() * row.bytes * 8e-3 / moving);
    }
  }
}

void AddRelativeSpread(absl::string_view field, double relative, ClusterSpec* spec) {
  Spread* spread = spec->add_spread();
  spread->set_field(std::string(field));
  spread->set_relative(relative);
}

// Fits latency = collective + hops * hop by least squares, with neither below 0.
void FitLatency(absl::Span<const NcclRun* const> runs, ClusterSpec* spec) {
  double n = 0, sum_h = 0, sum_hh = 0, sum_t = 0, sum_ht = 0, relative = 0;
  for (const NcclRun* run : runs) {
    const Estimate latency = LatencyUs(*run);
    if (latency.value == 0) continue;
    const double t = latency.value, h = run->hops();
    n += 1, sum_h += h, sum_hh += h * h, sum_t += t, sum_ht += h * t;
    relative = std::max(relative, latency.relative);
  }
  if (n == 0) return;
  const double determinant = n * sum_hh - sum_h * sum_h;  // 0 if all runs have equally many hops
  double hop = determinant > 0 ? std::max(0.0, (n * sum_ht - sum_h * sum_t) / determinant) : 0;
  double collective = (sum_t - hop * sum_h) / n;
  if (collective < 0) {
    collective = 0;
    hop = sum_ht / sum_hh;
  }
  spec->set_collective_latency_us(collective);
  spec->set_hop_latency_us(hop);
  AddRelativeSpread("collective_latency_us", relative, spec);
}

}  // namespace

absl::StatusOr<std::vector<NcclRun>> ParseNcclTests(absl::string_view text,
                                                    absl::string_view file) {
  std::vector<NcclRun> runs;
  RawRun raw;
  const auto finish = [&]() -> absl::Status {
    const RawRun finished = std::exchange(raw, RawRun());
    if (finished.ranks.empty() && finished.rows.empty()) return absl::OkStatus();
    ASSIGN_OR_RETURN(NcclRun run, Understand(finished, file));
    runs.push_back(std::move(run));
    return absl::OkStatus();
  };
  int number = 0;
  for (absl::string_view line : absl::StrSplit(text, '\n')) {
    ++number;
    // Launchers may put something in front of every line: "0: ", "[1,0]<stdout>:", a time, a host.
    const size_t hash = line.find('#');
    if (hash != absl::string_view::npos) line.remove_prefix(hash);
    const Words words = absl::StrSplit(line, absl::ByAnyChar(" \t\r"), absl::SkipEmpty());
    if (words.empty()) continue;
    if (absl::StartsWith(line, "# Collective test starting:")) {  // newer versions
      RETURN_IF_ERROR(finish());
      raw.test = std::string(words.back());
    } else if (absl::StartsWith(line, "# nThread")) {
      if (!raw.rows.empty()) RETURN_IF_ERROR(finish());
      raw.line = number;
    } else {
      RETURN_IF_ERROR(WithContext(ParseLine(words, &raw), absl::StrCat(file, ":", number)));
    }
  }
  RETURN_IF_ERROR(finish());
  if (!runs.empty()) return runs;
  return absl::InvalidArgumentError(absl::StrCat(
      file, ": no output of nccl-tests: there is no table \"# size count type ... time ...\""));
}

absl::StatusOr<ClusterSpec> FitNcclRuns(absl::Span<const NcclRun> runs) {
  std::vector<double> inside, alone, together;
  std::vector<const NcclRun*> across;
  ClusterSpec spec;
  int per_node = 1;
  std::set<std::string> files;
  for (const NcclRun& run : runs) {
    per_node = std::max(per_node, run.ranks_per_node);
    if (run.crosses) across.push_back(&run);
    AppendRates(run, !run.crosses ? &inside : run.flows == 1 ? &alone : &together);
    files.insert(run.file);
  }
  if (across.empty()) {
    return absl::InvalidArgumentError(
        "no run has ranks on two machines, so nothing is known of the network; add one: "
        "mpirun -N 1 -np 2 ... all_reduce_perf -b 8 -e 1G -f 2");
  }
  if (inside.empty() && per_node > 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("machines have ", per_node,
                     " ranks, but no run stays on one machine; add one: "
                     "all_reduce_perf -b 8 -e 1G -f 2 -g ",
                     per_node));
  }
  spec.set_source(absl::StrCat("nccl-tests: ", absl::StrJoin(files, ", ")));
  spec.set_collective(ClusterSpec::RING);
  spec.set_workers_per_node(per_node);
  if (!inside.empty()) {
    const Estimate rate = MedianOf(std::move(inside));
    spec.set_node_gbps(rate.value);
    AddRelativeSpread("node_gbps", rate.relative, &spec);
  }
  // A card can carry at least the rate of one stream.
  const bool both = !alone.empty() && !together.empty();
  const Estimate one = alone.empty() ? Estimate() : MedianOf(std::move(alone));
  const Estimate all = together.empty() ? one : MedianOf(std::move(together));
  const Estimate& card = all.value > one.value ? all : one;
  spec.set_nic_gbps(card.value);
  AddRelativeSpread("nic_gbps", card.relative, &spec);
  if (both) {
    spec.set_communicator_gbps(one.value);
    AddRelativeSpread("communicator_gbps", one.relative, &spec);
  }
  FitLatency(across, &spec);
  return spec;
}

absl::StatusOr<ClusterSpec> ImportNcclTests(absl::Span<const std::string> files) {
  std::vector<NcclRun> runs;
  for (const std::string& file : files) {
    ASSIGN_OR_RETURN(const std::string text, ReadFile(file));
    ASSIGN_OR_RETURN(std::vector<NcclRun> of_file, ParseNcclTests(text, file));
    runs.insert(runs.end(), of_file.begin(), of_file.end());
  }
  return FitNcclRuns(runs);
}

}  // namespace starling
