#!/usr/bin/env bash
# Unpacks packages of the distribution into the project's cache, once, and prints their directory. It needs no root. Nothing is
# installed, because that would start the packages' services.
#
#   tests/debian.sh NAME PACKAGE...
set -euo pipefail
root="${XDG_CACHE_HOME:-$HOME/.cache}/garage-holdfast/assets"
prefix=$root/$1; shift
if [ ! -e "$prefix/.whole" ]; then
  command -v apt-get >/dev/null || { echo "apt-get is missing, so $* cannot be downloaded." >&2; exit 1; }
  mkdir -p "$root"
  exec 9>"$root/.debian.lock"
  flock 9
fi
if [ ! -e "$prefix/.whole" ]; then
  echo "Downloading $* with apt-get." >&2
  rm -rf "$prefix"
  mkdir -p "$prefix/packages/lists/partial"
  cd "$prefix/packages"
  # Package lists of its own are never out of date.
  apt=(apt-get -qq -o "Dir::State::Lists=$PWD/lists" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o "APT::Sandbox::User=$(id -un)")
  # One unreachable repository fails the update, but not necessarily the download.
  "${apt[@]}" update >&2 || true
  "${apt[@]}" download "$@" >&2
  for package in *.deb; do dpkg -x "$package" "$prefix"; done
  cd "$prefix"
  rm -rf packages
  touch .whole
fi
echo "$prefix"
