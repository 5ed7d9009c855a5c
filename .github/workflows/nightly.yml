# Runs every part of .ci/release each night, side by side. The part `wheel` takes the newest torch
# and frameworks, whereas the other checks pin theirs.
# This workflow has not run yet. Only actionlint has checked it.
name: Nightly

on:
  schedule:
    - cron: "23 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  table:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.table.outputs.parts }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: table
        run: |
          parts=$(python3 -m tools.checks.parts matrix)
          echo "parts=$parts" >> "$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }}
    needs: table
    runs-on: ${{ vars.STARLING_RUNNER || 'ubuntu-24.04' }}
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.table.outputs.parts) }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: .github/scripts/free-disk
      # The gate's build. No test result is reused, so that a flaky test shows.
      - uses: actions/cache/restore@v5
        with:
          path: |
            ~/.cache/starling-bazel
            ~/.cache/starling-checks
          key: checks-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: checks-
      - run: .github/scripts/in-debian env STARLING_NO_REUSE=1 .ci/release "$PART"
        env:
          PART: ${{ matrix.part }}
