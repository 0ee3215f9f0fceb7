#!/bin/sh
# Writes cachectl's completion scripts to bin/completions, under the names that the shells look for.
set -e

mkdir -p bin/completions
CGO_ENABLED=0 go build -trimpath -pgo=cmd/cached/default.pgo -ldflags "-s -w" -o bin/ ./cmd/cachectl
bin/cachectl completion bash >bin/completions/cachectl
bin/cachectl completion zsh >bin/completions/_cachectl
bin/cachectl completion fish >bin/completions/cachectl.fish
