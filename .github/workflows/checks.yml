# Runs the quick check on a pull request, and all checks on what lands or is released.
# This workflow has not run yet. Only actionlint has checked it.
name: Checks

on:
  pull_request:
  merge_group:
  push:
    branches: [main]
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    runs-on: ${{ vars.STARLING_RUNNER || 'ubuntu-24.04' }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: .github/scripts/free-disk
      # Bazel never removes anything from its disk cache, so each week begins with an empty one.
      - id: date
        run: date -u +week=%G-%V >> "$GITHUB_OUTPUT"
      - id: cache
        uses: actions/cache/restore@v5
        with:
          path: |
            ~/.cache/starling-bazel
            ~/.cache/starling-checks
          key: checks-${{ steps.date.outputs.week }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: checks-${{ steps.date.outputs.week }}-
      - if: github.event_name == 'pull_request'
        run: .github/scripts/in-debian .ci/run --changed="origin/$GITHUB_BASE_REF"
      - if: github.event_name != 'pull_request'
        run: .github/scripts/in-debian .ci/run
      # All branches can read the cache of main, and caches of their own would evict it.
      - if: ${{ !cancelled() && github.ref == 'refs/heads/main' }}
        uses: actions/cache/save@v5
        with:
          path: |
            ~/.cache/starling-bazel
            ~/.cache/starling-checks
          key: ${{ steps.cache.outputs.cache-primary-key }}
