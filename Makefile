# ringcache. `make` lists the targets; `make check` is what CI runs. Needed: Go and make; the linters build from source.

# If set, VERSION replaces the version in internal/version.
VERSION  ?=
TOOLS    := bin/tools
LINTERS  := $(TOOLS)/golangci-lint $(TOOLS)/gofumpt $(TOOLS)/foreign $(TOOLS)/actionlint

.DEFAULT_GOAL := help
.PHONY: help run build dist publish test test-unit test-clusters test-process test-upgrade race checkptr fuzz cover check \
	soak soak-tests soak-schedules soak-race soak-fuzz deploy-test clients bench pgo microbench bench-compare lint fmt docs clean

# Each stage uses all cores, and clusters fail over when they are starved.
.NOTPARALLEL:

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z%-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# This build shares the build cache with the tests. It omits profile-guided optimization, which takes twice as long.
run: ## build quickly, and run a cluster of three nodes until Ctrl-C; ARGS holds flags of `cached local`
	@echo "Building bin/cached and bin/cachectl. The first build takes a minute or two."
	@go build -ldflags "-s -w" -o bin/ ./cmd/...
	@exec bin/cached local $(ARGS)

# One profile for both programs: what they have in common would be compiled twice otherwise.
build: ## build bin/cached and bin/cachectl as for a release
	CGO_ENABLED=0 go build -trimpath -pgo=cmd/cached/default.pgo -ldflags "-s -w -X main.version=$(VERSION)" -o bin/ ./cmd/...

# Everything in a release has the version in internal/version. A snapshot of GoReleaser needs no git tag. It empties dist,
# so the chart and the notices wait in bin for their checksums.
RELEASE = $(shell sed -n 's/^const Number = "\(.*\)"/\1/p' internal/version/version.go)
CHART   = bin/ringcache-$(RELEASE).tgz

# One build runs at a time, so that the second program finds the packages that it shares with the first.
dist: ## build a whole release into dist; needs GoReleaser, Helm and Syft
	helm package --version $(RELEASE) --app-version $(RELEASE) --destination bin deploy/helm/ringcache
	PACKAGE_VERSION=$(RELEASE) goreleaser release --snapshot --clean --parallelism 1 --timeout 2h
	cp $(CHART) bin/THIRD_PARTY_NOTICES dist/

publish: ## upload dist to a draft release on GitHub; needs gh, and the version's tag on this commit
	@git tag --points-at HEAD | grep -qxF v$(RELEASE) || { echo "this commit lacks the tag v$(RELEASE)"; exit 2; }
	cd dist && sha256sum --check --quiet checksums.txt
	cd dist && gh release create v$(RELEASE) --draft --verify-tag --title $(RELEASE) --notes 'See CHANGELOG.md.' \
		checksums.txt $$(awk '{ print $$2 }' checksums.txt)

# These targets compile alike, so they share the build cache, also between clones. They need no C compiler, no profile
# and no debug information; vet is one of the linters. The Redis client libraries, which only tests use, are large, and
# compile much faster without optimization. The compiler saves a quarter of its time by collecting garbage only at 1 GiB.
TESTS := test test-unit test-clusters test-process test-upgrade race fuzz cover
SOAKS := soak-tests soak-schedules soak-race soak-fuzz
QUICK := run $(TESTS) checkptr lint $(SOAKS) deploy-test
$(QUICK): export CGO_ENABLED := 0
$(QUICK): export GOFLAGS += -trimpath -vet=off -pgo=off -gcflags=all=-dwarf=false
$(filter-out deploy-test,$(QUICK)): export GOFLAGS += '-toolexec=env GOGC=off GOMEMLIMIT=1GiB'
$(TESTS) lint: export GOFLAGS += '-gcflags=github.com/redis/...=-dwarf=false -N -l'

# Tests save a sixth of their CPU time by collecting garbage less often. Nodes that are processes keep the default.
$(TESTS) checkptr: export GOGC := 400

# Runs `go test` once for each list of arguments after a `--`, and prints one report.
REPORT := go run ./internal/test/testenv/report

# Further flags of `go test`, such as -count=1; and the time after which `make test` warns.
TESTFLAGS ?=
BUDGET    ?= 6m

# $(call having,REGEXP,FILES) lists the packages in which a file that is named like FILES matches REGEXP.
having = $(sort $(patsubst %/,./%,$(dir $(shell grep -rlE '$(1)' --include='$(2)' --exclude-dir=testdata \
	bench client cmd internal replication ring server))))

