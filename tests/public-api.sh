#!/usr/bin/env bash
# Compares the public Rust API of the libraries with that of a commit, using cargo-semver-checks. Unlike the `public_paths` test, it
# also notices a changed field, method, variant, parameter count or trait implementation.
#
#   tests/public-api.sh [COMMIT]   the default is in tests/versions.bash
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=tests/versions.bash
source tests/versions.bash
baseline=${1:-$api_baseline}
git cat-file -e "$baseline^{commit}" || { echo "Commit $baseline is not in this clone. Run: git fetch --unshallow" >&2; exit 1; }
tests/assets.sh public-api
checker=$(tests/assets.sh path cargo-semver-checks)
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")/public-api
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The checker can do this itself, but it would ignore Cargo.lock and build the dependencies again for each library.
describe() { # describe CHECKOUT OUT
  rm -rf "$target/doc"
  RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS='-Z unstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow' \
    cargo doc --quiet --locked --no-deps --lib --workspace --exclude holdfast-tests --exclude holdfast-features \
    --features holdfast-reconciler/simulation --manifest-path "$1/Cargo.toml" --target-dir "$target"
  mv "$target/doc" "$2"
}
# Cargo tells the two versions of a library apart only by the times of their files, so each is a fresh copy.
mkdir "$work/old" "$work/new"
git archive "$baseline" | tar -xm -C "$work/old"
describe "$work/old" "$work/before"
git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -xm -C "$work/new"
describe "$work/new" "$work/after"

status=0
for before in "$work/before"/holdfast_*.json; do
  echo "== $(basename "$before" .json)"
  "$checker" semver-checks --release-type minor --baseline-rustdoc "$before" --current-rustdoc "$work/after/${before##*/}" || status=1
done
exit "$status"
