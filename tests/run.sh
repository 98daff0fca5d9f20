#!/usr/bin/env bash
# Runs one of the first two tiers of tests. It ends with the time of each step and one line of totals.
#
#   tests/run.sh quick                      make test
#   tests/run.sh ci [lint|unit|cluster]     make ci, or one part of it
#   tests/run.sh ci cluster K/N             every Nth cluster suite, beginning with the Kth
#
# Everything is built first, so that only work with the lowest priority runs beside a test with a deadline. No step is repeated or left out.
# shellcheck disable=SC2329 # `step` and `prepare` call the functions that they are given
set -uo pipefail
cd "$(dirname "$0")/.." || exit
tier=${1:?quick or ci} only=${2:-} share=${3:-}
[[ $tier =~ ^(quick|ci)$ ]] || { echo "The tier must be quick or ci." >&2; exit 2; }
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT
# Bash makes a job in the background ignore Ctrl-C, so the suites are ended here.
trap 'cat "$logs"/*.pid 2>/dev/null | xargs -r kill 2>/dev/null; exit 130' INT TERM
touch "$logs/failed" "$logs/times" "$logs/empty.log"

# A fixed seed makes failures reproducible. Plain `cargo test` and the fuzz targets explore new cases.
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
unset HOLDFAST_SKIP_MISSING_TOOLS HOLDFAST_SUITE HOLDFAST_GARAGE_STAND_IN
tests=(cargo test --locked --no-fail-fast)

# shellcheck source=tests/schedule.bash
source tests/schedule.bash

timed() { # timed NAME COMMAND...: records the seconds that it took, its CPU time, and a failure
  local name=$1 TIMEFORMAT="%0R %0U %0S $1" ended; shift
  { time "$@" 2>&3 3>&-; } 3>&2 2>>"$logs/times"
  ended=$?
  [ "$ended" = 0 ] || echo "$name" >>"$logs/failed"
  return "$ended"
}
begun=0
heading() { printf '\n== [%d/%d, after %d min] %s\n' "$((++begun))" "$steps" "$((SECONDS / 60))" "$1"; }
step() { # step NAME COMMAND...: its output is shown and kept
  heading "$1"
  timed "$@" 2>&1 | tee "$logs/$1.log"
}
prepare() { # prepare NAME COMMAND...: a step without which the rest cannot run. Cargo keeps the terminal, for its progress bar.
  heading "$1"
  timed "$@" || finish
}
count() { cat "$logs"/*.log | grep -oE '^test result: .*' | grep -oE "[0-9]+ $1" | awk '{n += $1} END {print n + 0}'; }

# Sets `suites` to their program, and `waiting` to the names of those that have tests of this tier.
build_tests() { # build_tests PROGRAM-OF-THE-SUITES CARGO-TARGET...
  local program=$1; shift
  cargo build --quiet --locked --workspace --bins || return
  "${tests[@]}" --workspace "$@" --no-run --message-format=json-render-diagnostics >"$logs/built.json" || return
  suites=$(sed -nE 's|.*"name":"'"$program"'".*"executable":"([^"]+)".*|\1|p' "$logs/built.json")
  mapfile -t waiting < <("$suites" --table | awk -v tier="$tier" '$2 == tier && !seen[$1]++ { print $1 }')
  [ "${#waiting[@]}" -gt 0 ] || { echo "The program '$suites' lists no suite of this tier." >&2; return 1; }
}
suite() {
  local ended=0
  (echo "$BASHPID" >"$logs/$1.pid" && cd tests && HOLDFAST_SUITE=$1 HOLDFAST_TIER=$tier exec "$suites") || ended=$?
  rm -f "$logs/$1.pid"
  return "$ended"
}
one_suite_after_the_other() {
  local name ended=0
  for name in "${waiting[@]}"; do suite "$name" || ended=1; done
  return "$ended"
}

# Sets `marked` to the tests that have `#[ignore = "ci: ..."]`.
find_marked() {
  mapfile -t marked < <(grep -rhE --include='*.rs' --exclude-dir=target '^\s*(#\[ignore = "ci: |(pub )?(async )?fn )' . |
    awk '$1 == "#[ignore" { wanted = 1; next } wanted { sub(/^[^(]*fn /, ""); sub(/[(<].*/, ""); print; wanted = 0 }')
}
without_empty_runs() { grep -vE '^\s*$|^running 0|Running |ok\. 0 passed'; }
# The examples in the documentation, the unit tests of the test environment, and the marked checks.
slow_checks() {
  "${tests[@]}" --quiet --workspace --doc || return
  "${tests[@]}" --quiet --package holdfast-tests --lib || return
  "${tests[@]}" --workspace --test '*' -- --ignored "${marked[@]}" 2>&1 | without_empty_runs
}
# They have no deadlines, so they take the CPU time that the other tests leave while they wait.
models() { nice -n 19 "${tests[@]}" --workspace --lib --bins -- --ignored "${marked[@]}" 2>&1 | without_empty_runs; }
all_marked_ran() {
  local name
  [ "${#marked[@]}" -gt 0 ] || { echo "No test is marked for this tier."; return 1; }
  for name in "${marked[@]}"; do
    grep -qE "^test (.*::)?$name(::.*)? \.\.\. (ok|FAILED)" "$@" || { echo "$name did not run."; return 1; }
  done
}

