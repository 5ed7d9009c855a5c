#include "comm/relay/remote_log.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "comm/processes/names.h"
#include "core/status.h"

namespace starling {
namespace {

// A request is one line. `read` fails on one that a broken connection has cut, so no part of it is
// stored. A poll that finds nothing starts no process. The shell ends if its folder is replaced or
// emptied. The script travels as a single line, because csh allows no other.
//
// NFS reports a full quota only to close and fsync, and some systems' `sync` is missing, or ignores
// or refuses its argument. So its failure counts if it can sync the folder, and a record is also
// read back before it is linked.
constexpr char kRemoteLogScript[] = R"sh(
reply() { echo; echo "$session $1"; };
count_files() { ls | grep -c "^[0-9][0-9]*$"; };
skip_records() { while test -e $next; do next=$((next + 1)); done; };
numbers_from() { i=$1; while test $i -lt $next; do echo $i; i=$((i + 1)); done; };
print_from() {
  next=$1;
  skip_records;
  test $next = $1 && return;
  numbers_from $1 | xargs grep . /dev/null;
  last_read=$((next - 1));
};
append() {
  rm -f $temporary && echo "$1" >$temporary || return;
  complaint=$(sync $temporary 2>&1) || { sync . 2>/dev/null && echo "$complaint" && return 1; };
  test "$(grep . $temporary)" = "$1" || { echo "A record was cut short. $complaint"; return 1; };
  until skip_records; ln $temporary $next; do test -e $next || return; done;
  sync . 2>/dev/null;
  return 0;
};

export LC_ALL=C;
umask 077;
for program in grep ln ls mkdir rm xargs; do
  command -v $program >/dev/null || { echo "$program is missing." >&2; exit 1; };
done;
cd && mkdir -p $folder && cd ./$folder || exit 1;
temporary=.new-$session;
trap "rm -f $temporary" EXIT;
trap exit HUP PIPE TERM;
last_read=.;
reply $(count_files);
while read -r request argument; do
  test . -ef "$HOME/$folder" || exit 255;
  test -e $last_read || exit 255;
  case $request in
    read) print_from $argument; reply $next;;
    append) append "$argument" 2>&1; code=$?; rm -f $temporary; reply $code;;
  esac;
done;
exit 255
)sh";

}  // namespace

absl::Status RemoteLog::Open(const std::string& folder) {
  ASSIGN_OR_RETURN(session_, RandomWord());
  RETURN_IF_ERROR(login_.Open());
  RETURN_IF_ERROR(
      login_.StartSession(absl::StrCat("session=", session_, "; folder=", folder, ";",
                                       absl::StrReplaceAll(kRemoteLogScript, {{"\n", " "}}))));
  ASSIGN_OR_RETURN(const Reply greeting, ReadReply());  // Its lines are the login's noise.
  files_at_start_ = greeting.number;
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> RemoteLog::Read(int64_t first) {
  RETURN_IF_ERROR(login_.WriteLine(absl::StrCat("read ", first)));
  ASSIGN_OR_RETURN(const Reply reply, ReadReply());
  std::vector<std::string> records;
  int64_t next = first;
  for (absl::string_view line : reply.lines) {
    if (!absl::ConsumePrefix(&line, absl::StrCat(next, ":"))) continue;
    records.emplace_back(line);
    ++next;
  }
  // A gap must not pass for the end, or a writer would fill it with another history.
  if (next < std::max(reply.number, files_at_start_)) records.emplace_back();
  return records;
}

absl::Status RemoteLog::Append(const std::string& record) {
  RETURN_IF_ERROR(login_.WriteLine("append " + record));
  ASSIGN_OR_RETURN(const Reply reply, ReadReply());
  if (reply.number == 0) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrJoin(reply.lines, " "));
}

absl::StatusOr<RemoteLog::Reply> RemoteLog::ReadReply() {
  Reply reply;
  while (true) {
    ASSIGN_OR_RETURN(std::string line, login_.ReadLine());
    absl::string_view rest = line;
    if (absl::ConsumePrefix(&rest, session_) && absl::SimpleAtoi(rest, &reply.number)) return reply;
    if (!line.empty()) reply.lines.push_back(std::move(line));
  }
}

}  // namespace starling
