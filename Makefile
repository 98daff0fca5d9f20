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
	@cargo build --locked --workspace --features holdfast-standalone/try --bin holdfast-try
	@"$(TARGET)/debug/holdfast-try" "$(TARGET)/programs/try/garage"

.PHONY: demo
demo: ## Run the operator on a local Garage site and replace a disk (KEEP=1 leaves it running, REAL_TIMES=1 uses production waits)
	@tests/needs.sh demo
	@$(MAKE) --no-print-directory demo-programs
	@export HOLDFAST_PROGRAMS="$(TARGET)/programs/demo"; "$(TARGET)/debug/holdfast-bed" demo \
	  --garage "$$(cat "$$HOLDFAST_PROGRAMS/garage.version")" $(if $(REAL_TIMES),--real-times) $(if $(KEEP),--keep)

# What the demo and `make test` share. The pipe carries nothing: it runs both commands at once, and Ctrl-C still reaches both.
.PHONY: demo-programs
demo-programs:
	@set -o pipefail; tests/programs.sh demo "$(TARGET)/programs/demo" $(GARAGE) >&2 | cargo build --locked --workspace --bins

# The operator's own crate is garage-holdfast; the others are holdfast-NAME.
UNIT := $(if $(CRATE),--package $(if $(filter garage-holdfast holdfast-%,$(CRATE)),,holdfast-)$(CRATE),--workspace --exclude holdfast-tests)

.PHONY: unit
unit: ## Run the unit and property tests; builds no cluster suite (CRATE=reconciler and TEST=proof:: select some)
	@cargo test --locked $(UNIT) --tests -- $(TEST)

.PHONY: test
test: ## Run the first tier: unit and property tests, checks, and one site on a real API server; needs no root
	@tests/run.sh quick

.PHONY: ci
ci: ## Run the second tier: the linter, slow tests and the cluster suites (PART=lint, unit or cluster runs one part, and SHARD=1/4 a share of the last)
	@tests/run.sh ci '$(PART)' $(SHARD)

# The tests of the first two tiers run on the prebuilt programs of `make ci`. Any others need those that the soak compiles.
PREBUILT := $(filter quick ci,$(TIER))

.PHONY: suite
suite: ## Run one cluster suite, or its tests of a TIER or that match TEST: make suite NAME=service TEST=a_disk_is; without NAME, list them
ifdef NAME
	@tests/needs.sh ci
	@$(if $(PREBUILT),$(MAKE) --no-print-directory assets,tests/assets.sh soak)
	@$(if $(filter refill_speed,$(NAME)),tests/assets.sh bench)$(if $(filter cert_manager,$(NAME)),tests/assets.sh cert-manager)
endif
	@$(if $(PREBUILT),HOLDFAST_PROGRAMS="$(TARGET)/programs/ci" HOLDFAST_GARAGE_STAND_IN="$(TARGET)/programs/ci/garage") \
	  HOLDFAST_TIER=$(TIER) tests/suite.sh $(NAME) -- $(TEST)

.PHONY: assets
assets: ## Get the programs that make ci runs, prebuilt where possible
	@tests/programs.sh ci "$(TARGET)/programs/ci"
	@tests/assets.sh tools

.PHONY: check
check: clippy ## Check formatting and lints, and run the tests of the first tier that need no cluster
	cargo fmt --all --check
	cargo build --locked --workspace --bins --tests
	HOLDFAST_PROGRAMS="$(TARGET)/programs/demo" HOLDFAST_SKIP_MISSING_TOOLS=1 cargo test --workspace --locked --tests

# The features include the code that only `make try`, the soak and the benchmarks build.
.PHONY: clippy
clippy:
	cargo clippy --workspace --all-targets --features holdfast-standalone/try,holdfast-tests/simulation --locked -- -D warnings

# Every script, found by its name or its interpreter. ShellCheck 0.9 gives the two excluded notes for correct code: a function that is
# called indirectly, and `TEST && TEST || fail`.
.PHONY: shellcheck
shellcheck:
	@set -o pipefail; { git grep --untracked -l '' -- '*.sh' '*.bash' && git grep --untracked -lE '^#!/.*\b(ba)?sh\b' -- ':(exclude,glob)**/*.*'; } | \
	  xargs -d '\n' shellcheck --exclude=SC2317,SC2015