suite_in_the_background() {
  local log="$logs/suite $1.log" result=passed
  timed "suite $1" suite "$1" >"$log" 2>&1 || result=FAILED
  printf '\n== suite %s %s, after %d min\n%s\n' "$1" "$result" "$((SECONDS / 60))" \
    "$(if [ "$result" = passed ]; then grep -E '^test result|: skipped' "$log"; else grep -vE '^(took|cpu) ' "$log"; fi)"
}
cluster_suites() {
  echo "${#waiting[@]} suites, on at most $most_places clusters at once: ${waiting[*]}"
  schedule suite_in_the_background "${waiting[@]}" || echo 'the job of a suite' >>"$logs/failed"
}

# A table of the lines `cpu SUITE PROGRAM=SECONDS...` with which the suites end.
cpu_by_program() {
  grep -h '^cpu ' "$logs"/*.log | awk '
    NR == 1 { printf "\n== CPU seconds of the suites, by program\n"; for (i = 3; i <= NF; i++) { split($i, it, "="); printf "%s  ", name[i] = it[1] } print "" }
    { for (i = 3; i <= NF; i++) { split($i, it, "="); sum[i] += it[2]; printf "%" length(name[i]) "d  ", it[2] } print $2 }
    END { if (NR > 1) { for (i = 3; i in name; i++) printf "%" length(name[i]) "d  ", sum[i]; print "in all" } }'
}

finish() {
  local passed failed skipped
  printf '\n== Where the time went\n%8s %8s\n' seconds CPU
  # The kernel does not add the processes of a real Node to the CPU time of their suite.
  awk 'FILENAME != ARGV[ARGC - 1] { if ($1 == "nodes" && $2 == "used") { name = FILENAME; gsub(/.*\/|\.log$/, "", name); nodes[name] = $3 } next }
    { seconds = $1; cpu = $2 + $3; sub(/^[0-9]+ [0-9]+ [0-9]+ /, ""); printf "%8d %8d  %s\n", seconds, cpu + nodes[$0], $0 }' \
    "$logs"/*.log "$logs/times"
  printf '%8d           in all\n' "$SECONDS"
  cpu_by_program
  if grep -qs '^took ' "$logs"/suite*.log; then
    printf '\n== Cluster tests that took 30 seconds or more\n'
    grep -h '^took ' "$logs"/suite*.log | awk '$2 >= 30 { printf "%8d  %s: %s\n", $2, $4, $5 }' | sort -nr
  fi
  if [ -s "$logs/failed" ]; then
    # Repeat the first lines of each failure, because some systems keep only the end of the output.
    printf '\n== Why it failed\n'
    awk 'FNR == 1 || /^The bed at that moment|^stack backtrace|^note: |^failures:/ { left = 0 }
      /^---- / { left = 6 }
      NF && left-- > 0' "$logs"/*.log | cut -c 1-300
    printf '\nfailed: %s\n' "$(paste -sd, "$logs/failed")"
  fi
  echo
  passed=$(count passed) failed=$(count failed)
  # A step can also fail without a test, such as the linter.
  [ "$failed" -gt 0 ] || failed=$(wc -l <"$logs/failed")
  grep -hs '^kubelet[a-z_]*: skipped' "$logs"/suite*.log
  skipped=$(cat "$logs"/suite*.log 2>/dev/null | grep -c '^test .* ignored$')
  echo "$passed passed, $failed failed$([ "$skipped" = 0 ] || echo ", $skipped skipped")"
  [ ! -s "$logs/failed" ] && { [ "$passed" -gt 0 ] || [ "$only" = lint ]; }
  exit
}

if [ "$tier" = quick ]; then
  echo "On two fast cores, this takes about 7 minutes in a new clone, and about 4 once everything is built."
  tests/needs.sh demo || exit
  steps=5
  prepare 'Get Kubernetes and Garage, and build the programs' make --no-print-directory demo-programs
  export HOLDFAST_PROGRAMS=$target/programs/demo
  prepare 'Build the tests' build_tests smoke --tests
  # The site mostly waits for Garage, so it starts now. Its output is shown after that of the other tests.
  site='A site on a real API server'
  touch "$logs/$site.log"
  { timed "$site" one_suite_after_the_other || true; } >>"$logs/$site.log" 2>&1 &
  job=$!
  # These also wait much of their time. The first pipe carries nothing: it runs both commands at once, and Ctrl-C still reaches both.
  checks='Checks of the repository, and the webhook server' waiters=(holdfast-tests holdfast-webhook)
  units='Unit and property tests'
  heading "$units"
  timed "$checks" "${tests[@]}" --quiet --tests "${waiters[@]/#/--package=}" >"$logs/$checks.log" 2>&1 |
    timed "$units" "${tests[@]}" --quiet --tests --workspace "${waiters[@]/#/--exclude=}" 2>&1 | tee "$logs/$units.log"
  heading "$checks"
  cat "$logs/$checks.log"
  heading "$site"
  tail --lines=+1 --follow --pid="$job" "$logs/$site.log"
  wait "$job" || echo "$site" >>"$logs/failed"
  finish
fi

runs() { [ "${only:-$1}" = "$1" ]; }
programs() {
  if [ "$only" = lint ]; then tests/assets.sh lint; return; fi
  if runs cluster && tests/cluster/run --check-host >/dev/null; then tests/cluster/programs || return; fi
  make --no-print-directory assets
}
# It can run beside the suites, like the models.
lint() {
  # Advisories need a database that is not reachable everywhere, so the workflow checks them.
  cargo fmt --all --check && "$(tests/assets.sh path cargo-deny)" --locked check bans licenses sources &&
    nice -n 19 make --no-print-directory shellcheck clippy
}
case $only in '') steps=6 ;; lint) steps=2 ;; unit) steps=4 ;; cluster) steps=3 ;; *) echo "PART must be lint, unit or cluster." >&2; exit 2 ;; esac
[[ -z $share || $only == cluster ]] || { echo "SHARD needs PART=cluster." >&2; exit 2; }
tests/needs.sh "$([ "$only" = lint ] && echo lint || echo ci)" || exit
export HOLDFAST_PROGRAMS=$target/programs/ci HOLDFAST_GARAGE_STAND_IN=$target/programs/ci/garage
prepare 'Get the pinned programs' programs
lints='Formatting, dependencies and lints'
[ "$only" != lint ] || step "$lints" lint
[ "$only" = lint ] || prepare 'Build the programs and the tests' build_tests suites --lib --bins --test '*'
checks='Checks that need further tools' sweeps='Models and sweeps of faults'
find_marked
# The pipes carry nothing: they run both commands at once, and Ctrl-C still reaches both.
case $only in
  unit)
    heading "$checks"
    timed "$sweeps" models >"$logs/$sweeps.log" 2>&1 | timed "$checks" slow_checks 2>&1 | tee "$logs/$checks.log"
    ;;
  cluster)
    names=$(shard "${share:-1/1}" "${waiting[@]}") || exit 2
    mapfile -t waiting <<<"$names"
    heading 'Cluster suites'
    cluster_suites
    ;;
  '')
    step "$checks" slow_checks
    heading 'Cluster suites'
    timed "$lints" lint >"$logs/$lints.log" 2>&1 | timed "$sweeps" models >"$logs/$sweeps.log" 2>&1 | cluster_suites
    heading "$lints"
    cat "$logs/$lints.log"
    ;;
esac
if runs unit; then
  heading "$sweeps"
  cat "$logs/$sweeps.log"
  all_marked_ran "$logs/$checks.log" "$logs/$sweeps.log" || echo 'the marked tests' >>"$logs/failed"
fi
finish
