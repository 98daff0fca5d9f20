#!/usr/bin/env bash
# Checks what a make target needs from the machine, before anything is built.
#
#   tests/needs.sh try|demo|lint|ci|soak
#
# `make test` needs the same as `make demo`.
#
# Missing Debian packages are installed if that needs no password (root, or `sudo -n`) and HOLDFAST_NO_INSTALL is not set.
# Otherwise the script fails and prints the one line to run.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
target=${1:?try, demo, lint, ci or soak}
# A user's PATH often lacks the directories that hold `ip` and `iptables`.
PATH=$PATH:${HOLDFAST_SBIN-/usr/sbin:/sbin}

has() { command -v "$1" >/dev/null 2>&1; }
stop() { printf '%s Run:\n\n  %s\n\n' "$1" "$2" >&2; exit 1; }

[ "$(uname -s)" = Linux ] || { echo "The tests and demos need Linux; this is $(uname -s)." >&2; exit 1; }
has cargo || stop "Rust is missing." "curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh"

declare -A packages=()
missing=()
need() { # need PACKAGE COMMAND...
  local package=$1 name; shift
  for name in "$@"; do has "$name" || { missing+=("$name"); packages[$package]=1; }; done
}
need_faketime() {
  compgen -G '/usr/lib*/faketime/libfaketime.so.1' >/dev/null || compgen -G '/usr/lib*/*/faketime/libfaketime.so.1' >/dev/null ||
    { missing+=(libfaketime); packages[faketime]=1; }
}

need build-essential cc
need util-linux flock
case $target in
  lint) ;;
  try) need util-linux setpriv ;;
  demo | ci | soak) need util-linux setpriv unshare nsenter; need iproute2 ip ;;
  *) echo "needs: unknown target '$target'" >&2; exit 2 ;;
esac
if [[ $target =~ ^(lint|ci)$ ]]; then need git git; need shellcheck shellcheck; fi
if [[ $target =~ ^(ci|soak)$ ]]; then
  need bsdutils script
  need_faketime
  need busybox busybox
  need jq jq
  need lua5.1 lua5.1
  if why=$("$here/cluster/run" --check-host); then
    need iptables iptables
    need conntrack conntrack
    need e2fsprogs mkfs.ext4
    need openssl openssl
  elif [ "${HOLDFAST_KUBELET:-}" = required ]; then
    echo "The suite on real kubelets is required (HOLDFAST_KUBELET), but cannot run: $why" >&2
    exit 1
  else
    echo "The suite on real kubelets will be skipped: $why"
  fi
fi

[ "$target" != soak ] || { need sqlite3 sqlite3; need valgrind valgrind; }

as_root=() sudo=
[ "$(id -u)" = 0 ] || { as_root=(sudo -n); sudo='sudo '; }
wanted=("${!packages[@]}")
if [ "${#wanted[@]}" -gt 0 ] && [ -z "${HOLDFAST_NO_INSTALL:-}" ] && has apt-get && "${as_root[@]}" true 2>/dev/null; then
  echo "Installing ${wanted[*]} with apt-get (HOLDFAST_NO_INSTALL=1 prevents this)."
  # One unreachable repository fails the update, but not necessarily the installation.
  "${as_root[@]}" apt-get update -qq || true
  if "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -qqy --no-install-recommends "${wanted[@]}"; then missing=(); fi
fi
if [ "${#missing[@]}" -gt 0 ]; then
  elsewhere=
  has apt-get || elsewhere=" The package names below are Debian's."
  stop "Missing: ${missing[*]}.$elsewhere" "${sudo}apt-get install ${wanted[*]}"
fi

if [[ $target =~ ^(lint|ci)$ ]] && ! { cargo fmt --version && cargo clippy --version; } >/dev/null 2>&1; then
  { [ -z "${HOLDFAST_NO_INSTALL:-}" ] && has rustup && rustup component add rustfmt clippy; } ||
    stop "rustfmt or clippy is missing." "rustup component add rustfmt clippy"
fi

if [[ $target =~ ^(demo|ci|soak)$ ]] && ! unshare --user --map-root-user --mount --net --pid --fork true 2>/dev/null; then
  setting=user.max_user_namespaces=10000
  [ "$(cat /proc/sys/kernel/unprivileged_userns_clone 2>/dev/null)" != 0 ] || setting=kernel.unprivileged_userns_clone=1
  [ "$(cat /proc/sys/kernel/apparmor_restrict_unprivileged_userns 2>/dev/null)" != 1 ] || setting=kernel.apparmor_restrict_unprivileged_userns=0
  stop "This user may not create user namespaces. A container must be privileged for that." "${sudo}sysctl -w $setting"
fi
