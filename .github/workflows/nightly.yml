# The stages of `make soak`, as parallel jobs, and the deployment tests that need no Kubernetes cluster, which build a release.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    strategy:
      fail-fast: false
      matrix:
        target: [soak-tests, soak-schedules, soak-race, soak-fuzz]
    uses: ./.github/workflows/make.yml
    with:
      target: ${{ matrix.target }}
      # Some tests assert on latency, and GitHub's own runners are shared and end a job after six hours.
      runner: ${{ vars.SOAK_RUNNER || 'ubuntu-24.04' }}
      minutes: 720

  deploy:
    uses: ./.github/workflows/make.yml
    with:
      target: deploy-test
      testflags: -skip TestChartCluster
      minutes: 150
