#!/usr/bin/env bash
# Builds the programs once, as `cargo install` does: with the release profile, and without a benchmark.
#
#   image/quick.sh FOLDER    leaves garage-holdfast and kubectl-holdfast there
#   CARGO_BUILD              what builds, instead of `cargo build`
set -euo pipefail
[ $# = 1 ] || { echo "usage: $0 FOLDER" >&2; exit 2; }
mkdir -p "$1"
out=$(realpath "$1")
cd "$(dirname "$0")/.."

# Cargo reports the paths, because its configuration can move them.
messages=$(${CARGO_BUILD:-cargo build} --release --locked --package garage-holdfast --bins --message-format=json-render-diagnostics)
mapfile -t programs < <(sed -nE 's|.*"executable":"([^"]+)".*|\1|p' <<<"$messages")
install -m 755 "${programs[@]}" "$out"
