#!/usr/bin/env bash
# What `make test` runs: the lints and every test outside of the soak. Ends with where the time went, and one line of totals.
#
#   tests/run.sh [lint|unit|cluster]   one part only; the three parts together are the whole
#
# Cluster suites mostly wait, so several run at once, each in namespaces of its own. Work that only computes runs beside them at
# a low priority. A failure is final, except in the suite that tests the simulated kubelet: that one is run once more, alone.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
only=${1:-}
runs() { [ "${only:-$1}" = "$1" ]; }
logs=$(mktemp -d)
aside=
trap '[ -z "$aside" ] || kill -- "-$aside" 2>/dev/null; rm -rf "$logs"' EXIT
# The longest first, so that none runs alone at the end.
# `service:1/2` is the first half of that suite's tests.
# Suites that are joined by `+` share one place and run one after the other. Those on real kubelets must: the Nodes of each are in
# a cgroup that weighs as much as all other suites together, so two of them would starve the rest.
suites=(kubelet_claims+kubelet+kubelet_migrate factor rollouts:1/3 replace_disk:1/2 service_faults site service:2/2 operate standalone replace_disk:2/2 buckets access
  content rolling_rebuild protection rebuild:1/4 writes removal:2/8 ordinary refill:1/2 flux traffic service:1/2 agent)
# These run after all others. `admission` keeps more than one processor busy, and allows no failed request while it rotates
# certificates that live for a minute.
apart=(admission)
runs cluster || suites=() apart=()
# Long tests of these suites that are skipped here. `make soak` runs each of these suites in full.
declare -A soak_only=(
  [factor]='factor_two_becomes a_pool_stays_closed a_site_that_is_pruned a_member_that_dies a_database_that_is_lost'
  [kubelet_claims]=the_member_of_a_dead_node_is_replaced_with_the_single_commands
  [rolling_rebuild]='a_site_on_claims_changes a_pool_changes'
  [service]=a_disk_is_serviced_and_refilled_under_load_and_no_object_is_lost
  [traffic]='a_site_that_is_written_to_all_the_time unfinished_uploads_are_ended'
)
# A missing Helm, Prometheus or mdBook must fail the tests that need it.
unset HOLDFAST_SKIP_MISSING_TOOLS
# The tests that need no cluster count as one suite.
at_once=6
# Every binary and every test target except `model`, which `make soak` builds with the feature `simulation`.
all=(--bins --test '[!m]*' --test 'me*')
# A fixed seed makes failures reproducible. Plain `cargo test` and the fuzz targets explore new cases.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
# Only this suite is retried, because it checks no safety decision of the operator.
again=' agent '

# Seconds since CI started, including its earlier builds.
before=$(($(date +%s) - ${HOLDFAST_BEGAN:-$(date +%s)}))
# In CI, the compiler runs alongside the suites, where a late response fails a test. If CI also had to build the assets, less time
# remains.
[ -z "${HOLDFAST_BEGAN:-}" ] || at_once=$((before > 1200 ? 5 : 4))

