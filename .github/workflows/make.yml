# Runs one make target as root on Debian 12, whose redis-server the tests compare replies with. The other workflows call it.
name: make

on:
  workflow_call:
    inputs:
      target:
        description: The target of the Makefile.
        type: string
        required: true
      testflags:
        description: Further flags of `go test`.
        type: string
        default: -count=1
      runner:
        description: The label of a Linux runner with Docker.
        type: string
        default: ubuntu-24.04
      minutes:
        description: The time limit.
        type: number
        default: 60

permissions:
  contents: read

jobs:
  make:
    name: ${{ inputs.target }}
    runs-on: ${{ inputs.runner }}
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: golang:1.27-bookworm
      options: --privileged --init # tests create network namespaces, cgroups and mounts, and leave orphans to be reaped
    env:
      # The checkout belongs to the runner's user, whom git as root does not trust.
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Modules, compiled packages, the linters' results and the programs of earlier releases. A release uses no cache.
      - if: inputs.target != 'dist'
        uses: actions/cache@v5
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/golangci-lint
            ~/.cache/ringcache
          key: ${{ inputs.target }}-${{ hashFiles('go.sum', 'tools/**/go.sum', 'internal/test/clustertest/releases_test.go') }}
          restore-keys: ${{ inputs.target }}-
      - run: make "ci-$TARGET"
        env:
          TARGET: ${{ inputs.target }}
          TESTFLAGS: ${{ inputs.testflags }}
      - if: inputs.target == 'dist'
        uses: actions/upload-artifact@v6
        with:
          name: dist
          path: dist
      - if: failure() && inputs.target == 'soak-fuzz'
        uses: actions/upload-artifact@v6
        with:
          name: fuzz-inputs
          path: "**/testdata/fuzz"
