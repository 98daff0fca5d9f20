#!/usr/bin/env bash
# Compares the public Rust API of the libraries with that of each commit in tests/releases.txt, using cargo-semver-checks. The
# differences must be exactly those in tests/api-differences.txt. Unlike the `public_paths` test, it also notices a changed field,
# method, variant, parameter count or trait implementation.
#
#   tests/public-api.sh [last]   `last` compares only with the newest release
set -euo pipefail
cd "$(dirname "$0")/.."
export LC_ALL=C
list=tests/releases.txt accepted=tests/api-differences.txt
stop() { echo "$1" >&2; exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

[ "$(git rev-parse --is-shallow-repository)" = false ] || stop "This clone lacks the releases. Run: git fetch --unshallow"
git log --patch --no-color --format= -- "$list" | sed -nE 's/^\+([0-9a-f]+)$/\1/p' | while read -r release; do
  grep -qx "$release" "$list" || stop "The release $release was removed from $list. Restore it."
done
mapfile -t releases < <(grep '^[^#]' "$list")
case ${1:-} in
  '') only= ;;
  last) releases=("${releases[-1]}"); only=${releases[0]::8} ;;
  *) stop "Usage: tests/public-api.sh [last]" ;;
esac
tests/assets.sh public-api
checker=$(tests/assets.sh path cargo-semver-checks)
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")/public-api

# The checker can do this itself, but it would ignore Cargo.lock and build the dependencies again for each library.
describe() { # describe NAME <ARCHIVE: writes the API of each library to $work/NAME/api
  mkdir "$work/$1"
  # Cargo tells two versions of a library apart only by the times of their files, so each is a fresh copy.
  tar -xm -C "$work/$1"
  rm -rf "$target/doc"
  RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS='-Z unstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow' \
    cargo doc --quiet --locked --no-deps --lib --workspace --exclude holdfast-tests --exclude holdfast-features \
    --features holdfast-reconciler/simulation --manifest-path "$work/$1/Cargo.toml" --target-dir "$target"
  mv "$target/doc" "$work/$1/api"
}

# One line for each finding of the checker. It omits what unrelated edits change: source locations, the positions of variants, and the
# names of private fields.
findings() { # findings PREFIX <REPORT
  awk -v prefix="$1" '/^--- / { lint = $3; listed = 0 } listed && sub(/^  /, "") { print prefix, lint, $0 } /^Failed in:/ { listed = 1 }' |
    sed -E 's/,? (previously )?(in|at) (file )?[^ ]+:[0-9]+//g; s/ [0-9]+ -> [0-9]+$//; s/ moved from position .*//
      s/(adds_private_field:) field (\w+)\..*/\1 \2/'
}

compare() { # compare RELEASE LIBRARY
  local ended=0
  "$checker" semver-checks --color never --release-type minor --baseline-rustdoc "$work/$1/api/$2.json" \
    --current-rustdoc "$work/current/api/$2.json" >"$work/report" 2>"$work/log" || ended=$?
  findings "${1::8} ${2#holdfast_}" <"$work/report" | tee "$work/findings"
  # The checker exits with 100 if it has found differences.
  if [ "$ended" = 0 ] || { [ "$ended" = 100 ] && [ -s "$work/findings" ]; }; then return; fi
  cat "$work/report" "$work/log" >&2
  stop "$2 could not be compared with $1."
}

git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | describe current
for release in "${releases[@]}"; do
  echo "Comparing with ${release::8}."
  git archive "$release" | describe "$release"
  for library in "$work/$release"/api/holdfast_*.json; do compare "$release" "$(basename "$library" .json)" >>"$work/found"; done
done
sort -u -o "$work/found" "$work/found"
awk -v only="$only" '/^[^#]/ { split($1, of, ","); for (at in of) if (only == "" || of[at] == only) { $1 = of[at]; print } }' "$accepted" |
  sort -u >"$work/accepted"

status=0
report() { # report HEADING FILE OTHER: the lines that only FILE has, in the format of the accepted differences
  local lines
  lines=$(comm -23 "$2" "$3" | awk '{ release = $1; $1 = ""; of[$0] = of[$0] "," release } END { for (it in of) print substr(of[it], 2) it }' | sort)
  [ -z "$lines" ] || { printf '\n%s\n%s\n' "$1" "$lines"; status=1; }
}
report "These differences are new. Restore the API, or add an intended difference to $accepted:" "$work/found" "$work/accepted"
report "These differences no longer exist. Remove them from $accepted:" "$work/accepted" "$work/found"
[ "$status" != 0 ] || echo "The API has only the accepted differences."
exit "$status"