fail() { echo "$1" >>"$logs/failed"; }
took() { printf 'took %d 0 step %s\n' "$2" "${1// /_}" >>"$logs/times"; }
step() { # step NAME COMMAND...: its output is shown and kept
  local name=$1 begun=$SECONDS; shift
  printf '\n== %s\n' "$name"
  "$@" 2>&1 | tee "$logs/$name.log"
  local ended=${PIPESTATUS[0]}
  took "$name" "$((SECONDS - begun))"
  [ "$ended" = 0 ] || { fail "$name"; return 1; }
}
quietly() { # quietly NAME COMMAND...: its output is shown when it has ended
  local name=$1 begun=$SECONDS ended=0; shift
  "$@" >"$logs/$name.log" 2>&1 || ended=$?
  took "$name" "$((SECONDS - begun))"
  if [ "$ended" = 0 ]; then
    printf '\n== %s\n%s\n' "$name" "$(grep -E '^test result|schedules|states|ratio|^[a-z-]+ +[0-9]+ +[0-9]+ ' "$logs/$name.log" | tail -n 40)"
  else
    printf '\n== %s: failed\n%s\n' "$name" "$(cat "$logs/$name.log")"
    fail "$name"
  fi
}
declare -A programs=()
suite() { # suite NAME[:PART] LOG: not by cargo, which would wait for what it builds meanwhile
  local name=${1%%:*} part=${1#*:} test skipped=()
  for test in ${soak_only[$name]:-}; do skipped+=(--skip "$test"); done
  (cd tests && HOLDFAST_PART="$part" "${programs[$name]}" "${skipped[@]}") >"$2" 2>&1
}
timed_suite() { # timed_suite NAME[:PART]
  local name=$1 begun=$SECONDS ended=0
  local log="$logs/suite ${name/\//of}.log"
  suite "$name" "$log" || ended=$?
  took "suite $name" "$((SECONDS - begun))"
  printf '\n== suite %s\n%s\n' "$name" "$(grep -v '^took ' "$log")"
  [ "$ended" = 0 ] || echo "$name $((SECONDS - begun))" >>"$logs/failed suites"
}
count() { cat "$logs"/*.log | grep -oE '^test result: .*' | grep -oE "[0-9]+ $1" | awk '{n += $1} END {print n + 0}'; }

# Runs at the priority of the suites, because some of these tests measure response times.
without_a_bed() {
  quietly 'tests without a bed' env HOLDFAST_NO_BED=1 cargo test --workspace --locked --no-fail-fast "${all[@]}"
}
# Sets the nice value of this session's autogroup. On kernels without autogroups, `nice` has the same effect.
weight() { { echo "$1" >/proc/self/autogroup; } 2>/dev/null; }
lints() { quietly 'lints' nice -n 19 cargo clippy --workspace --all-targets --features holdfast-alone/try --locked -- -D warnings; }
# CI ends after 90 minutes. On a slow machine, a long step that can no longer end in time is skipped and named.
may_begin() { # may_begin NAME LATEST-MINUTE
  [ -n "${HOLDFAST_BEGAN:-}" ] && [ "$(($(date +%s) - HOLDFAST_BEGAN))" -gt "$(($2 * 60))" ] || return 0
  echo "$1" >>"$logs/not begun"
  return 1
}
# The CPU-bound steps that run alongside the suites. Those most likely to fail come first.
computing() {
  weight 19
  if runs lint; then lints; fi
  runs unit || return 0
  # shellcheck source=tests/optimized.bash
  source tests/optimized.bash
  local libraries=(--workspace --exclude holdfast-reconciler --locked --lib)
  local reconciler=(cargo test --package holdfast-reconciler --locked --lib) is_optimized=
  local benchmarks=("${measured[@]}" --bench conversion --bench proof --bench serving --bench passes)
  quietly 'the build of the unit tests' nice -n 19 cargo test "${libraries[@]}" --no-run
  if may_begin 'the whole sweeps of faults and the long simulation' 55; then
    is_optimized=1 reconciler=(tests/simulation.sh 50000 tests)
    quietly 'the optimized build of the reconciler' nice -n 19 cargo test "${simulated[@]}" --no-run
  else
    quietly 'the build of the tests of the reconciler' nice -n 19 "${reconciler[@]}" --no-run
  fi
  # These have deadlines, which they would miss at the lowest priority on a busy machine.
  weight 5
  quietly 'unit and property tests' cargo test "${libraries[@]}" --no-fail-fast
  quietly 'unit and property tests of the reconciler' "${reconciler[@]}"
  weight 19
  if [ -n "$is_optimized" ] && may_begin 'the long simulation' 74; then
    quietly 'simulation' nice -n 19 tests/simulation.sh 50000 long # `make soak` simulates more
  fi
  may_begin 'the short benchmarks and the instruction counts' 72 || return 0
  quietly 'the build of the benchmarks' nice -n 19 cargo test "${benchmarks[@]}" --no-run
  if command -v valgrind >/dev/null; then
    quietly 'instructions' nice -n 19 tests/instructions.sh
  else
    echo 'valgrind is missing: instructions are not counted'
  fi
  weight 5
  quietly 'benchmarks, in short' cargo test "${benchmarks[@]}" -- --test
}

touch "$logs/failed" "$logs/not begun" "$logs/failed suites" "$logs/times"
if runs lint; then
  step formatting cargo fmt --all --check
  # Advisories need a database that is not reachable everywhere, so the workflow checks them.
  step 'bans, licences and sources of the dependencies' "$(tests/assets.sh path cargo-deny)" --locked check bans licenses sources
fi
if [ "$only" = lint ]; then
  lints
elif step 'the build' cargo build --locked --workspace "${all[@]}"; then
  while read -r name program; do
    programs[$name]=$program
  done < <(cargo test --workspace --locked --no-run --message-format=json "${all[@]}" 2>/dev/null |
    sed -nE 's|.*/tests/Cargo\.toml","target":\{"kind":\["test"\][^}]*"name":"([a-z_]+)".*"executable":"([^"]+)".*|\1 \2|p')

  # A separate session has its own priority, so these steps cannot starve a control plane.
  export logs only
  export -f computing may_begin lints runs weight quietly took fail
  declare -A running=()
  if runs unit; then
    without_a_bed &
    running[$!]='without a bed'
  fi
  setsid bash -c computing &
  aside=$!
  for name in "${suites[@]}"; do
    if [ "${#running[@]}" = "$at_once" ]; then
      wait -n -p ended "${!running[@]}"
      unset "running[$ended]"
    fi
    for one in ${name//+/ }; do timed_suite "$one"; done &
    running[$!]=$name
  done
  [ "${#running[@]}" = 0 ] || wait "${!running[@]}"
  for name in "${apart[@]}"; do timed_suite "$name"; done
  wait
  aside=
  caught=
  while read -r name took; do
    # CI ends after 90 minutes, including the build of the assets. Skip a retry that cannot finish in time.
    if [[ $again != *" $name "* ]] || [ "$((SECONDS + before + took))" -gt 5100 ]; then
      fail "suite $name"
      continue
    fi
    printf '\n== once more: suite %s\n' "$name"
    mv "$logs/suite $name.log" "$logs/first run of $name"
    if suite "$name" "$logs/suite $name.log"; then
      caught+=$(grep -E '^test .*FAILED$' "$logs/first run of $name" | sort -u)$'\n'
    else
      fail "suite $name"
    fi
    cat "$logs/suite $name.log"
  done <"$logs/failed suites"
  [ -z "$caught" ] || printf '\npassed only on the second run:\n%s' "$caught"
fi

printf '\n== where the time went: seconds, and how many of them a test only waited\n'
cat "$logs/times" <(grep -h '^took ' "$logs"/*.log) | sort -k2,2nr |
  awk '$2 >= 5 { printf "%6d %6s  %s %s\n", $2, $4 == "step" ? "" : $3, $4 == "step" ? "" : $4 ":", $5 }' | tr _ ' '
printf '%6d         in all\n' "$SECONDS"
passed=$(count passed)
failed=$(count failed)
if [ -s "$logs/failed" ]; then
  # Repeat the first lines of each failure, because some systems keep only the end of the output.
  printf '\n== why\n'
  awk 'FNR == 1 || /^The bed at that moment|^stack backtrace|^note: |^failures:/ { left = 0 }
    /^---- / { left = 6 }
    NF && left-- > 0' "$logs"/*.log | cut -c 1-300
  printf '\nfailed: %s\n' "$(paste -sd, "$logs/failed")"
fi
echo
skipped=0
if grep -hs '^kubelet[a-z_]*: skipped' "$logs/suite kubelet"*.log; then skipped=$(cat "$logs/suite kubelet"*.log | grep -c '^test .* ignored$'); fi
sed 's/^/skipped for lack of time (make test PART=unit runs it): /' "$logs/not begun"
skipped=$((skipped + $(wc -l <"$logs/not begun")))
echo "$passed passed, $failed failed$([ "$skipped" = 0 ] || echo ", $skipped skipped")"
[ ! -s "$logs/failed" ] && { [ "$passed" -gt 0 ] || [ "$only" = lint ]; }
