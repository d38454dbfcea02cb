.DEFAULT_GOAL := help
.PHONY: help flags quickstart cluster build check test lint e2e conformance race cover ci fresh soak fuzz faults steps lives chats agents traces llama frameworks frameworks-js frameworks-python bench bench-compare bench-peers bench-steps bench-python bench-chats bench-archive bench-search prerelease release notices

# All targets and .ci/run have the same flags, so each uses what the others have compiled. The first two are those of a release:
# with -trimpath, all clones share Go's cache, and nomsgpack leaves out a large codec of Gin. `make lint` runs go vet.
export GOFLAGS := $(shell go env GOFLAGS) -trimpath -tags=nomsgpack -vet=off
# The compiler spends much of its time collecting garbage.
COMPILE_FASTER = GOGC=400

help:
	@awk -F ':.*## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  %-19s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)

flags: # for .ci/run
	@echo "$$GOFLAGS"

##@ Run runlog

quickstart: ## start three nodes, stream a recorded run, kill the leader, and check every byte
	$(COMPILE_FASTER) go run ./cmd/runlog quickstart

cluster: build ## three nodes on this machine, until Ctrl-C
	bin/runlog dev

build: ## build bin/runlog
	$(COMPILE_FASTER) go build -o bin/runlog ./cmd/runlog

##@ Check a change

check: ## linters and tests for what has changed (BASE=main)
	@scripts/check.sh $(BASE)

test: ## the first tier: the quick tests (PACKAGES=./fsm)
	$(COMPILE_FASTER) go test $(or $(PACKAGES),./...)

lint: ## all formatters, linters and type checkers (CHECKS="vet js")
	.ci/lint $(CHECKS)

e2e: ## the second tier: long tests, real processes, faults, earlier versions, published clients (PARTS="go mutations conformance python")
	./scripts/e2e.sh $(PARTS)

conformance: ## test runlog with published clients, suites and agents (needs Node and micromamba)
	./test/run

race: ## the Go tests of the first two tiers with the race detector (PACKAGES=./raftlog)
	./scripts/e2e.sh race

cover: ## test coverage by package. In fsm and gateway, the tests of all their packages count
	go test -cover $$(go list ./... | grep -Ev '/(fsm|gateway)(/|$$)') -run .
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
		RUNLOG_BREADTH=narrow go test -tags e2e,nomsgpack -timeout 30m -coverpkg ./fsm/...,./gateway/... ./fsm/... ./gateway/... -args -test.gocoverdir="$$dir" && go tool covdata percent -i "$$dir"

ci: ## the checks for each commit (STEPS=all for those of main)
	bash .ci/run $(STEPS)

##@ Search for rare bugs

fresh: ## the property tests, the simulation and the random programs with fresh seeds (FOR=1h ONLY=./fsm OFFSET=17)
	@scripts/fresh.sh $(if $(OFFSET),--offset $(OFFSET),--for $(or $(FOR),1h)) $(ONLY)

soak: build ## the third tier: the Go tests of both tiers with fresh seeds and long loads (PACKAGES=./proptest/...)
	RUNLOG_BINARY=$(CURDIR)/bin/runlog RAPID_CHECKS=2000 go test -tags e2e,soak,nomsgpack -count 1 -p 1 -timeout 0 $(or $(PACKAGES),./...)

fuzz: ## fuzz each decoder for half a minute
	./scripts/fuzz.sh 30s

faults: ## cause faults in real nodes while clients use them, and make an operator's mistakes (FOR=5m SEED=0 STATE=2000)
	go test -tags e2e,soak,nomsgpack ./test/mistakes -count 1 -timeout 0 -parallel 4
	go test -tags e2e,soak,nomsgpack ./test/faults -count 1 -v -timeout 0 -faults.state $(or $(STATE),2000) -faults.for $(or $(FOR),5m) -faults.seed $(or $(SEED),0)

