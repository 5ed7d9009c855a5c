# Publishes the manual on GitHub Pages, with each release or on request.
# This workflow has not run yet. Only actionlint has checked it.
name: Manual

on:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: .github/scripts/in-debian ./bazelw run //docs:site -- --out=/out/site
      - uses: actions/upload-pages-artifact@v4
        with:
          path: ${{ runner.temp }}/out/site

  deploy:
    needs: build
    runs-on: ubuntu-24.04
    concurrency: pages
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    permissions:
      id-token: write
      pages: write
    steps:
      - id: pages
        uses: actions/deploy-pages@v5
