# Commands for trying, testing and building garage-holdfast. `make help` lists them.
SHELL := /bin/bash
.DEFAULT_GOAL := help
# A user's PATH often lacks the directories that hold `ip`.
export PATH := $(PATH):/usr/sbin:/sbin
TARGET := $(abspath $(or $(CARGO_TARGET_DIR),target))

.PHONY: help
help: ## Show this list
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:[^#]*## /\t/' | expand -t 10

.PHONY: try
try: ## Repair lost blocks and replace a node, on three local Garage processes, without Kubernetes
	@tests/needs.sh try
	@tests/programs.sh try "$(TARGET)/programs/try" $(GARAGE)
	@cargo build --locked --workspace --features holdfast-alone/try --bin holdfast-try
	@"$(TARGET)/debug/holdfast-try" "$(TARGET)/programs/try/garage"

.PHONY: demo
demo: ## Run the operator on a local Garage site and replace a disk (KEEP=1 leaves it running, REAL_TIMES=1 uses production waits)
	@tests/needs.sh demo
	@tests/programs.sh demo "$(TARGET)/programs/demo" $(GARAGE)
	@cargo build --locked --workspace --bins
	@export HOLDFAST_PROGRAMS="$(TARGET)/programs/demo"; \
	  HOLDFAST_KUBERNETES=$$(cat "$$HOLDFAST_PROGRAMS/kubernetes.version") "$(TARGET)/debug/holdfast-bed" demo \
	  --garage "$$(cat "$$HOLDFAST_PROGRAMS/garage.version")" $(if $(REAL_TIMES),--real-times) $(if $(KEEP),--keep)

# The operator's own crate is garage-holdfast; the others are holdfast-NAME.
UNIT := $(if $(CRATE),--package $(if $(filter garage-holdfast holdfast-%,$(CRATE)),,holdfast-)$(CRATE),--workspace --exclude holdfast-tests)

.PHONY: unit
unit: ## Run the unit and property tests; builds no cluster suite (CRATE=reconciler and TEST=proof:: select some)
	@cargo test --locked $(UNIT) --tests -- $(TEST)

.PHONY: test
test: ## Run everything that CI runs (PART=lint, unit or cluster runs one part)
	@: $(if $(filter-out lint unit cluster,$(PART)),$(error PART must be lint, unit or cluster))
	@tests/needs.sh $(if $(filter lint,$(PART)),lint,test)
	@$(if $(filter lint unit,$(PART)),,if tests/cluster/run --check-host >/dev/null; then tests/cluster/programs; fi)
	@tests/assets.sh $(filter lint,$(PART))
	@tests/run.sh $(PART)

# Builds the binaries too, because a suite runs the operator that was built last.
.PHONY: suite
suite: ## Run one cluster suite, or its tests that match TEST: make suite NAME=service TEST=a_disk_is
	@: $(or $(NAME),$(error NAME is missing: one of $(sort $(basename $(notdir $(wildcard tests/suites/*))))))
ifneq ($(filter kubelet%,$(NAME)),)
	@tests/needs.sh kubelet
	@if tests/cluster/run --check-host >/dev/null; then tests/cluster/programs && tests/assets.sh garage; fi
else
	@tests/needs.sh test
	@tests/assets.sh $(if $(filter recovery,$(NAME)),bench)$(if $(filter cert_manager,$(NAME)),cert-manager)
endif
	@cargo build --locked --workspace --bins --test $(NAME)
	@cargo test --locked --workspace --test $(NAME) -- $(TEST)

.PHONY: assets
assets: ## Build the pinned control plane, Garage and tools that the tests run (once, about 25 minutes on 2 cores)
	@tests/assets.sh

.PHONY: check
check: ## Check formatting and lints, and run every test that needs no cluster
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --features holdfast-alone/try --locked -- -D warnings
	cargo build --locked --workspace --bins --tests
	HOLDFAST_NO_BED=1 HOLDFAST_SKIP_MISSING_TOOLS=1 cargo test --workspace --locked

.PHONY: image
image: ## Build the programs and the container image, without a container engine (GUIDED=1: the slow, profile-guided build of a release)
	@image/$(if $(GUIDED),build.sh,quick.sh) "$(TARGET)/image/bin"
	@image/archive.sh "$(TARGET)/image/bin" "$(TARGET)/image/garage-holdfast.tar"

.PHONY: docs
docs: assets ## Build the manual as a website in target/book
	@book=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/book; "$$(tests/assets.sh path mdbook)" build --dest-dir "$$book" docs

.PHONY: fuzz
fuzz: ## Fuzz conversion, annotations, reviews and manifests for SECONDS each (default 600; needs nightly Rust and cargo-fuzz)
	@cd tests/fuzz && for target in conversion annotations reviews manifests; do \
	  cargo +nightly fuzz run $$target -- -max_total_time=$(or $(SECONDS),600) || exit 1; done

# Always select both packages. Selecting one would rebuild every dependency with different features.
COMMA := ,
BENCH := RUSTFLAGS="$${RUSTFLAGS:-} --cfg holdfast_release" cargo bench --locked --package holdfast-crds --package holdfast-reconciler --features holdfast-reconciler/simulation

.PHONY: bench
bench: ## Measure admission, conversion, proofs, reconciles, refills and buckets (see webhook/benches/README.md for the options)
	@out=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench && image/build.sh "$$out" && \
	  $(if $(AGAINST),,go test -C tests/peer . && go build -C tests/peer -trimpath -ldflags "-s -w" -o "$$out/peer" . &&) \
	  "$$out/serving" $(or $(SECONDS),10) --rounds $(or $(ROUNDS),3) --json "$$out/serving.json" \
	    $(if $(AGAINST),--against $(AGAINST),--peer "$$out/peer") \
	    $(if $(CONVERT_PATH),--convert-path $(CONVERT_PATH)) $(if $(ADMIT_PATH),--admit-path $(ADMIT_PATH))
	@out=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench; export HOLDFAST_PROGRAM=$$out/garage-holdfast; \
	  medians=$$(cargo test --locked --workspace --test startup -- --nocapture | grep medians) && echo "$$medians" && \
	  sed -E 's/.* ([0-9]+) starts: ready after (.*), (.*) MB idle/{"starts": \1, "readyAfter": "\2", "idleMegabytes": \3}/' \
	    <<<"$$medians" >"$$out/startup.json"
	@$(BENCH) --bench conversion --bench proof --bench passes --no-run
	@$(BENCH) --bench conversion --bench proof -- --quiet
	@out=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench && \
	  $(BENCH) --bench passes -- \
	    --rounds $(or $(ROUNDS),3) --json "$$out/passes.json"
	@tests/assets.sh bench && cargo build --locked --workspace --bins --test recovery && \
	  HOLDFAST_PROGRAM=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench/garage-holdfast cargo test --locked --workspace --test recovery -- --nocapture
	@$(MAKE) --no-print-directory bench-buckets PROGRAM=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench/garage-holdfast

.PHONY: bench-buckets
bench-buckets: ## Measure only buckets and keys, with an optimized build or PROGRAM (BUCKETS=50 limits the sizes)
	@tests/assets.sh $(if $(PROGRAM),,&& cargo build --profile optimized --locked --bin garage-holdfast)
	@cargo build --locked --workspace --bins --test buckets
	@HOLDFAST_BUCKETS=$(or $(BUCKETS),50$(COMMA)1000) \
	  HOLDFAST_PROGRAM=$(or $(PROGRAM),$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/optimized/garage-holdfast) \
	  cargo test --locked --workspace --test buckets -- --nocapture

.PHONY: ordinary
ordinary: ## Do what administrators and Git tools do, at random, for MINUTES (default 30) from SEED; PLAN replays a failure
	@tests/needs.sh test
	@tests/assets.sh demo
	@cargo build --locked --workspace --bins
	@"$(TARGET)/debug/holdfast-bed" ordinary --minutes $(or $(MINUTES),30) --seed $(or $(SEED),1) $(if $(PLAN),--plan '$(PLAN)') \
	  $(if $(WITHOUT),--without '$(WITHOUT)')

# Each part aims to end within an hour on two cores, and needs no other. A part that fails does not keep the later ones from running.
SOAK_PARTS := ordinary disruptions simulation memory rollouts disks removals refills clients standalone sizes proofs waits rebuilds \
  rolling factor kubelets compatibility
SUITES := cargo test --locked --workspace --no-fail-fast

.PHONY: soak $(addprefix soak-,$(SOAK_PARTS))
soak: ## Run what is too long for every commit (PART runs one part; MINUTES and SEED vary the random ones)
	@: $(if $(filter-out $(SOAK_PARTS),$(PART)),$(error PART must be one of: $(SOAK_PARTS)))
	@tests/needs.sh soak
	@tests/assets.sh
	@cargo build --locked --workspace --bins --tests
	@$(MAKE) --no-print-directory --keep-going --jobs=1 $(addprefix soak-,$(or $(PART),$(SOAK_PARTS)))

soak-ordinary:
	@"$(TARGET)/debug/holdfast-bed" ordinary --minutes $(or $(MINUTES),30) --seed $(or $(SEED),1)000 --shorten 0

soak-disruptions:
	@"$(TARGET)/debug/holdfast-bed" soak --minutes $(or $(MINUTES),30) --seed $(or $(SEED),1)
	$(SUITES) --test bed --test soak

soak-simulation:
	@count=$(or $(SCHEDULES),300000); HOLDFAST_SIM_FROM=$$(( count * $(or $(SEED),1) )) tests/simulation.sh $$count

soak-memory:
	HOLDFAST_MEMORY_SECONDS=$$(( $(or $(MINUTES),30) * 60 )) $(SUITES) --test memory

# The parts below include every suite on the simulated kubelet of which tests/run.sh runs only some tests.
soak-rollouts:
	$(SUITES) --test rollouts

soak-disks:
	$(SUITES) --test unverified_hold --test disk_failures

soak-removals:
	$(SUITES) --test removal --test federation

soak-refills:
	HOLDFAST_POOL=1 $(SUITES) --test service --test service_faults --test refill

soak-clients:
	$(SUITES) --test traffic --test clients --test claims --test snapshots

soak-standalone:
	$(SUITES) --test standalone -- --include-ignored --skip a_queue_of_millions --skip three_sizes
	$(SUITES) --test standalone -- --ignored a_queue_of_millions

soak-sizes:
	$(SUITES) --test standalone -- --ignored three_sizes

soak-proofs:
	$(SUITES) --test proof
	HOLDFAST_GARAGE=2.0.0 $(SUITES) --test proof
	$(SUITES) --features holdfast-tests/simulation --test model

soak-waits:
	HOLDFAST_REAL_TIMES=1 $(SUITES) --test proof

soak-rebuilds:
	$(SUITES) --test rebuild

soak-rolling:
	$(SUITES) --test rolling_rebuild

soak-factor:
	$(SUITES) --test factor -- --skip one_member_becomes_three --skip bad_requests

soak-kubelets:
	$(MAKE) suite NAME=kubelet_claims
	HOLDFAST_KUBERNETES=1.34.3 $(MAKE) suite NAME=kubelet

soak-compatibility:
	@tests/assets.sh oldest
	HOLDFAST_KUBERNETES=1.34.4 $(SUITES) --test site -- the_crds_are_accepted
	@tests/assets.sh cert-manager
	$(SUITES) --test cert_manager
	tests/oldest-rust.sh
	$(SUITES) --test install -- --ignored
	tests/public-api.sh
