# ringcache. `make` lists the targets; `make check` is what CI runs. Needed: Go and make; the linters build from source.

FUZZTIME ?= 3000x
# Of one package's tests: those of whole clusters take six minutes on a quiet machine.
TIMEOUT  ?= 25m
VERSION  ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
TOOLS    := bin/tools
LINTERS  := $(TOOLS)/golangci-lint $(TOOLS)/gofumpt $(TOOLS)/foreign

.DEFAULT_GOAL := help
.PHONY: help build test race raced pointers fuzz ahead cover bench pgo microbench bench-compare check soak clients bullmq redis-tests lint fmt docs clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# One profile for both programs: what they have in common would be compiled twice otherwise.
build: ## build bin/cached and bin/cachectl
	CGO_ENABLED=0 go build -trimpath -pgo=cmd/cached/default.pgo -ldflags "-s -w -X main.version=$(VERSION)" -o bin/ ./cmd/...

# With the redis-server that replies are compared with in front, where the system's own is another version.
WITH_REDIS := PATH="$$(.ci/redis)"

test: ## run the tests
	$(WITH_REDIS) go test -timeout $(TIMEOUT) ./...

# A race detector finds nothing where there are no goroutines. So packages that start some are run whole; where only tests do, those files' tests. The
# benchmarks start processes, one at a time.
RACY     := grep -rlE --include='*.go' --exclude-dir=bin --exclude-dir=tools '^[[:space:]]*go [a-z]|[.]Go[(][^)]*' .
RACED     = $(shell $(RACY) --exclude='*_test.go' | sed 's|/[^/]*$$||' | grep -v '^./bench$$' | sort -u)
RACED_IN  = $(foreach file,$(filter %_test.go,$(shell $(RACY))),$(if $(filter $(patsubst %/,%,$(dir $(file))),$(RACED) ./bench),,$(file)))

# It checks pointers as well. Packages that make memory of their own into slices, and start no goroutines, have that checked without it, ten times as fast.
UNSAFE    = $(filter-out $(RACED),$(shell grep -rl --include='*.go' --exclude-dir=bin --exclude-dir=tools --exclude='*_test.go' 'unsafe[.]Slice' . | sed 's|/[^/]*$$||' | sort -u))

# Nodes are ten times slower under it, so tests of clusters run alone.
CLUSTERS := ./internal/clustertest

# They begin first, so that no processor is idle while the last of them runs.
LONGEST := ./server ./ring/control

# Without -pgo=off, all that cmd/cached consists of would be compiled a second time, with its profile.
RACE := CGO_ENABLED=1 go test -race -pgo=off -short -timeout $(TIMEOUT)

race: raced pointers ## run the tests under the race detector, in their short form, where there are goroutines; check pointers elsewhere

raced:
	$(RACE) $(CLUSTERS)
	$(RACE) $(LONGEST) $(filter-out $(CLUSTERS) $(LONGEST),$(RACED))
	$(RACE) $(sort $(dir $(RACED_IN))) \
		-run "^($$(sed -n 's/^func \(Test[A-Za-z0-9_]*\)(.*/\1/p' $(RACED_IN) | paste -sd '|'))$$"

pointers:
	go test -short -gcflags=-d=checkptr -timeout $(TIMEOUT) $(UNSAFE)

# Our packages are instrumented, so that inputs which reach new code of them are built upon; `go test -fuzz` would compile all libraries, and Go's
# own, anew for it. What only debuggers read takes an eighth of the compiling. What fails is under the package's testdata.
FUZZ_FLAGS := -gcflags='github.com/ringcache/ringcache/...=-dwarf=false -d=libfuzzer'
FUZZED = $(shell grep -rl --include='*_test.go' --exclude-dir=bin --exclude-dir=tools '^func Fuzz' . | sed 's|/[^/]*$$||' | sort -u)

