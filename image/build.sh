#!/usr/bin/env bash
# Builds what is released: guided by a profile of the webhooks under load, from which the compiler learns what an
# admission and a long list run through. Takes two fully optimized builds and a minute of load; image/quick.sh is the
# alternative for an installation.
#
#   image/build.sh FOLDER    leaves garage-holdfast, kubectl-holdfast and serving (the benchmark, built alike) there
#   PLAIN=1                  without a profile; so too where the compiler's llvm-tools are not to be had
#   CARGO_BUILD              what builds, instead of `cargo build`
set -euo pipefail
[ $# = 1 ] || { echo "usage: $0 FOLDER" >&2; exit 2; }
mkdir -p "$1"
out=$(realpath "$1")
cd "$(dirname "$0")/.."
host=$(rustc -vV | sed -n 's/^host: //p')
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")/guided

# For a named target, so that nothing that only builds is profiled. The benchmark is built each time: a profile fits only
# what has the same features.
build() { # build COMPILER-FLAG [CARGO-ARGUMENT...]: sets programs[NAME]
  local said name program
  said=$(RUSTFLAGS="${RUSTFLAGS:-} --cfg holdfast_release $1" ${CARGO_BUILD:-cargo build} --profile optimized --locked --target "$host" --target-dir "$target" \
    --package garage-holdfast --package holdfast-webhook "${@:2}" --bench serving --message-format=json-render-diagnostics)
  # As cargo tells: what it finds built already is not the newest of its files.
  while read -r name program; do programs[$name]=$program; done < <(
    sed -nE 's|.*"name":"(garage-holdfast\|kubectl-holdfast\|serving)".*"executable":"([^"]+)".*|\1 \2|p' <<<"$said")
}
declare -A programs=()

tools=$(rustc --print sysroot)/lib/rustlib/$host/bin
if [ -z "${PLAIN:-}" ] && [ ! -x "$tools/llvm-profdata" ]; then
  rustup component add llvm-tools || true
  if [ ! -x "$tools/llvm-profdata" ]; then
    echo "image: built without a profile: $tools/llvm-profdata is missing and 'rustup component add llvm-tools' does not bring it" >&2
    PLAIN=1
  fi
fi

guide=
if [ -z "${PLAIN:-}" ]; then
  profile=$target/profile
  build "-Cprofile-generate=$profile"
  # A new profile has everything built anew, so that of unchanged webhooks is kept.
  merged=$profile-$(cat "${programs[serving]}" image/build.sh | sha256sum | cut -c 1-16).profdata
  if [ ! -e "$merged" ]; then
    rm -rf "$profile"
    # Its figures are those of an instrumented build.
    "${programs[serving]}" 3 --rounds 1 >/dev/null
    "$tools/llvm-profdata" merge -o "$profile.merging" "$profile"
    mv "$profile.merging" "$merged"
  fi
  guide=-Cprofile-use=$merged
fi
build "$guide" --bins
install -m 755 "${programs[garage-holdfast]}" "${programs[kubectl-holdfast]}" "${programs[serving]}" "$out"
mv "$out/$(basename "${programs[serving]}")" "$out/serving"
