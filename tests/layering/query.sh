#!/bin/bash
# Proves on Bazel's own graph that no folder depends on one above it and no plug-in on another.
# rules.py checks the #include lines; this sees every path between targets. Tests are left out, since
# one may run what it tests in a simulated cluster. It also finds test files that no test runs. A
# test cannot call Bazel, so .ci/run calls this: tests/layering/query.sh
set -u
cd -- "$(dirname -- "$0")/../.." || exit 1

failures=0

# Prints the path that a query finds; there must be none.
none() {
  local meaning=$1 query=$2 found
  local flags=(--noshow_progress --ui_event_filters=-info --order_output=full --noimplicit_deps)
  if ! found=$(./bazelw query "${flags[@]}" "$query" < /dev/null); then
    echo "layering: the query for \"$meaning\" failed: $query"
    failures=$((failures + 1))
  elif [ -n "$found" ]; then
    printf 'layering: %s, but:\n%s\n' "$meaning" "${found//$'\n'/ ->$'\n'}"
    failures=$((failures + 1))
  fi
}

# Joins the folders to one set of targets; Bazel refuses a pattern that matches nothing.
targets() {
  local folder set=''
  for folder in "$@"; do
    if [ -n "$(find "$folder" -name BUILD -print -quit 2> /dev/null)" ]; then
      set+="${set:+ + }//$folder/..."
    fi
  done
  printf '%s' "${set:-set()}"
}

forbid() {
  local from=$1 && shift
  none "$from/ must not depend on $*" \
    "let own = $(targets "$from") in somepath(
      \$own - kind('_test|test_suite|clang_objects|unity_deps|test_source', \$own)
        - filter('_test_alone$', \$own),
      $(targets "$@"))"
}

forbid core topology data models cluster comm optim experiments tests
forbid topology data models cluster comm optim experiments tests
forbid data topology models cluster comm optim experiments tests
forbid models topology cluster comm optim experiments tests
forbid cluster data models comm optim experiments tests
forbid comm data models optim experiments tests
forbid optim data models cluster experiments tests
forbid experiments tests
# A test of a shared program depends on all others in it. NAME_alone has its own dependencies and tags.
shared='kind(chosen_cases_test, //...)'
none 'in comm/ only comm/backends/sim may depend on cluster' \
  "somepath($(targets comm) - $(targets comm/backends/sim) - $shared, $(targets cluster))"
none 'no plug-in depends on another' \
  'attr(tags, starling_plugin, deps(labels(deps, attr(tags, starling_plugin, //...))))'
none 'a test that uses LibTorch needs the tag torch, by which sanitizers leave it out' \
  "somepath(tests(//...) - $shared + filter('_test_alone$', //...)
    - attr(tags, '\b(torch|mpi|manual)\b', //...), //third_party/torch)"
# A batch or a shared test program would hand each edit of auto's chooser to all that links it.
# The program has it for `starling advise`.
chooser='(//cluster:interval_choice + //cluster:step_speedup)'
none "no unity batch may hold auto's chooser, or a user of it" \
  "attr(tags, starling_batched, kind(cc_library, rdeps(//..., $chooser, 1)))"
none "no shared test program may link auto's chooser" \
  "somepath(attr(program, '.+', kind(test_source, //...)), $chooser)"

# The templates of plug-ins are built by tests/new_plugins.sh.
built=$(./bazelw query --noshow_progress --ui_event_filters=-info \
  'filter("_test[.]cc$", kind("source file", deps(tests(//...), 3)))' < /dev/null)
for file in $(git ls-files --cached --others --exclude-standard '*_test.cc' ':!tools/new_plugin'); do
  if [ -f "$file" ] && ! grep -qxF "//${file%/*}:${file##*/}" <<< "$built"; then
    echo "layering: $file is in no test program"
    failures=$((failures + 1))
  fi
done

[ "$failures" -eq 0 ] && echo 'layering: every dependency points downwards'
exit $((failures > 0))
