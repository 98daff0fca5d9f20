name: ci
on:
  push:
    branches: [main]
  pull_request:
  # A release is published only after all of this passes.
  workflow_call:
  schedule:
    # Advisories appear without a commit.
    - cron: "17 4 * * 1"

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: "0"
  HOLDFAST_KUBELET: required

# `test`, `lint`, `unit` and `cluster` together are .ci/run.
jobs:
  # With no cache of programs, as a newcomer runs it.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: make test
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: make ci PART=lint
      - name: Lint the workflows
        run: '"$(tests/conda.sh actionlint-1.7.12 actionlint=1.7.12)/bin/actionlint"'
  unit:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
        with:
          assets: ci
      - run: make ci PART=unit
  # Together, the shards run every suite once, whatever their number.
  cluster:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
        with:
          assets: ci
      - run: make ci PART=cluster SHARD=${{ matrix.shard }}/${{ strategy.job-total }} HOLDFAST_CLUSTERS=4
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: cluster-logs-${{ matrix.shard }}
          path: target/debug/bed-logs
  # The lint job checks licences, bans and sources. Advisories need their database.
  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories bans licenses sources
  # Builds the image both ways, without publishing it: with `make image`, and from the Dockerfile that releases use.
  image:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
      - run: make image
      - uses: docker/setup-buildx-action@v3
      - uses: docker/build-push-action@v6
        with:
          context: .
          load: true
          tags: garage-holdfast:ci
      - run: docker run --rm --read-only --cap-drop=ALL garage-holdfast:ci crds >/dev/null
