# The stages of `make check`, as parallel jobs.
name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        target: [lint, test-unit, test-process, test-upgrade, race, checkptr]
    uses: ./.github/workflows/make.yml
    with:
      target: ${{ matrix.target }}
