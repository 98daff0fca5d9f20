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
  parts:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        shell: bash
        run: make --silent parts | cut -d' ' -f1 | jq -Rnr '"names=\([inputs] | tojson)"' >>"$GITHUB_OUTPUT"
  soak:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    # An hour for the part, and the rest for a cache without programs.
    timeout-minutes: 150
    env:
      HOLDFAST_KUBELET: required
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # two parts build released commits
      - uses: ./.github/actions/setup
        with:
          assets: soak
      # Each run takes other random steps. The log shows the seed.
      - run: make soak PART=${{ matrix.part }} MINUTES=30 SEED=${{ github.run_number }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: soak-logs-${{ matrix.part }}
          path: target/debug/bed-logs