.PHONY: image
image: ## Build the programs and the container image, without a container engine (GUIDED=1: the slow, profile-guided build of a release)
	@image/$(if $(GUIDED),build.sh,quick.sh) "$(TARGET)/image/bin"
	@image/archive.sh "$(TARGET)/image/bin" "$(TARGET)/image/garage-holdfast.tar"

.PHONY: docs
docs: ## Build the manual as a website in target/book, with the second book in its folder internals
	@tests/assets.sh mdbook
	@book=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/book; mdbook=$$(tests/assets.sh path mdbook); \
	  "$$mdbook" build --dest-dir "$$book" docs && "$$mdbook" build --dest-dir "$$book/internals" docs/src/internals

.PHONY: fuzz
fuzz: ## Fuzz conversion, annotations, reviews and manifests for SECONDS each (default 600; needs nightly Rust and cargo-fuzz)
	@cd tests/fuzz && for target in conversion annotations reviews manifests; do \
	  cargo +nightly fuzz run $$target -- -max_total_time=$(or $(SECONDS),600) || exit 1; done

# The benchmarks measure what `make image` builds, also with GUIDED=1.
PROGRAM ?= $(TARGET)/image/bin/garage-holdfast
# Always select the same packages. Selecting fewer would rebuild every dependency with different features.
BENCH := RUSTFLAGS="$${RUSTFLAGS:-} --cfg holdfast_release" cargo bench --locked $(if $(GUIDED),,--profile release) \
  --package holdfast-crds --package holdfast-reconciler --package holdfast-webhook --features holdfast-reconciler/simulation
COMMA := ,

# Unless PROGRAM names another.
.PHONY: measured-program
measured-program: $(if $(filter file,$(origin PROGRAM)),image)

.PHONY: bench
bench: ## Measure admission, conversion, proofs, reconciles, refills, buckets and large sites (see webhook/benches/README.md for the options)
	@$(MAKE) --no-print-directory --jobs=1 bench-operator bench-recovery bench-buckets bench-tenants bench-large bench-standalone

.PHONY: bench-operator
bench-operator: measured-program
	@$(BENCH) $(if $(GUIDED),,--bench serving) --bench conversion --bench proof --bench passes --no-run
	@out="$(TARGET)/bench" && mkdir -p "$$out" && \
	  $(if $(AGAINST),,go test -C tests/peer . && go build -C tests/peer -trimpath -ldflags "-s -w" -o "$$out/peer" . &&) \
	  $(if $(GUIDED),"$(TARGET)/image/bin/serving",$(BENCH) --bench serving --) $(or $(SECONDS),10) --rounds $(or $(ROUNDS),3) --json "$$out/serving.json" \
	    $(if $(AGAINST),--against $(AGAINST),--peer "$$out/peer") \
	    $(if $(CONVERT_PATH),--convert-path $(CONVERT_PATH)) $(if $(ADMIT_PATH),--admit-path $(ADMIT_PATH))
	@out="$(TARGET)/bench"; export HOLDFAST_PROGRAM="$(PROGRAM)"; \
	  medians=$$(cargo test --locked --workspace --test checks -- startup:: --nocapture | grep medians) && echo "$$medians" && \
	  sed -E 's/.* ([0-9]+) starts: ready after (.*), (.*) MB idle/{"starts": \1, "readyAfter": "\2", "idleMegabytes": \3}/' \
	    <<<"$$medians" >"$$out/startup.json"
	@$(BENCH) --bench conversion --bench proof -- --quiet
	@$(BENCH) --bench passes -- --rounds $(or $(ROUNDS),3) --json "$(TARGET)/bench/passes.json"

.PHONY: bench-recovery
bench-recovery: measured-program
	@tests/assets.sh bench
	@HOLDFAST_PROGRAM="$(PROGRAM)" tests/suite.sh refill_speed -- --nocapture

.PHONY: bench-buckets
bench-buckets: measured-program ## Measure only buckets and keys (BUCKETS=50 limits the sizes)
	@tests/assets.sh demo
	@HOLDFAST_BUCKETS=$(or $(BUCKETS),50$(COMMA)1000) HOLDFAST_PROGRAM="$(PROGRAM)" tests/suite.sh buckets_benchmark -- --nocapture

