.DEFAULT_GOAL := help
.PHONY: help build quickstart flags check test e2e soak fresh race fuzz faults bench bench-compare bench-peers bench-steps bench-python bench-archive bench-search lint cover cluster conformance steps lives chats traces llama agents frameworks frameworks-js frameworks-python prerelease release notices ci

# The README's two commands have the same flags, so the second one uses all that the first one has compiled. With an empty
# cache, they spend most of their time in the compiler. So they leave out Gin's MessagePack codec, which runlog does not use,
# and the data for debuggers. They also leave out inlining, except in the libraries in which a node spends its time.
INLINED = std $(patsubst %,github.com/%/...,dgraph-io gin-gonic hashicorp klauspost tidwall)
# A test of this package counts allocations that inlining removes.
INLINED += github.com/runlog/runlog/gateway/internal/names
QUICK = -tags=nomsgpack '-gcflags=all=-dwarf=false -l' $(INLINED:%=-gcflags=%=-dwarf=false)
# The compiler is faster if it collects garbage only when it must.
TOOLS = -toolexec 'env GOGC=off GOMEMLIMIT=1GiB'
# On two cores, a third process uses the time in which another one waits.
TOOLS += $(if $(filter 2,$(shell getconf _NPROCESSORS_ONLN)),-p 3)

help: ## list the targets
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 19

build: ## build bin/runlog
	go build -tags nomsgpack -o bin/runlog ./cmd/runlog

quickstart: ## start three nodes, stream a recorded run, kill the leader, and check every byte
	go run $(QUICK) $(TOOLS) ./cmd/runlog quickstart

flags: # for .ci/run
	@echo "$(QUICK)"

check: ## linters and tests for what has changed (BASE=main)
	@scripts/check.sh $(BASE)

test: ## the first tier: the quick tests
	GOGC=400 go test $(QUICK) $(TOOLS) -vet=off ./...

e2e: ## the second tier: long tests, real processes, faults, earlier versions, published clients (PARTS="go mutations conformance python")
	./scripts/e2e.sh $(PARTS)

soak: build ## the third tier: the Go tests of both tiers with fresh seeds and long loads (PACKAGES=./proptest/...)
	RUNLOG_BINARY=$(CURDIR)/bin/runlog RAPID_CHECKS=2000 go test -tags e2e,soak -count 1 -p 1 -timeout 0 $(or $(PACKAGES),./...)

fresh: ## the property tests, the simulation and the random programs with fresh seeds (FOR=1h ONLY=./fsm OFFSET=17)
	@scripts/fresh.sh $(if $(OFFSET),--offset $(OFFSET),--for $(or $(FOR),1h)) $(ONLY)

race: ## run the Go tests of the first two tiers under the race detector
	./scripts/race.sh -tags e2e -timeout 0 ./...

fuzz: ## fuzz each decoder for half a minute
	./scripts/fuzz.sh 30s

faults: ## cause faults in real nodes while clients use them, and make an operator's mistakes (FOR=5m SEED=0 STATE=2000)
	go test -tags e2e,soak ./internal/test/mistakes -count 1 -timeout 0 -parallel 4
	go test -tags e2e,soak ./internal/test/faults -count 1 -v -timeout 0 -faults.state $(or $(STATE),2000) -faults.for $(or $(FOR),5m) -faults.seed $(or $(SEED),0)

bench: ## run the Go benchmarks ten times, for benchstat
	go test -tags soak -run '^$$' -bench . -count 10 ./...

bench-compare: ## compare the Go benchmarks of two commits (BASE=main NEW=HEAD BENCH=. PKG=./event)
	./scripts/bench-compare.sh -b '$(or $(BENCH),.)' -p '$(PKG)' $(or $(BASE),main) $(or $(NEW),HEAD)

bench-peers: ## compare chats, appends and reads with NATS JetStream and etcd, and rewrite the tables in docs (ROUNDS=3 LONG=10m)
	cd bench/peers && go run . -most -rounds $(or $(ROUNDS),3) -long $(or $(LONG),0) -write ../../docs/reference/performance.md

