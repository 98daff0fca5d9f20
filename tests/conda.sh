#!/usr/bin/env bash
# Installs prebuilt programs from conda-forge into the project's cache, once.
#
#   tests/conda.sh NAME PACKAGE=VERSION...   prints the directory of the environment NAME
#   tests/conda.sh --client                  prints micromamba, mamba or conda, whichever is on the PATH
#
# Fails if the environment is not there and cannot be installed, so that the caller can compile instead.
set -euo pipefail
root="${XDG_CACHE_HOME:-$HOME/.cache}/garage-holdfast/assets"
client() { command -v micromamba || command -v mamba || command -v conda; }
if [ "$1" = --client ]; then client; exit; fi

prefix=$root/conda-$1; shift
if [ ! -e "$prefix/.whole" ]; then
  client=$(client)
  mkdir -p "$root"
  exec 9>"$root/.conda.lock"
  flock 9
fi
if [ ! -e "$prefix/.whole" ]; then
  echo "Downloading $* from conda-forge." >&2
  # An environment cannot be moved, so it is made in place and marked when it is complete.
  rm -rf "$prefix"
  # Unpacked packages are hard-linked into the environment. The package index stays for the next call.
  packages=$root/.conda-packages
  trap 'find "$packages" -mindepth 1 -maxdepth 1 ! -name cache -exec rm -rf {} +' EXIT
  mkdir -p "$packages"
  if ! CONDA_PKGS_DIRS=$packages "$client" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@" >&2 9>&-; then
    rm -rf "$prefix"
    echo "conda-forge could not provide $*." >&2
    exit 1
  fi
  touch "$prefix/.whole"
fi
echo "$prefix"
