# Tests the wheel each week with the newest torch and frameworks, because the checks pin theirs.
# This workflow has not run yet. Only actionlint has checked it.
name: Newest torch

on:
  schedule:
    - cron: "23 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  newest-torch:
    runs-on: ${{ vars.STARLING_RUNNER || 'ubuntu-24.04' }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: .github/scripts/free-disk
      - run: .github/scripts/in-debian .ci/release wheel package-with-pypi
