# Publishes the manylinux wheel, the sdist and the manual of a tag (docs/build_and_ci.md).
# This workflow has not run yet. Only actionlint has checked it.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tag:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: python3 tools/wheel/check_tag.py "$GITHUB_REF_NAME"
        env:
          PYTHONPATH: third_party/conda

  checks:
    needs: tag
    uses: ./.github/workflows/checks.yml

  wheel:
    needs: tag
    runs-on: ${{ vars.STARLING_RUNNER || 'ubuntu-24.04' }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: .github/scripts/free-disk
      - run: .github/scripts/in-debian .ci/release base-wheel
        env:
          STARLING_RELEASE_FOLDER: /out
          STARLING_REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: ${{ runner.temp }}/out/cache/dist
          if-no-files-found: error

  # The index trusts only this job, which runs no code of the repository.
  publish:
    needs: [checks, wheel]
    runs-on: ubuntu-24.04
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1

  manual:
    needs: publish
    uses: ./.github/workflows/manual.yml
    permissions:
      contents: read
      id-token: write
      pages: write
