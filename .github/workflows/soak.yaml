# The suites that take too long for every commit.
name: soak
on:
  schedule:
    - cron: "41 1 * * 6"
  workflow_dispatch:
  # A release needs every part.
  workflow_call:

permissions:
  contents: read

jobs:
  soak:
    strategy:
      fail-fast: false
      matrix:
        part:
          - ordinary
          - disruptions
          - simulation
          - benchmarks
          - memory
          - rollouts
          - disks
          - replacements
          - removals
          - federations
          - refills
          - clients
          - sites
          - buckets
          - standalone
          - sizes
          - proofs
          - waits
          - evidence
          - large
          - restores
          - rolling
          - successors
          - factor
          - gateways
          - kubelets
          - compatibility
    runs-on: ubuntu-24.04
    # An hour for the part, and the rest for a cache without programs.
    timeout-minutes: 120
    env:
      HOLDFAST_KUBELET: required
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests/public-api.sh builds the released commits
      - uses: ./.github/actions/setup
        with:
          garage: unmodified
      # Each run takes other random steps. The log shows the seed.
      - run: make soak PART=${{ matrix.part }} MINUTES=30 SEED=${{ github.run_number }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: soak-logs-${{ matrix.part }}
          path: target/debug/bed-logs