# The tests of real processes, and those that run whole nodes in one process.
PROCESSES := ./internal/test/clustertest
SCENARIOS  = $(call having,internal/(nodetest|boottest)",*_test.go)

# The runs of `go test`. The longest packages start first, and four run at a time, because tests of clusters often wait.
# Real processes run after the others, which would starve their nodes.
TESTED     = $(SCENARIOS) ./server/internal/command ./ring/control/internal/controller ./ring/control $(call having,^package,*_test.go)
IN_PROCESS = -timeout 20m -p 4 $(filter-out $(PROCESSES),$(TESTED))
VIRTUAL    = -p 4 -tags front_portable -run '^TestVirtual' $(call having,^func TestVirtual,*_test.go)
CLUSTERS   = -timeout 40m $(PROCESSES)

test: ## run the quick tests, which every change must pass
	@$(REPORT) -budget $(BUDGET) -- $(TESTFLAGS) $(IN_PROCESS)

# VIRTUAL and CLUSTERS need further builds of the server, so `make test` leaves them out.
test-unit test-clusters test-process test-upgrade: export RINGCACHE_TEST_TIER ?= check

# The tests of the README start the cluster of `make run` themselves, so this only shows that the target builds.
test-unit: ## run the tests of `make check` that need no cluster of real processes
	@$(REPORT) -- $(TESTFLAGS) $(IN_PROCESS) -- $(TESTFLAGS) $(VIRTUAL)
	@$(MAKE) --no-print-directory run ARGS=--help >/dev/null

test-clusters: ## run the tests of real processes; test-process and test-upgrade divide them between two machines
	@$(REPORT) -- $(TESTFLAGS) $(CLUSTERS)

test-process:
	@$(REPORT) -- $(TESTFLAGS) -skip Upgrade $(CLUSTERS)

test-upgrade:
	@$(REPORT) -- $(TESTFLAGS) -run Upgrade $(CLUSTERS)

# CLUSTERS is left out, because its nodes are other processes, whose statements are not counted.
cover: export RINGCACHE_TEST_TIER ?= check
cover: ## statement coverage by the tests of `make check`, and its page bin/cover.html
	@mkdir -p bin
	@$(REPORT) -- -coverpkg ./... -coverprofile bin/cover.out $(IN_PROCESS) -- -coverpkg ./... -coverprofile bin/virtual.out $(VIRTUAL)
	@grep -v -e '^mode:' -e poll_portable.go bin/virtual.out >>bin/cover.out
	@go tool cover -html bin/cover.out -o bin/cover.html
	@go tool cover -func bin/cover.out | tail -1

# The race detector runs the scenarios, and the product's packages whose code or tests start goroutines. Most tests of
# the SEQUENTIAL ones compute on one goroutine, so only those named TestConcurrent... run.
SEQUENTIAL := ./internal/config ./replication ./server/resp ./server/internal/command \
	./server/internal/scripting/engine ./server/internal/storage/store
CONCURRENT  = $(SCENARIOS) $(call having,^[[:space:]]*go |\.Go\b,*.go)
RACED       = $(filter-out $(SEQUENTIAL) ./bench% ./internal/test/%,$(CONCURRENT))

# Clusters of real processes run alone: under the race detector one takes two cores, and a starved one keeps failing over.
RACED_CLUSTERS := FaultSchedule|ReplyOrder|RebalanceUnderLoad|MessagesOverTLS|UsersAreClusterWide

race: export RINGCACHE_TEST_TIER ?= check
race: ## run the concurrent tests under the race detector, which needs a C compiler
	@CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(REPORT) -- $(TESTFLAGS) -race -timeout 20m -p 3 $(RACED) \
		-- $(TESTFLAGS) -race -run '^TestConcurrent' $(SEQUENTIAL) \
		-- $(TESTFLAGS) -race -run '^Test($(RACED_CLUSTERS))$$' $(CLUSTERS)

checkptr: ## run the tests of the store, which manages its own memory, with the compiler's pointer checks
	@$(REPORT) -- $(TESTFLAGS) -timeout 1h -gcflags=-d=checkptr ./server/internal/storage/store

FUZZTIME ?= 500x

fuzz: ## run every fuzz target for FUZZTIME: 500x is a number of inputs, 30s a time
	@.ci/fuzz $(FUZZTIME)

bench: ## compare ringcache with its peers, and generate docs/benchmarks.md; BENCH holds flags
	go run ./bench report $(BENCH)

# Samples of lockSlow are left out. With a single one of them the compiler puts that function into Lock, which then is too large to be put into its callers.
pgo: ## measure what the compiler is to optimize for: cmd/cached/default.pgo, which go build finds
	@rm -rf bin/pgo && mkdir -p bin/pgo
	GOFLAGS=-trimpath RINGCACHE_CPU_PROFILE=$(CURDIR)/bin/pgo/%p go run ./bench -rounds 1 -memory-keys 0 -requests 3000000 \
		-subjects ringcache-1,ringcache-1@acl,ringcache-3-proxied,ringcache-3-aware
	GOFLAGS=-trimpath RINGCACHE_CPU_PROFILE=$(CURDIR)/bin/pgo/%p go run ./bench -rounds 1 -memory-keys 0 -requests 500000 \
		-pipeline 16 -tests multi,script,multi-apart -subjects ringcache-1,ringcache-3-proxied
	GOFLAGS=-trimpath RINGCACHE_CPU_PROFILE=$(CURDIR)/bin/pgo/%p RINGCACHE_MAXMEMORY=32mb RINGCACHE_MAXMEMORY_POLICY=allkeys-density \
		go run ./bench -rounds 1 -memory-keys 0 -requests 2000000 -pipeline 16 -keys 1000000 -subjects ringcache-1,ringcache-3-proxied
	go tool pprof -proto -ignore lockSlow bin/pgo/* >cmd/cached/default.pgo

microbench: ## run the Go benchmarks
	go test -run '^$$' -bench . -benchmem ./...

# The stages of a request: parsing and replies, dispatch, lookup, forwarding, replication.
STAGE     ?= Reader|Writer|ReplyLen|Get|Set|Mget10|Route|Lookup|SetOverwrite|DeleteInsert|Local.et|Proxied.et|Effect|Append|Receive
COUNT     ?= 6
BENCHTIME ?= 50ms

bench-compare: $(TOOLS)/benchstat ## compare the stages of a request with those of BASE=<git revision>: COUNT rounds, interleaved
	@test -n "$(BASE)" || { echo "BASE=<git revision> is missing"; exit 2; }
	@.ci/compare "$(BASE)" '$(STAGE)' $(COUNT) $(BENCHTIME)
	@$(TOOLS)/benchstat base=bin/compare/base.txt now=bin/compare/now.txt

check: ## run all that a pull request must pass: lint, test-unit, test-clusters, race and checkptr
	@.ci/check

ci-%: ## install what the target % needs on Debian, and run it; the workflows call these
	@.ci/run $*

soak: build $(SOAKS) ## run the long, random and timed tests: for a night on a quiet machine

$(SOAKS): export RINGCACHE_TEST_TIER := soak

soak-tests:
	$(REPORT) -- -count=1 -timeout 6h -p 1 ./... -- -count=1 -timeout 1h $(VIRTUAL) -- -count=1 -tags front_portable ./server/internal/netloop

soak-schedules:
	$(REPORT) -- -count=1 -timeout 3h -tags few_slots -run TestManySchedules ./ring/control/internal/controller

soak-race:
	CGO_ENABLED=1 $(REPORT) -- -count=1 -timeout 3h -p 1 -race ./... -- -count=1 -timeout 3h -race $(VIRTUAL)

soak-fuzz:
	.ci/fuzz 60s

# The chart's scenarios mostly wait, so three run at once. More cause false failovers on two cores.
deploy-test: ## test the image, packages, Compose file, unit and chart; needs root, tools and a cluster: see docs/internals/testing.md
	go build -o bin/deploytest/ ./cmd/cachectl
	PATH="$(CURDIR)/bin/deploytest:$$PATH" go test -tags deploy -count=1 -timeout 2h -parallel 3 $(TESTFLAGS) ./internal/test/deploytest

clients: ## install client libraries of other languages under bin, for `make check`
	.ci/clients

lint: $(LINTERS) ## formatting, linters (vet among them), whether macOS can compile it, the compiler's profile, the workflows and the dashboard's types
	@unformatted=$$($(TOOLS)/gofumpt -l $$(git ls-files -co --exclude-standard '*.go')); \
	if [ -n "$$unformatted" ]; then echo "not formatted (make fmt):"; echo "$$unformatted"; exit 1; fi
	GOGC=200 $(TOOLS)/golangci-lint run ./...
	GOGC=200 $(TOOLS)/foreign darwin
	go tool preprofile -i cmd/cached/default.pgo >/dev/null
	$(TOOLS)/actionlint -shellcheck= -pyflakes=
	npx --yes --package typescript@7.1.2 tsc -p server/internal/observe/dashboard

fmt: $(TOOLS)/gofumpt ## format the source
	$(TOOLS)/gofumpt -w $$(git ls-files -co --exclude-standard '*.go')

docs: ## write the generated pages in docs/reference
	go generate ./...

clean: ## remove what was built
	rm -rf bin dist

# The tools are pinned in the modules under tools, and built from source, once.
$(TOOLS)/foreign: tools/go.mod tools/go.sum tools/foreign/main.go
	@mkdir -p $(TOOLS)
	@go build -C tools -o "$(CURDIR)/$@" ./foreign

$(TOOLS)/actionlint: tools/actionlint/go.mod tools/actionlint/go.sum
	@go build -C tools/actionlint -o "$(CURDIR)/$@" github.com/rhysd/actionlint/cmd/actionlint

$(TOOLS)/%: tools/go.mod tools/go.sum
	@mkdir -p $(TOOLS)
	@pkg=$$(sed -n 's|^\t\(.*/$*\)$$|\1|p' tools/go.mod | head -1); echo "building $$pkg"; go build -C tools -o "$(CURDIR)/$@" "$$pkg"
