#!/usr/bin/env bash
# Runs cluster suites in full, one after the other. A suite that fails does not keep the later ones from running.
#
#   tests/suite.sh NAME... [-- TEST-ARGUMENT...]
#
# HOLDFAST_TIER limits them to the tests of one tier. Without a name, it lists every test with its suite and its tier.
set -euo pipefail
cd "$(dirname "$0")/.."
names=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do names+=("$1"); shift; done
[ $# = 0 ] || shift
if [ "${#names[@]}" = 0 ]; then exec cargo test --quiet --locked --workspace --test suites -- --table; fi

ended=0
for name in "${names[@]}"; do
  selection=(--locked --workspace --test suites)
  [ "$name" != model ] || selection+=(--features holdfast-tests/simulation)
  if [[ $name == kubelet* ]] && tests/cluster/run --check-host >/dev/null; then tests/cluster/programs; fi
  # A suite runs the operator that was built last.
  cargo build --bins "${selection[@]}"
  HOLDFAST_SUITE=$name cargo test "${selection[@]}" -- "$@" || ended=1
done
exit "$ended"
