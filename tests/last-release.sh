#!/usr/bin/env bash
# Builds the programs of the last commit in tests/releases.txt, and prints the directory of its checkout.
set -euo pipefail
cd "$(dirname "$0")/.."
release=$(tail -1 tests/releases.txt)
git cat-file -e "$release^{commit}" || { echo "This clone lacks the release $release. Run: git fetch --unshallow" >&2; exit 1; }
checkout=$(realpath -m "${CARGO_TARGET_DIR:-target}")/releases/$release
mkdir -p "$checkout"
git archive "$release" | tar -x -C "$checkout"
cargo build --locked --manifest-path "$checkout/Cargo.toml" --target-dir "$checkout/target" --package garage-holdfast --bins >&2
echo "$checkout"
