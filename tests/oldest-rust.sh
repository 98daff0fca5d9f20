#!/usr/bin/env bash
# Builds what `make try` and `make demo` build, with the oldest Rust that Cargo.toml names. The toolchain comes from rustup if it is
# installed there, and otherwise from conda-forge.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(sed -nE 's/^rust-version = "(.*)"$/\1/p' Cargo.toml).0
if rustup toolchain list 2>/dev/null | grep -q "^$version-"; then
  export RUSTUP_TOOLCHAIN=$version
else
  prefix=$(tests/conda.sh "rust-$version" "rust=$version")
  PATH=$prefix/bin:$PATH
fi
rustc --version | grep -F "rustc $version "
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-target}/oldest-rust
cargo build --locked --workspace --bins --features holdfast-standalone/try
for program in garage-holdfast kubectl-holdfast; do "$CARGO_TARGET_DIR/debug/$program" --version; done