fuzz: ## run every fuzz target for FUZZTIME: 3000x is a number of inputs, 30s a time
	@mkdir -p bin/fuzz
	@go test -c $(FUZZ_FLAGS) -o bin/fuzz/ $(FUZZED)
	@set -e; for pkg in $(FUZZED); do \
		sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p' "$$pkg"/*_test.go | while read -r name; do \
			echo "$$pkg $$name"; \
			out=$$(cd "$$pkg" && "$(CURDIR)/bin/fuzz/$${pkg##*/}.test" -test.run '^$$' -test.fuzz "^$$name$$" -test.fuzztime $(FUZZTIME) \
				-test.fuzzcachedir "$(CURDIR)/bin/fuzz/cache" 2>&1) || { echo "$$out"; exit 1; }; \
			case $$out in *"without coverage guidance"*) echo "$$out"; exit 1;; esac; \
		done; \
	done

# `go list` compiles as the tests do, and links nothing.
AHEAD := go list -export -test -deps

ahead: $(LINTERS) ## compile what lint, race and fuzz need, for CI, which does so while other tests wait
	@CGO_ENABLED=1 $(AHEAD) -race -pgo=off $(sort $(RACED) $(dir $(RACED_IN))) >/dev/null
	@$(AHEAD) $(FUZZ_FLAGS) $(FUZZED) >/dev/null

cover: ## test coverage of the whole tree by every test, and its page bin/cover.html
	@mkdir -p bin
	go test -coverpkg ./... -coverprofile bin/cover.out ./...
	go tool cover -html bin/cover.out -o bin/cover.html
	@go tool cover -func bin/cover.out | tail -1

bench: ## compare ringcache with its peers, and write docs/benchmarks/peers.md and its charts; BENCH holds further flags
	go run ./bench -report docs/benchmarks -size 32,1024,16384 -clients 50,1,1000 $(BENCH)