.PHONY: bench-tenants
bench-tenants: measured-program ## Measure only buckets and keys with a grant for each five (BUCKETS=100,1000,4500 sets the sizes)
	@tests/assets.sh demo
	@HOLDFAST_TENANT_BUCKETS=$(or $(BUCKETS),100$(COMMA)1000) HOLDFAST_PROGRAM="$(PROGRAM)" tests/suite.sh tenants_benchmark -- --nocapture

.PHONY: bench-large
bench-large: measured-program ## Measure only restarts, a rollout, a proof and a successor with 200,000 objects
	@tests/assets.sh bench
	@HOLDFAST_PROGRAM="$(PROGRAM)" tests/suite.sh catch_up_large successor_large -- --nocapture

.PHONY: bench-standalone
bench-standalone: measured-program ## Measure only standalone proofs on 3, 12 and 30 nodes, and beside a resync queue of three million blocks
	@tests/assets.sh demo
	@HOLDFAST_PROGRAM="$(PROGRAM)" tests/suite.sh standalone_sizes standalone_long_queue -- --nocapture

.PHONY: ordinary
ordinary: ## Do what administrators and Git tools do, at random, for MINUTES (default 30) from SEED; PLAN replays a failure
	@tests/needs.sh ci
	@tests/assets.sh demo
	@cargo build --locked --workspace --bins
	@"$(TARGET)/debug/holdfast-bed" ordinary --minutes $(or $(MINUTES),30) --seed $(or $(SEED),1) $(if $(PLAN),--plan '$(PLAN)') \
	  $(if $(WITHOUT),--without '$(WITHOUT)')

# Each part aims to end within an hour on two cores, and needs no other. A part that fails does not keep the later ones from running.
SOAK_PARTS := $(shell sed -nE 's/^soak-([a-z]+):.*/\1/p' Makefile)
# Each of these needs both cores. Beside another cluster, API servers time out and operators lose their Lease.
ALONE := removals restores watcher
TESTS := cargo test --locked --workspace --no-fail-fast

.PHONY: parts
parts: ## List the parts of the soak
	@sed -nE 's/^soak-([a-z]+): # /\1\t/p' Makefile | expand -t 15

.PHONY: soak $(addprefix soak-,$(SOAK_PARTS))
soak: ## Run the third tier, which is too long for every commit (PART runs one part; MINUTES and SEED vary the random ones)
	@: $(if $(filter-out $(SOAK_PARTS),$(PART)),$(error PART must be one of: $(SOAK_PARTS)))
	@tests/needs.sh soak
	@tests/assets.sh soak
	@cargo build --locked --workspace --bins --tests
	@parts() { $(MAKE) --no-print-directory --keep-going "$$@" || ended=1; }; ended=0; \
	  $(if $(PART),,parts --jobs=$(or $(HOLDFAST_CLUSTERS),2) --output-sync=target $(addprefix soak-,$(filter-out $(ALONE),$(SOAK_PARTS)));) \
	  parts --jobs=1 $(addprefix soak-,$(or $(PART),$(ALONE))); exit $$ended

# Together, the parts run every suite in full, with an unmodified Garage. A check fails for a suite that is missing here.
soak-ordinary: # Ordinary actions at random for MINUTES (default 30), from the seed 1000 x SEED
	@"$(TARGET)/debug/holdfast-bed" ordinary --minutes $(or $(MINUTES),30) --seed $(or $(SEED),1)000 --shorten 0
	tests/suite.sh ordinary

soak-disruptions: # Random disruptions for MINUTES, and the test bed's own tests
	@"$(TARGET)/debug/holdfast-bed" soak --minutes $(or $(MINUTES),30) --seed $(or $(SEED),1)
	tests/suite.sh bed agent soak

soak-simulation: # The reconciler's tests with their whole sweeps of faults, and SCHEDULES simulated schedules (default 300,000)
	@count=$(or $(SCHEDULES),300000); HOLDFAST_SIM_FROM=$$(( count * $(or $(SEED),1) )) tests/simulation.sh $$count

soak-benchmarks: # The instruction counts, and one short round of each benchmark that needs no cluster
	tests/instructions.sh
	source tests/optimized.bash && cargo test "$${measured[@]}" --bench conversion --bench proof --bench serving --bench passes -- --test

soak-memory: # MINUTES of webhook requests, during which memory must not grow
	HOLDFAST_MEMORY_SECONDS=$$(( $(or $(MINUTES),30) * 60 )) $(TESTS) --test webhook memory::

