# shellcheck shell=bash
# What .ci/run and .ci/release are made of. Both source this file, run their steps, and call finish.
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
bazel=(./bazelw)
# For `run` as for `test`, because Bazel analyses everything again when a flag changes.
flags=(--config=ci --noshow_progress --keep_going --color=no --curses=no)
# With this, the steps after a failure do not run.
stops_at_failure=false
left_out=()

# Says whether the step `$1` is to run, and notes it otherwise.
may_run() {
  has_stopped || return 0
  left_out+=("$1")
  return 1
}
has_stopped() { "$stops_at_failure" && grep -qsvx 0 "$scratch"/*.check "$scratch"/*.exit; }

section() { printf '\n=== %s\n' "$*"; }
tally() { /usr/bin/python3 -m tools.tally "$@"; }
parts() { /usr/bin/python3 -m tools.checks.parts "$@"; }
# cached [--names] [PATHSPEC...] -- COMMAND... reuses the command's result while these files stay.
cached() { /usr/bin/python3 -m tools.checks.cached "$@"; }

# Lint and the record of passes need old commits.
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

# Notes how long the step `$1` took, which began when `now` printed `$2`.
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
  may_run "$name" || return 0
  start=$(now)
  section "$name: ./bazelw test $*"
  "${bazel[@]}" test "${flags[@]}" --build_event_json_file="$scratch/$name.json" "$@"
  echo "$?" > "$scratch/$name.exit"
  tally keep "$scratch" "$name"
  took "$name" "$start"
}

# The same for tests of //python/release_tests, each of which keeps a core busy.
run_tests_on_pypi() {
  has_stopped || install_pinned_packages
  run_tests "$1" --local_test_jobs=HOST_CPUS "${@:2}"
}

# run_check NAME COMMAND... runs a command, whose output is read for cases like a test's log.
run_check() {
  local name=$1 start && shift
  may_run "$name" || return 0
  start=$(now)
  section "$name: $*"
  "$@" 2>&1 | tee "$scratch/$name.log"
  echo "${PIPESTATUS[0]}" > "$scratch/$name.check"
  took "$name" "$start"
}

# apart COMMAND... gives the command's Bazel an output folder of its own, and keeps its results out
# of the disk cache. Such a build would otherwise replace the usual one, and fill the disk.
apart() {
  local output=$scratch/output
  local bazel=(./bazelw --output_base="$output")
  local flags=("${flags[@]}" --symlink_prefix=/ --noremote_upload_local_results)
  # Its //... would follow this link into the usual output folder. The next build makes it again.
  rm -f -- "bazel-$(basename -- "$(pwd -P)")"
  "$@"
  [ -d "$output" ] || return 0
  "${bazel[@]}" shutdown
  chmod -R u+w "$output"
  rm -rf -- "$output"
}

# run_step NAME runs a step of .ci/parts.toml.
run_step() {
  local lines words
  lines=$(parts step "$1") || give_up "reading the step $1"
  mapfile -t words <<< "$lines"
  "${words[@]}"
}

# quickstart [ARGUMENT...] runs the README's first command. As for a user, it records the commit.
quickstart() {
  local stamp=--workspace_status_command=third_party/bazel/workspace_status.sh
  local run=$scratch/quickstart
  ./bazelw run "${flags[@]}" "$stamp" //experiments:quickstart -- --run_dir="$run" "$@" &&
    tally accuracy "$run/gossip/summary.json" 0.87 &&
    tally commit "$run/gossip/manifest.json" "$(git rev-parse HEAD)"
}

# Prints the times, the due parts and the result, which is its status. It must be the script's last
# command.
finish() {
  local status
  # On a machine that is thrown away, nobody comes back for the server.
  [ -z "${CI:-}" ] || ./bazelw shutdown
  took total "$begun" > /dev/null
  section 'processor time of the slow cases, and of each test'
  /usr/bin/python3 -m tools.slowest "$scratch"/*.logs
  section result
  cat "$scratch/times"
  [ ${#left_out[@]} -eq 0 ] || echo "These steps were left out: ${left_out[*]}"
  tally count "$scratch" .ci/allowed-skips.txt > "$scratch/result"
  status=$?
  head -n -1 "$scratch/result"
  parts due
  tail -n 1 "$scratch/result"
  return "$status"
}
