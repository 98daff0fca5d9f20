# The suites that take too long for every commit.
name: soak
on:
  schedule:
    - cron: "41 1 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    strategy:
      fail-fast: false
      matrix:
        part: [disruptions, suites, proofs, rebuilds, kubelets]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      HOLDFAST_KUBELET: required
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      # Each run disrupts the site in another order. The log shows the seed.
      - run: make soak PART=${{ matrix.part }} MINUTES=30 SEED=${{ github.run_number }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: soak-logs-${{ matrix.part }}
          path: target/debug/bed-logs
