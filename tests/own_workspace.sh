#!/bin/bash
# Builds plug-ins in a workspace set up as docs/plugins.md says; with --train, also trains there.
exec "$(dirname -- "$0")/releases/programs/check.sh" --bazel_only "$@"
