#!/bin/bash
# Adds a plug-in of every kind to a copy of this tree, as //tools:new_plugin writes them, and builds
# and tests what was written. Needs a Bazel of its own, so .ci/release calls it; it is no Bazel test.
set -euo pipefail

scratch=$(mktemp -d)
mkdir "$scratch/tree"
cd -- "$(dirname -- "$0")/.."
tar -c --exclude='./bazel-*' --exclude=./.git . | tar -x -C "$scratch/tree"
cd -- "$scratch/tree"
echo "startup --output_base=$scratch/output" >> .bazelrc
# Bazel makes its outputs read-only, also for the trap.
trap './bazelw shutdown; chmod -R u+w "$scratch/output"; rm -rf -- "$scratch"' EXIT

export PYTHONPATH=$scratch/tree PYTHONDONTWRITEBYTECODE=1
kinds=$(python3 -c 'from tools.update_plugins import KINDS; print(*sorted(KINDS, reverse=True))')
targets=(//tests/golden:golden_test)
for kind in $kinds; do  # The algorithm comes last, and its golden run is made with all the others.
  python3 tools/new_plugin/new_plugin.py "$kind" "new_$kind" | tee "$scratch/said"
  targets+=("$(sed -n 's|^  ./bazelw test ||p' "$scratch/said")")
done
python3 tests/layering/layering_test.py
# With their output, so that .ci/release sees the cases that they skip.
./bazelw test --noshow_progress --test_output=all "${targets[@]}"
