#!/bin/bash
# Runs a test for .ci/run, and ends its log with the processor time of it and its children.
[ -n "${TEST_TARGET:-}" ] || exec "$@"
TIMEFORMAT=$'\nprocessor seconds: %U + %S'
LC_NUMERIC=C
time "$@"
