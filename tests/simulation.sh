#!/usr/bin/env bash
# The tests of the reconciler, optimized, with all that takes too long otherwise: the whole sweeps of faults, every order of
# events of the models, SCHEDULES simulated schedules (100000), and every seeded bug caught.
# Usage: tests/simulation.sh [SCHEDULES]
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=tests/optimized.bash
source tests/optimized.bash
# Setting it also enables the full sweeps.
export HOLDFAST_SIM_SCHEDULES=${1:-100000}
begun=$SECONDS
cargo test "${simulated[@]}" --no-run
echo "built in $((SECONDS - begun)) s"
begun=$SECONDS
cargo test "${simulated[@]}" --no-fail-fast
cargo test "${simulated[@]}" --no-fail-fast -- --ignored --nocapture
echo "ran in $((SECONDS - begun)) s"