# Samples of lockSlow are left out. With a single one of them the compiler puts that function into Lock, which then is too large to be put into its callers.
pgo: ## measure what the compiler is to optimize for: cmd/cached/default.pgo, which go build finds
	@rm -rf bin/pgo && mkdir -p bin/pgo
	GOFLAGS=-trimpath RINGCACHE_CPU_PROFILE=$(CURDIR)/bin/pgo/%p go run ./bench -rounds 1 -memory-keys 0 -requests 3000000 \
		-subjects ringcache-1,ringcache-3-proxied,ringcache-3-aware
	GOFLAGS=-trimpath RINGCACHE_CPU_PROFILE=$(CURDIR)/bin/pgo/%p go run ./bench -rounds 1 -memory-keys 0 -requests 500000 \
		-pipeline 16 -tests multi,script,multi-apart -subjects ringcache-1,ringcache-3-proxied
	go tool pprof -proto -ignore lockSlow bin/pgo/* >cmd/cached/default.pgo

microbench: ## run the Go benchmarks
	go test -run '^$$' -bench . -benchmem ./...

# What a request goes through, a package each: parsing and replies, dispatch, lookup, links between nodes, replication.
STAGES    := server/resp server/command server/store server replication
STAGE     ?= ^Benchmark(Reader|Writer|ReplyLen|Get|Set|Mget10|Route|Lookup|SetOverwrite|DeleteInsert|Local.et|Proxied.et|Effect|Append|Receive)$$
COUNT     ?= 6
BENCHTIME ?= 50ms
COMPARE   := $(CURDIR)/bin/compare

bench-compare: $(TOOLS)/benchstat ## compare the stages of a request with those of BASE=<git revision>: COUNT rounds, interleaved
	@test -n "$(BASE)" || { echo "BASE=<git revision> is missing"; exit 2; }
	@rm -rf $(COMPARE) && mkdir -p $(COMPARE)/tree
	@git archive --format=tar "$(BASE)" | tar -x -C $(COMPARE)/tree
	@set -e; for pkg in $(STAGES); do \
		mkdir -p $(COMPARE)/base/$$pkg $(COMPARE)/now/$$pkg; \
		(cd $(COMPARE)/tree && go test -c -o $(COMPARE)/base/$$pkg.test ./$$pkg); go test -c -o $(COMPARE)/now/$$pkg.test ./$$pkg; \
	done; \
	for round in $$(seq $(COUNT)); do for pkg in $(STAGES); do for side in base now; do \
		echo "round $$round  $$pkg  $$side"; \
		(cd $$pkg && $(COMPARE)/$$side/$$pkg.test -test.run '^$$' -test.short -test.benchmem -test.benchtime $(BENCHTIME) \
			-test.bench '$(STAGE)' >>$(COMPARE)/$$side.txt); \
	done; done; done
	@$(TOOLS)/benchstat base=$(COMPARE)/base.txt now=$(COMPARE)/now.txt

check: ## all that CI runs: lint, build, test, race, fuzz; prints how long each takes
	@bash .ci/check

soak: ## run the random tests with all their repetitions, the schedules of faults, and each fuzz target for a minute: for a night
	$(WITH_REDIS) RINGCACHE_SOAK=yes RAPID_CHECKS=1000 go test -count=1 -timeout 2h ./...
	$(WITH_REDIS) RINGCACHE_SOAK=yes go test -count=1 -race -short -timeout 2h ./...
	$(MAKE) fuzz FUZZTIME=60s

clients: ## have client libraries of other languages find each key once, subscribe and cache: .ci/clients installs them under bin
	.ci/clients
	RINGCACHE_CLIENTS="$(CURDIR)/bin/clients" go test -count=1 -v -run '^(TestEachKeyOnce|TestClientLibraries|TestLibrariesSubscribe|TestLibrariesCache)$$' ./internal/clustertest

bullmq: ## run BullMQ's own tests against three nodes, or only those in FILES: .ci/bullmq installs them under bin
	.ci/bullmq $(FILES)

redis-tests: ## run Redis's own tests against one node and through one of three: .ci/redis-tests installs them under bin
	.ci/redis-tests

lint: $(LINTERS) ## formatting, linters (vet among them), whether macOS can compile it, and the types of the page
	@unformatted=$$($(TOOLS)/gofumpt -l $$(git ls-files -co --exclude-standard '*.go')); \
	if [ -n "$$unformatted" ]; then echo "not formatted (make fmt):"; echo "$$unformatted"; exit 1; fi
	$(TOOLS)/golangci-lint run ./...
	$(TOOLS)/foreign darwin
	npx --yes --package typescript@5.9.3 tsc -p server/page

fmt: $(TOOLS)/gofumpt ## format the source
	$(TOOLS)/gofumpt -w $$(git ls-files -co --exclude-standard '*.go')

docs: ## write the generated pages: docs/commands.md and docs/settings.md
	go generate ./...

clean: ## remove what was built
	rm -rf bin dist

# The tools are pinned in tools/go.mod and built from source, once.
$(TOOLS)/foreign: tools/go.mod tools/go.sum tools/foreign/main.go
	@mkdir -p $(TOOLS)
	@go build -C tools -o "$(CURDIR)/$@" ./foreign

# With the linters that are enabled only: compiling the others takes longer than running these.
$(TOOLS)/golangci-lint: tools/go.mod tools/go.sum tools/fewer/main.go .golangci.yml
	@mkdir -p $(TOOLS)
	@echo "building golangci-lint"; dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && modfile=$$(go run -C tools ./fewer ../.golangci.yml "$$dir") && \
		go build -C tools -modfile="$$modfile" -o "$(CURDIR)/$@" github.com/golangci/golangci-lint/v2/cmd/golangci-lint

$(TOOLS)/%: tools/go.mod tools/go.sum
	@mkdir -p $(TOOLS)
	@pkg=$$(sed -n 's|^\t\(.*/$*\)$$|\1|p' tools/go.mod | head -1); echo "building $$pkg"; go build -C tools -o "$(CURDIR)/$@" "$$pkg"