soak-rollouts: # Rollouts and rolling reboots
	tests/suite.sh rollouts pool_rollouts

soak-disks: # Each way in which a disk or a machine can break
	tests/suite.sh unverified_hold disk_failures

soak-replacements: # Members on claims: replace-disk, proofs of content, and holds and replacements under faults
	tests/suite.sh smoke replace_disk content service_faults

soak-removals: # Every removal of a member, and the replacement of a dead one of four
	tests/suite.sh removal

soak-turns: # Drains, rollouts and replacements for which the sites of a federation take turns
	tests/suite.sh federation_turns

soak-federations: # The proofs of a federation, a lost Follower and a lost Writer
	tests/suite.sh federation federation_loss

soak-changes: # Keys, gateways and removals on several sites of a federation
	tests/suite.sh federation_changes

soak-refills: # Pools: holds and refills under load, service_faults, and a refill whose Garage is killed
	HOLDFAST_POOL=1 tests/suite.sh service service_faults refill

soak-clients: # A proof under constant writes, unfinished uploads, every endpoint during a hold, changes of claims, and metadata snapshots
	tests/suite.sh traffic clients claims snapshots

soak-sites: # The life of a site and of the operator, protection from mistakes, missed writes, and Flux
	tests/suite.sh site small_site operate protection writes flux

soak-buckets: # Admission, conversion and certificates; buckets, keys and grants
	tests/suite.sh admission buckets access

soak-standalone: # The commands without Kubernetes
	tests/suite.sh standalone

soak-proofs: # Proofs on the oldest and newest Garage, and the Garage model against real Garage
	tests/suite.sh proof model
	HOLDFAST_GARAGE=2.0.0 tests/suite.sh proof

soak-waits: # The operator's proof with production waits, on the oldest and newest Garage
	tests/suite.sh production_waits

soak-evidence: # spec.catchUp: Evidence with production waits, and three drains and reboots on real kubelets
	tests/suite.sh catch_up catch_up_withheld kubelet_reboots

soak-restores: # Each kind of member after a prune, on a new Kubernetes and from a backup, with a lost and a removed member; off-site copies
	tests/suite.sh restore kubelet_copies

soak-rolling: # Complete rolling rebuilds on claims and in a pool
	tests/suite.sh rolling_rebuild

soak-successors: # Working disks with factor 1 and 2: operator kills, a cancellation, a prune, a lost block and dead members
	tests/suite.sh successor

soak-transit: # Cancellations, a withdrawn removal, growth and a power cut while blocks are crossing, with production waits
	tests/suite.sh transit

soak-factor: # Raising the replication factor from 2 to 3, on a pool, after a prune, and with a dead member or a lost database
	tests/suite.sh factor

soak-gateways: # Rollouts of gateways, hand-written ones, an edge gateway in v1beta1, and a dead machine with a member and a gateway
	tests/suite.sh gateways

soak-kubelets: # A pool on real kubelets, on the oldest and on a newer Kubernetes
	tests/suite.sh kubelet
	HOLDFAST_KUBERNETES=1.34.3 tests/suite.sh kubelet

soak-drains: # Members on claims on real kubelets: the shortest manifest, drains, holds and dead Nodes
	tests/suite.sh kubelet_defaults kubelet_claims

soak-watcher: # Real kubelets with production waits: each failure of a disk, heavy writes, full disks, and old snapshots on all members
	tests/suite.sh kubelet_disks kubelet_full

soak-unattended: # Real kubelets: a start without the operator, a replacement after one apply, and a rebuild whose plugin is killed
	tests/suite.sh kubelet_unattended

soak-migrations: # Real kubelets: the move from another operator, also in a federation, and from a StatefulSet
	tests/suite.sh kubelet_migrate kubelet_migrate_federated kubelet_stateful_set

soak-upgrade: # An upgrade from the last release, during a disk replacement
	release=$$(tests/last-release.sh) && HOLDFAST_RELEASE=$$release tests/suite.sh upgrade

soak-compatibility: # The newest Prometheus, cert-manager, make image, and cargo install from Git
	$(TESTS) --test checks -- --ignored alerts:: dashboard:: report::
	@tests/assets.sh cert-manager
	tests/suite.sh cert_manager
	$(TESTS) --test checks -- --ignored cargo_installs_from_git_what_works_without_a_checkout make_image_leaves_the_archive_and_both_programs