bench-steps: ## compare steps with Restate and DBOS, rewrite the table in docs, and run bench-python (ROUNDS=3)
	bench/steps/run --rounds $(or $(ROUNDS),3) --write $(CURDIR)/docs/reference/performance.md
	$(MAKE) bench-python

bench-python: ## compare Python hosts with DBOS and LangGraph's checkpointer, and rewrite the table in docs (ROUNDS=3)
	bench/steps/python --rounds $(or $(ROUNDS),3) --write $(CURDIR)/docs/reference/performance.md

bench-archive: build ## compare appends without and with the archive (FOR=10m for each)
	bin/runlog bench archive --single --for $(or $(FOR),10m)

bench-search: build ## measure searches in recorded runs (RECORDED=runs.ndjson RUNS=20000 DATA=dir ARCHIVED=1)
	bin/runlog bench search $(RECORDED) --runs $(or $(RUNS),20000) $(if $(DATA),--data $(DATA)) $(if $(ARCHIVED),--archived)

lint: ## vet, staticcheck, gofmt, Prettier
	go vet -tags e2e,soak ./...
	conformance/go-chat/run --lint
	go tool staticcheck -tags e2e,soak ./...
	@test -z "$$(gofmt -l .)" || { gofmt -l .; exit 1; }
	scripts/prettier.sh --check

cover: ## test coverage by package. In fsm and gateway, the tests of all their packages count
	go test -tags check -cover $$(go list ./... | grep -Ev '/(fsm|gateway)(/|$$)')
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
		go test -tags check -coverpkg ./fsm/...,./gateway/... ./fsm/... ./gateway/... -args -test.gocoverdir="$$dir" && go tool covdata percent -i "$$dir"

cluster: ## three nodes on this machine, until Ctrl-C
	go run $(QUICK) $(TOOLS) ./cmd/runlog dev

conformance: ## test runlog with published clients, suites and agents (needs Node and micromamba)
	./conformance/run

steps: ## test the rules of steps with all pairs of languages and more random programs (SEEDS=300)
	STEPS_PAIRS=all STEPS_WAITS=all STEPS_SEEDS=$(or $(SEEDS),300) ./conformance/run steps

lives: ## play random lives of a chat in the app of the guide, with SQLite and Postgres (LIVES=300 FIRST=1)
	conformance/install apps
	PATH="$$(scripts/node22.sh):$$PATH" LIVES=$(or $(LIVES),300) FIRST=$(or $(FIRST),1) node --experimental-vm-modules conformance/apps/life.test.js

chats: ## play random chats with and without summaries (CHATS=5 FIRST=1)
	conformance/install models
	PATH="$$(scripts/node22.sh):$$PATH" CHATS=$(or $(CHATS),5) FIRST=$(or $(FIRST),1) node conformance/models/summaries.test.js

traces: ## test the traces of runs with the receiver of the OpenTelemetry Collector and with its SDKs (needs Node, and uv or python3)
	./conformance/traces/run

llama: ## test the durable fetch and the histories with the real llama-server (needs Node and micromamba)
	./conformance/models/llama/run

agents: ## kill the hosts of Claude Code, Codex, Gemini CLI, opencode and Qwen Code in each situation (AGENTS="claude codex")
	AGENTS="$(AGENTS)" ./conformance/host/agents/run long

frameworks: frameworks-js frameworks-python ## test the adapters with the newest releases of their frameworks

frameworks-js: ## only those in JavaScript (SUITES="js models")
	conformance/unlocked $(SUITES)

frameworks-python: ## only those in Python
	python/check unlocked
	python/frameworks

prerelease: ## what CI leaves out: mutations, all races, and the checks of the release, deployments and benchmarks (STEPS=mutations)
	.ci/prerelease $(STEPS)

release: ## binaries, packages and checksums for a release, in dist (VERSION=v1.2.0 PLATFORM=linux/amd64)
	cd packaging && go run ./release -version "$(VERSION)" -platform "$(PLATFORM)"

notices: ## write the licences of all libraries to NOTICES.txt
	cd packaging && go run ./release -notices >../NOTICES.new && mv ../NOTICES.new ../NOTICES.txt

ci: ## all checks for the main branch
	bash .ci/run
