#!/bin/bash
# Checks that plug-ins written for earlier releases still build (README.md beside this file). It
# starts Bazel servers of its own, so .ci/release calls it; it is no Bazel test.
#
#   --train        also link, test and train in the user's workspace, which recompiles most of
#                  Starling, because an external repository shares no cache entries with the tree
#   --bazel_only   leave out the probes that need Debian's g++ and headers
#   --scratch=DIR  work in DIR and keep it, so that the next check builds incrementally
set -euo pipefail

here=$(cd -- "$(dirname -- "$0")" && pwd)
starling=$(cd -- "$here/../../.." && pwd)
releases=(4f9cbba 09275f9) # The later ones have the example of 09275f9.
example=docs/example/late_gossip # The examples include their message by this path.
export PYTHONDONTWRITEBYTECODE=1

train='' bazel_only='' scratch='' keep=''
for argument in "$@"; do
  case $argument in
    --train) train=1 ;;
    --bazel_only) bazel_only=1 ;;
    --scratch=?*) scratch=$(realpath -m -- "${argument#*=}") keep=1 ;;
    *) echo "usage: $0 [--train] [--bazel_only] [--scratch=DIR]" >&2 && exit 2 ;;
  esac
done
scratch=${scratch:-$(mktemp -d)}
own=$scratch/research tree=$scratch/tree

# Each workspace has its output base beside it.
bazel() { "$starling/bazelw" --output_base="$PWD.output" "$1" --noshow_progress "${@:2}"; }

clean_up() {
  for workspace in "$own" "$tree"; do
    if [ -d "$workspace.output" ]; then
      (cd -- "$workspace" && "$starling/bazelw" --output_base="$workspace.output" shutdown) || true
    fi
  done
  # Bazel makes its outputs read-only.
  [ -n "$keep" ] || { chmod -R u+w "$scratch" && rm -rf -- "$scratch"; }
}
trap clean_up EXIT

# Prints the block of docs/plugins.md that begins with $1.
page() {
  sed -n "\\|^    $1|,/^\$/s/^    //p" "$starling/docs/plugins.md" |
    sed "s|/where/starling/is|$starling|"
}

# Puts the example of release $1 into the current workspace.
place_example() {
  printf '\n== the example of %s, in %s\n' "$1" "$PWD"
  rm -rf -- "$example" && mkdir -p "$example"
  for file in "$here/$1"/late_gossip/*.in; do
    cp -- "$file" "$example/$(basename -- "$file" .in)"
  done
}

# Compiles the plug-in and the test of package $1, and resolves what they and its experiment link.
compile() {
  bazel build --output_groups=compilation_outputs "//$1:late_gossip" "//$1:late_gossip_test"
  bazel build --nobuild "//$1:all"
}

# Reads a source with the headers of Starling and those that Bazel has generated.
check_syntax() {
  g++ -std=c++17 -fsyntax-only -iquote . -iquote "$starling" -iquote bazel-bin/external/starling \
    -isystem "$starling/core/device/cuda/on_host" -isystem /usr/include/torch/csrc/api/include \
    -isystem /usr/include/python3.11 "$1"
}

check_plain_probes() {
  check_syntax plain/cuda.cc
  check_syntax plain/torch.cc

  echo '== the probe must fail without MeetingRules'
  # The compiler looks for a header in this workspace before it looks in Starling.
  mkdir -p comm/processes
  echo '#include "comm/processes/meeting_identities.h"' > comm/processes/meeting_rules.h
  if check_syntax plain/rules.cc 2> "$scratch/log" ||
    ! grep -q 'probe.txt:.* error: .*MeetingRules' "$scratch/log"; then
    cat "$scratch/log" && echo 'The probe did not miss MeetingRules.' && exit 1
  fi
  rm -r comm
}

test_and_train() {
  bazel test "//$1:late_gossip_test"
  rm -rf -- "$scratch/run"
  bazel run "//$1:experiment" -- --run_dir="$scratch/run"
  grep -q '"status": "done"' "$scratch/run/summary.json"
}

rm -rf -- "$own" "$tree" && mkdir -p "$own" && cd -- "$own"
page 'workspace(' > WORKSPACE
page 'import /where' > .bazelrc

echo '== a new plug-in, and everything that the releases exported'
PYTHONPATH=$starling python3 "$starling/tools/new_plugin/new_plugin.py" \
  algorithm late_gossip --dir="$own/late_gossip"
compile late_gossip
[ -z "$train" ] || test_and_train late_gossip
python3 "$here/use_exports.py"
# Every deprecated label warns, so the log is shown only after a failure.
{
  bazel build --keep_going --output_groups=compilation_outputs //{first,later}:probe &&
    bazel build --keep_going --nobuild //{first,later}:labels
} > "$scratch/log" 2>&1 || { grep -v 'deprecated target\|proto is unused' "$scratch/log" && exit 1; }
[ -n "$bazel_only" ] || check_plain_probes

for release in "${releases[@]}"; do
  place_example "$release"
  compile "$example" 2>&1 | tee "$scratch/$release.log"
  [ -z "$train" ] || test_and_train "$example"
done
grep -q 'use @starling//optim/optimizers/sgd' "$scratch/4f9cbba.log" ||
  { echo 'A deprecated label gave no warning.' && exit 1; }
[ -z "$train" ] || exit 0

# A copy of the tree finds Starling's objects in the disk cache.
mkdir "$tree"
tar -C "$starling" -c --exclude='./bazel-*' --exclude=./.git . | tar -x -C "$tree"
cd -- "$tree"
for release in "${releases[@]}"; do
  place_example "$release"
  test_and_train "$example"
done
