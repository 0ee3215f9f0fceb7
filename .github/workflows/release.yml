# Builds a tagged commit, and uploads it to a draft release: see docs/internals/releasing.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  dist:
    uses: ./.github/workflows/make.yml
    with:
      target: dist

  publish:
    needs: dist
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
