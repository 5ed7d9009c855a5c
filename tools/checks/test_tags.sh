#!/bin/bash
# Fails if CI could never reuse a test's result. A test cannot call Bazel, so .ci/run calls this.
set -u
cd -- "$(dirname -- "$0")/../.." || exit 1

status=0

# none RULE QUERY prints the targets that break the rule.
none() {
  local found
  found=$(./bazelw query --noshow_progress --ui_event_filters=-info "$2") || status=1
  if [ -n "$found" ]; then
    printf 'FAILED: %s, but:\n%s\n' "$1" "$found"
    status=1
  fi
}

tagged() { printf 'attr(tags, "[\\[ ](%s)[,\\]]", tests(//...))' "$1"; }

none 'only proofs may have a tag that bypasses the cache; no-sandbox does not' \
  "$(tagged 'external|local|no-cache|no-remote|no-remote-cache') + attr(local, 1, tests(//...))
    - $(tagged proof)"
# --config=ci makes these two constant. Any other could copy the time or the host's name.
none 'only the build stamp may read the workspace status' \
  'attr(stamp, 1, kind(genrule, //...)) + attr(linkstamp, ":", //...)
    - //experiments/record/origin:build_stamp - //experiments/record/origin:build_stamp_cc'

[ "$status" -ne 0 ] || echo "Every test's result can be reused."
exit "$status"
