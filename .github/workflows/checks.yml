# Runs the quick check on a pull request, and the gate on what lands or is released.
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
      - id: cache
        uses: actions/cache/restore@v5
        with:
          path: |
            ~/.cache/starling-bazel
            ~/.cache/starling-checks
          key: checks-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: checks-
      - if: github.event_name == 'pull_request'
        run: .github/scripts/in-debian .ci/run --changed="origin/$GITHUB_BASE_REF"
      - if: github.event_name != 'pull_request'
        run: .github/scripts/in-debian .ci/run
      # All branches can read the cache of main, and caches of their own would evict it.
      # Bazel never removes anything from its disk cache, and GitHub keeps 10 GB.
      - if: ${{ !cancelled() && github.ref == 'refs/heads/main' }}
        run: |
          python3 -m tools.checks.prune_cache ~/.cache/starling-bazel --gigabytes=8
          python3 -m tools.checks.prune_cache ~/.cache/starling-checks --gigabytes=0.1
      - if: ${{ !cancelled() && github.ref == 'refs/heads/main' }}
        uses: actions/cache/save@v5
        with:
          path: |
            ~/.cache/starling-bazel
            ~/.cache/starling-checks
          key: ${{ steps.cache.outputs.cache-primary-key }}
