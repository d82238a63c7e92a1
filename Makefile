# Targets are listed by `make` alone: each has its help text behind ##.
.DEFAULT_GOAL := help
.PHONY: help build oaas images dist demo recording screenshot test chaos soak e2e cluster-up cluster-down cluster-status interop check fuzz openapi bench bench-cluster bench-native generate cross clean

GO ?= go
FUZZTIME ?= 10s
SOAKTIME ?= 1h
TIME ?= 10m
# Binaries, tests and checks are compiled with the same settings, so they share the build cache.
# Filling it takes minutes for each set of settings. Only the race detector needs cgo.
export CGO_ENABLED := 0
# grpcnotrace removes gRPC's debugging pages. Their templates make the linker keep every method of
# every type, a fifth of oaas.
export GOFLAGS := $(filter-out -trimpath -tags=grpcnotrace,$(shell $(GO) env GOFLAGS)) -trimpath -tags=grpcnotrace
# The version of the binaries, and the tag of the images. oaas install uses the tag of its version.
VERSION ?= devel
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
NODES ?= 1
# The command that runs tests. The gate sets one that lists the slowest.
GOTEST ?= $(GO) test
# The number of test packages that run concurrently. Most of them wait for timers and processes, not
# for a processor.
BESIDE ?= 4
# Packages whose tests only start programs, which the race detector does not cover.
ONLY_PROGRAMS := /test/|/image|/functions|/templates|/release|/scenarios
# Packages that make test leaves without the race detector: also those whose tests spend most of
# their time in compilers, browsers and clusters. make soak has these races.
PROGRAMS := $(ONLY_PROGRAMS)|/cli$$|/console$$|/dev$$|/install$$|/runtime/builder$$
PROTOS := $(sort $(wildcard api/oprc/*.proto api/control/*.proto odgm/record/*.proto odgm/remote/message/*.proto))

help: ## this text
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: oaas ## build the binaries into bin
	$(GO) build -ldflags "-s -w" -o bin ./cmd/oaas-router ./cmd/oaas-odgm ./cmd/oaas-gateway ./cmd/oaas-pm ./cmd/oaas-crm

oaas: ## build bin/oaas alone
	$(GO) build -ldflags "-s -w -X github.com/hpcclab/oaas-go/cli.Version=$(VERSION)" -o bin/oaas ./cmd/oaas

images: ## build the servers as container images into .cache/images, without Docker (ARGS='-push HOST' pushes them too)
	$(GO) run ./image/cmd/oaas-images -version $(VERSION) $(ARGS)

dist: ## build the files of a release into dist (VERSION=v1.2.3; PLATFORMS="linux/amd64" for some; KEY=FILE signs them)
	rm -rf dist
	$(GO) run ./release -version $(VERSION) $(if $(KEY),-key $(KEY)) $(PLATFORMS)

demo: oaas ## build oaas, and run the README's example with it
	$(GO) run ./test/demo -oaas bin/oaas

recording: oaas ## record the terminal session that the README shows (Linux)
	$(GO) run ./test/recording -oaas bin/oaas

screenshot: ## take the picture of the console that the README shows (Chromium)
	$(GO) run ./test/screenshot

test: ## run every test that needs no root, each once (RACE=1: with the race detector where it covers the code)
	$(if $(RACE),CGO_ENABLED=1) $(GOTEST) $(if $(RACE),-race) -p $(BESIDE) -timeout 20m $(if $(RACE),$$($(GO) list ./... | grep -vE '$(PROGRAMS)'),./...)
	$(if $(RACE),$(GOTEST) -p $(BESIDE) -timeout 20m $$($(GO) list ./... | grep -E '$(PROGRAMS)'))
	cd test/helm && $(GOTEST) -mod=mod ./...

chaos: ## run clients of replicated grids under random faults for TIME (10m), in one process and in several, and let the power fail at each write
	$(GO) test -count=1 -v -run 'TestHistories|TestPowerFails' -timeout 0 ./odgm/engine/replica -chaos $(TIME)
	$(GO) test -count=1 -v -run 'TestChaos$$' -timeout 0 ./test/processes -chaos $(TIME)

soak: oaas ## run oaas dev under load for SOAKTIME (1h), the tests ten times on a busy machine, each fuzz test for a minute, and all cluster tests (hours)
	$(GO) run ./test/soak -oaas bin/oaas -time $(SOAKTIME)
	for _ in 1 2 3 4 5 6 7 8 9 10; do ./test/busy.sh $(MAKE) test GOTEST='$(GOTEST) -count=1' || exit 1; done
	$(MAKE) test RACE=1 PROGRAMS='$(ONLY_PROGRAMS)'
	$(MAKE) fuzz FUZZTIME=1m
	$(MAKE) e2e

e2e: ## run the tests on local Kubernetes clusters (Linux and root; builds Kubernetes and Knative once; PARTS=PATTERN for some)
	OAAS_E2E=1 $(GOTEST) -count=1 -v -p 1 -timeout 60m ./test/cluster/... $(if $(PARTS),-run '$(PARTS)')

cluster-up: ## start a local Kubernetes with Knative and NODES (1) nodes (Linux and root; see docs/cluster.md)
	$(GO) run ./test/cluster/cmd/oaas-cluster up --nodes $(NODES)

cluster-down: ## stop the local Kubernetes
	$(GO) run ./test/cluster/cmd/oaas-cluster down

cluster-status: ## show the addresses and problems of the local Kubernetes
	$(GO) run ./test/cluster/cmd/oaas-cluster status

interop: ## run the tests with the native Zenoh and the Python SDK (installed once below ~/.cache/oaas)
	GO=$(GO) ./test/interop.sh

check: ## formatting, vet, staticcheck, tidy go.mod, current generated code, other platforms, licences, known vulnerabilities
	@test -z "$$(gofmt -l .)" || { echo "not formatted:"; gofmt -l .; exit 1; }
	$(GO) vet ./...
	$(GO) tool staticcheck ./...
	$(GO) mod tidy -diff
	$(MAKE) --no-print-directory generate
	@git diff --exit-code -- '*.pb.go' '*/zz_generated.*' manifests/crds manifests/rendered manifests/helm/oaas docs/settings.md || { echo "generated code is not current: run make generate and commit"; exit 1; }
	$(MAKE) --no-print-directory cross
	$(GO) test ./release -run TestLicences
	GO=$(GO) ./test/vulnerabilities.sh

cross: ## check that oaas compiles for the other platforms
	$(GO) run ./test/platforms ./cmd/oaas darwin/arm64 windows/amd64

fuzz: ## run each fuzz test for FUZZTIME (10s)
	./test/fuzz.sh $(FUZZTIME)

openapi: ## run schemathesis against oaas dev and its OpenAPI document (needs Python 3 and PyPI)
	OAAS_SCHEMATHESIS=1 $(GO) test -count=1 -v ./test/openapi

bench: build ## measure the platform and its alternatives, and print the tables of docs/performance.md
	$(GO) run ./test/bench -oaas bin/oaas

bench-cluster: ## measure the platform on a local Kubernetes beside a plain Knative Service (Linux and root)
	OAAS_E2E=1 $(GO) test -run '^$$' -bench . -benchtime 1x -timeout 60m ./test/cluster/platform

bench-native: ## build the native Zenoh that bench compares with, into .cache/native (needs Cargo)
	./test/bench/native.sh

generate: ## update the generated code and docs/settings.md
	$(GO) run ./internal/protogen $(PROTOS)
	$(GO) tool controller-gen object crd:allowDangerousTypes=true 'paths={./api/classruntime,./api/bridge}' output:crd:dir=manifests/crds
	$(GO) run ./manifests/observe/gen
	$(GO) run ./manifests/gen
	$(GO) run ./manifests/helm/gen
	$(MAKE) --no-print-directory build
	awk '1; /make generate/ {exit}' docs/settings.md > bin/settings.md
	for p in "oaas dev" oaas-gateway oaas-odgm "oaas-odgm tls-proxy" oaas-pm oaas-crm oaas-router; do bin/$$p --settings >> bin/settings.md || exit; done
	mv bin/settings.md docs/settings.md

clean: ## remove what was built
	rm -rf bin dist
