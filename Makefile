# garage-holdfast: everything that a developer types.
SHELL := /bin/bash
.DEFAULT_GOAL := help

.PHONY: help
help: ## this list
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:[^#]*## /\t/' | expand -t 10

.PHONY: assets
assets: ## build the control plane, Garage and the tools that tests run (once, about 25 minutes on 2 cores)
	@tests/assets.sh

# Of the workspace's programs only this one, with Garage beside it: neither build keeps two cores busy to its end.
.PHONY: try
try: ## three Garage processes here, a disk that loses everything, and what `verify` says: 3 minutes once it is built, no control plane
	@cargo build --locked --workspace --features holdfast-alone/try --bin holdfast-try & product=$$!; \
	  trap "kill $$product 2>/dev/null" EXIT; tests/assets.sh try $(GARAGE) && wait $$product
	@$${CARGO_TARGET_DIR:-target}/debug/holdfast-try "$$(tests/assets.sh path garage $(GARAGE))"

# Not by `cargo run`: for one package alone it builds every dependency again, with other features.
.PHONY: demo
demo: ## the story on one terminal; KEEP=1 leaves it running, REAL_TIMES=1 uses the product's own waits
	@tests/assets.sh demo $(GARAGE)
	@echo "building the product: some 4 minutes on 2 cores the first time"
	@cargo build --locked --workspace --bins
	@$${CARGO_TARGET_DIR:-target}/debug/holdfast-bed demo \
	  $(if $(REAL_TIMES),--real-times) $(if $(KEEP),--keep) $(if $(GARAGE),--garage $(GARAGE))

.PHONY: test
test: assets ## everything that CI runs; the last line says how many tests passed
	@tests/run.sh

# The product first: cargo alone would test the one that was built last.
.PHONY: suite
suite: ## one suite on the bed, or what of it has TEST in its name: make suite NAME=service TEST=a_disk_is
	@: $(or $(NAME),$(error NAME is missing: one of $(sort $(patsubst tests/tests/%.rs,%,$(wildcard tests/tests/*.rs)) proof)))
	@tests/assets.sh $(if $(filter recovery,$(NAME)),bench)
	@cargo build --locked --workspace --bins --test $(NAME)
	@cargo test --locked --workspace --test $(NAME) -- $(TEST)

.PHONY: check
check: ## formatting, lints, unit and property tests; no bed
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --locked -- -D warnings
	cargo build --locked --workspace --bins --tests
	HOLDFAST_NO_BED=1 cargo test --workspace --locked

.PHONY: image
image: ## the container image from a release build, as an OCI archive; no container engine needed
	@out=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/image; \
	  image/build.sh "$$out/bin" && image/archive.sh "$$out/bin" "$$out/garage-holdfast.tar"

.PHONY: docs
docs: assets ## the documentation as a site, in target/book
	@book=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/book; "$$(tests/assets.sh path mdbook)" build --dest-dir "$$book" docs

.PHONY: fuzz
fuzz: ## fuzz conversion, annotations, reviews and manifests, SECONDS each (600); needs nightly and cargo-fuzz
	@cd tests/fuzz && for target in conversion annotations reviews manifests; do \
	  cargo +nightly fuzz run $$target -- -max_total_time=$(or $(SECONDS),600) || exit 1; done

# Both packages each time: for one alone every dependency is built again, with other features.
BENCH := RUSTFLAGS="$${RUSTFLAGS:-} --cfg holdfast_release" cargo bench --locked --package holdfast-crds --package holdfast-reconciler --features holdfast-reconciler/simulation

.PHONY: bench
bench: ## what admission, conversion, the proof and whole passes cost: medians and ratios to a controller-runtime webhook; how soon a new disk is full again; AGAINST=https://HOST:PORT: to another one that runs here, with its CONVERT_PATH and ADMIT_PATH
	@out=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench && image/build.sh "$$out" && \
	  $(if $(AGAINST),,go test -C tests/peer . && go build -C tests/peer -trimpath -ldflags "-s -w" -o "$$out/peer" . &&) \
	  "$$out/serving" $(or $(SECONDS),10) --rounds $(or $(ROUNDS),3) --json "$$out/serving.json" \
	    $(if $(AGAINST),--against $(AGAINST),--peer "$$out/peer") \
	    $(if $(CONVERT_PATH),--convert-path $(CONVERT_PATH)) $(if $(ADMIT_PATH),--admit-path $(ADMIT_PATH))
	@out=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench; export HOLDFAST_PROGRAM=$$out/garage-holdfast; \
	  said=$$(cargo test --locked --workspace --test startup -- --nocapture | grep medians) && echo "$$said" && \
	  sed -E 's/.* ([0-9]+) starts: ready after (.*), (.*) MB idle/{"starts": \1, "readyAfter": "\2", "idleMegabytes": \3}/' \
	    <<<"$$said" >"$$out/startup.json"
	@$(BENCH) --bench conversion --bench proof --bench passes --no-run
	@$(BENCH) --bench conversion --bench proof -- --quiet
	@out=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench && \
	  $(BENCH) --bench passes -- \
	    --rounds $(or $(ROUNDS),3) --json "$$out/passes.json"
	@tests/assets.sh bench && cargo build --locked --workspace --bins --test recovery && \
	  HOLDFAST_PROGRAM=$$(realpath -m "$${CARGO_TARGET_DIR:-target}")/bench/garage-holdfast cargo test --locked --workspace --test recovery -- --nocapture

.PHONY: soak
soak: assets ## MINUTES (60) of disruptions by SEED (1), the proof on failing disks and nodes (oldest and newest Garage), with the real waits and without Kubernetes, an installation from git, the model of Garage against Garage, SCHEDULES simulated (1000000), the oldest API server
	@command -v sqlite3 >/dev/null || { echo "soak: 'sqlite3' is missing: install it (Debian: apt-get install sqlite3)"; exit 1; }
	@cargo build --locked --workspace --bins --tests
	@$${CARGO_TARGET_DIR:-target}/debug/holdfast-bed soak --minutes $(or $(MINUTES),60) --seed $(or $(SEED),1)
	cargo test --locked --workspace --test bed --test soak --test proof --test federation --test rolls --test broken
	cargo test --locked --workspace --test alone --test outside -- --include-ignored --skip a_queue_of_millions --skip three_sizes
	cargo test --locked --workspace --test alone -- --ignored a_queue_of_millions
	cargo test --locked --workspace --test alone -- --ignored three_sizes
	HOLDFAST_GARAGE=2.0.0 cargo test --locked --workspace --test proof
	cargo test --locked --workspace --features holdfast-tests/simulation --test model
	HOLDFAST_REAL_TIMES=1 cargo test --locked --workspace --test proof
	@tests/simulation.sh $(or $(SCHEDULES),1000000)
	HOLDFAST_MEMORY_SECONDS=$$(( $(or $(MINUTES),60) * 60 )) cargo test --locked --workspace --test memory
	@tests/assets.sh oldest
	HOLDFAST_KUBERNETES=1.34.4 cargo test --locked --workspace --test site -- the_crds_are_accepted

