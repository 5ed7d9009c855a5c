#!/bin/bash
# Builds, tests and trains a new plug-in in a workspace that is set up as docs/plugins.md says. That
# recompiles most of Starling, because an external repository shares no cache entries with the tree.
# It starts a Bazel server of its own, so .ci/release calls it; it is no Bazel test.
set -euo pipefail

starling=$(cd -- "$(dirname -- "$0")/.." && pwd)
scratch=$(mktemp -d)
export PYTHONDONTWRITEBYTECODE=1

bazel() { "$starling/bazelw" --output_base="$scratch/output" "$@"; }

# Prints the block of docs/plugins.md that begins with $1.
page() {
  sed -n "\\|^    $1|,/^\$/s/^    //p" "$starling/docs/plugins.md" |
    sed "s|/where/starling/is|$starling|"
}

mkdir "$scratch/research"
cd -- "$scratch/research"
# Bazel makes its outputs read-only, also for the trap.
trap 'bazel shutdown || true; chmod -R u+w "$scratch"; rm -rf -- "$scratch"' EXIT
page 'workspace(' > WORKSPACE
page 'import /where' > .bazelrc

PYTHONPATH=$starling python3 "$starling/tools/new_plugin/new_plugin.py" \
  algorithm late_gossip --dir="$PWD/late_gossip"
bazel test --noshow_progress //late_gossip:late_gossip_test
bazel run --noshow_progress //late_gossip:experiment -- --run_dir="$scratch/run"
grep -q '"status": "done"' "$scratch/run/summary.json"