steps: ## test the rules of steps with all pairs of languages and more random programs (SEEDS=300)
	STEPS_PAIRS=all STEPS_WAITS=all STEPS_SEEDS=$(or $(SEEDS),300) ./test/run steps

lives: ## play random lives of a chat in the app of the guide, with SQLite and Postgres (LIVES=300 FIRST=1)
	test/install apps
	LIVES=$(or $(LIVES),300) FIRST=$(or $(FIRST),1) node --experimental-vm-modules test/apps/life.test.js

chats: ## play random chats with and without summaries (CHATS=5 FIRST=1)
	test/install models
	CHATS=$(or $(CHATS),5) FIRST=$(or $(FIRST),1) node test/models/summaries.test.js

##@ Test with other people's programs

agents: ## kill the hosts of Claude Code, Codex, Gemini CLI, opencode and Qwen Code in each situation (AGENTS="claude codex")
	AGENTS="$(AGENTS)" ./test/host/agents/run long

traces: ## test the traces of runs with the receiver of the OpenTelemetry Collector and with its SDKs (needs Node, and uv or python3)
	./test/traces/run

llama: ## test the durable fetch and the histories with the real llama-server (needs Node and micromamba)
	./test/models/llama/run

frameworks: frameworks-js frameworks-python ## test the adapters with the newest releases of their frameworks

frameworks-js: ## only those in JavaScript (SUITES="js models")
	test/unlocked $(SUITES)

frameworks-python: ## only those in Python
	python/check unlocked
	python/frameworks

##@ Measure

bench: ## run the Go benchmarks ten times, for benchstat
	go test -tags e2e,soak,nomsgpack -run '^$$' -bench . -count 10 ./...

bench-compare: ## compare the Go benchmarks of two commits (BASE=main NEW=HEAD BENCH=. PKG=./event)
	./scripts/bench-compare.sh -b '$(or $(BENCH),.)' -p '$(PKG)' $(or $(BASE),main) $(or $(NEW),HEAD)

bench-peers: ## compare chats, appends and reads with NATS JetStream and etcd, and rewrite the tables in docs (ROUNDS=3 LONG=10m)
	cd bench/peers && go run . -most -rounds $(or $(ROUNDS),3) -long $(or $(LONG),0) -write ../../docs/reference/performance.md

bench-steps: ## compare steps with Restate and DBOS, rewrite the table in docs, and run bench-python (ROUNDS=3)
	bench/steps/run --rounds $(or $(ROUNDS),3) --write $(CURDIR)/docs/reference/performance.md
	$(MAKE) bench-python

bench-python: ## compare Python hosts with DBOS and LangGraph's checkpointer, and rewrite the table in docs (ROUNDS=3)
	bench/steps/python --rounds $(or $(ROUNDS),3) --write $(CURDIR)/docs/reference/performance.md

bench-chats: ## compare turns of young and old chats for each adapter, and rewrite the table in docs
	bench/steps/long-chats --write $(CURDIR)/docs/reference/performance.md

bench-archive: build ## compare appends without and with the archive (FOR=10m for each)
	bin/runlog bench archive --single --for $(or $(FOR),10m)

bench-search: build ## measure searches in recorded runs (RECORDED=runs.ndjson RUNS=20000 DATA=dir ARCHIVED=1)
	bin/runlog bench search $(RECORDED) --runs $(or $(RUNS),20000) $(if $(DATA),--data $(DATA)) $(if $(ARCHIVED),--archived)

##@ Release

prerelease: ## .ci/run all, mutations, races in all packages, and the checks of the release, deployments and benchmarks (STEPS=mutations)
	.ci/prerelease $(STEPS)

release: ## binaries, packages and checksums for a release, in dist (VERSION=v1.2.0 PLATFORM=linux/amd64)
	cd packaging && go run ./release -version "$(VERSION)" -platform "$(PLATFORM)"

notices: ## write the licences of all libraries to NOTICES.txt
	cd packaging && go run ./release -notices >../NOTICES.new && mv ../NOTICES.new ../NOTICES.txt
