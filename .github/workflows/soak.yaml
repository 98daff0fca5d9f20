# The suites that take too long for every commit.
name: soak
on:
  schedule:
    - cron: "41 1 * * *"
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
      # Each night runs a seventh of the parts, so that every part runs once a week.
      - id: list
        shell: bash
        env:
          NIGHTS: ${{ github.event_name == 'schedule' && 7 || 1 }}
        run: |
          make --silent parts | awk -v nights="$NIGHTS" -v day="$(date -u +%w)" 'NR % nights == day % nights { print $1 }' |
            jq -Rnr '"names=\([inputs] | tojson)"' >>"$GITHUB_OUTPUT"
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
