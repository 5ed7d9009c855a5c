# shellcheck shell=bash
# What .ci/run and .ci/release are made of. Both source this file, list their parts, and call finish.
set -u
cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." || exit 1
exec < /dev/null 2>&1
SECONDS=0  # since now, whatever the environment says

# Bazel and the disk cache live below the home directory.
if [ ! -w "${HOME:-/nonexistent}" ]; then
  HOME=$(mktemp -d)
  export HOME
fi
# Data sets that no Debian package holds, where the machine has them.
if [ -d ../shared/data ]; then
  STARLING_DATA=$(cd ../shared/data && pwd)
  export STARLING_DATA
fi

scratch=$(mktemp -d)
trap 'rm -rf -- "$scratch"' EXIT
flags=(--noshow_progress --keep_going --color=no --curses=no)
# With this, the parts after a failure do not run.
stops_at_failure=false

# Only these parts run, if there are any.
chosen=()
is_chosen() { [ ${#chosen[@]} -eq 0 ] || [[ " ${chosen[*]} " == *" $1 "* ]]; }

# Says whether the part `$1` is to run, and notes it otherwise.
left_out=()
is_due() {
  if is_chosen "$1" && ! has_stopped; then
    return 0
  fi
  left_out+=("$1")
  return 1
}
has_stopped() { "$stops_at_failure" && grep -qsvx 0 "$scratch"/*.check "$scratch"/*.exit; }

section() { printf '\n=== %s\n' "$*"; }
tally() { /usr/bin/python3 -m tools.tally "$@"; }
# cached [--names] [PATHSPEC...] -- COMMAND... reuses the command's result while these files stay.
cached() { /usr/bin/python3 -m tools.checks.cached "$@"; }

# Lint and the last release's tests need old commits.
fetch_history() {
  [ "$(git rev-parse --is-shallow-repository)" != true ] || git fetch --quiet --unshallow
}

# Prints the seconds and the processor seconds so far. Bazel's server is no child of this script, so
# the latter are those of the whole container, or else of the machine.
now() {
  echo "$SECONDS" "$(
    awk '/^usage_usec/ { printf "%d", $2 / 1e6 }' /sys/fs/cgroup/cpu.stat 2> /dev/null ||
      awk '/^cpu / { printf "%d", ($2 + $3 + $4 + $7 + $8) / 100 }' /proc/stat
  )"
}
begun=$(now)

# Notes how long the part `$1` took, which began when `now` printed `$2`.
took() {
  local end
  end=$(now)
  printf '%-26s %5d s, %5d s of processor time\n' "$1" \
    $((${end% *} - ${2% *})) $((${end#* } - ${2#* })) | tee -a "$scratch/times"
}

# Ends the run when there is nothing to count.
give_up() {
  printf 'FAILED: %s\n0 passed, 1 failed\n' "$1"
  exit 1
}

# install_packages LIST...
install_packages() {
  local start
  start=$(now)
  section packages
  third_party/install-packages "$@" || give_up "the packages of $* could not be installed"
  took packages "$start"
}

install_pinned_packages() {
  PYTHONPATH=third_party/conda /usr/bin/python3 -B tools/wheel/pinned_packages.py
}

# run_tests NAME ARGUMENT... runs `bazelw test`.
run_tests() {
  local name=$1 start && shift
  is_due "$name" || return 0
  start=$(now)
  section "$name: ./bazelw test $*"
  ./bazelw test "${flags[@]}" --build_event_json_file="$scratch/$name.json" "$@"
  echo "$?" > "$scratch/$name.exit"
  tally keep "$scratch" "$name"
  took "$name" "$start"
}

# run_check NAME COMMAND... runs a command, whose output is read for cases like a test's log.
run_check() {
  local name=$1 start && shift
  is_due "$name" || return 0
  start=$(now)
  section "$name: $*"
  "$@" 2>&1 | tee "$scratch/$name.log"
  echo "${PIPESTATUS[0]}" > "$scratch/$name.check"
  took "$name" "$start"
}

# Prints the times and the result, which is its status. It must be the script's last command.
finish() {
  # On a machine that is thrown away, nobody comes back for the server.
  [ -z "${CI:-}" ] || ./bazelw shutdown
  took total "$begun" > /dev/null
  section 'processor time of the slow cases, and of each test'
  /usr/bin/python3 -m tools.slowest "$scratch"/*.logs
  section result
  cat "$scratch/times"
  [ ${#left_out[@]} -eq 0 ] || echo "These parts were left out: ${left_out[*]}"
  tally count "$scratch" .ci/allowed-skips.txt
}
