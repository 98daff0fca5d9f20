#!/usr/bin/env bash
# Finds the programs that `make try`, `make demo`, `make test` and `make ci` run, and links them into one directory.
#
#   tests/programs.sh try|demo|ci DIRECTORY [GARAGE-VERSION]
#
# For each program, in this order:
#   1. any supported version that is installed: $GARAGE_BIN or $KUBEBUILDER_ASSETS, what tests/assets.sh built, the PATH;
#   2. the build of conda-forge, if micromamba, mamba or conda is on the PATH;
#   3. the version that `make soak` pins, compiled by tests/assets.sh.
#
# `ci` leaves out the first, so that it tests the same versions on every machine. Its Garage is a copy with a cheap Argon2, and its
# Prometheus is the distribution's.
#
# The files garage.version and kubernetes.version in DIRECTORY name the versions.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
target=${1:?try, demo or ci} links=${2:?a directory} asked=${3:-}
# shellcheck source=tests/versions.bash
source "$here/versions.bash"
assets=$("$here/assets.sh" path)

# version PROGRAM: prints x.y.z, or fails if the program does not run or does not tell.
version() {
  local text package
  [ -x "$1" ] || return 1
  case $2 in
    helm) text=$("$1" version --template '{{.Version}}') ;;
    kubectl) text=$("$1" version --client) ;;
    prometheus | promtool) text=$("$1" --version 2>&1) ;;
    *) text=$("$1" --version) ;;
  esac 2>/dev/null || return 1
  [[ ${text%%$'\n'*} =~ [0-9]+\.[0-9]+\.[0-9]+ ]] && { echo "${BASH_REMATCH[0]}"; return; }
  # The Garage of conda-forge reports a commit. Its environment records the version.
  package=$(compgen -G "$(dirname "$(realpath "$1")")/../conda-meta/$2-[0-9]*.json") || return 1
  [[ ${package##*/} =~ [0-9]+\.[0-9]+\.[0-9]+ ]] && echo "${BASH_REMATCH[0]}"
}
at_least() { [ "$(printf '%s\n' "$1" "$2" | sort -V | head -1)" = "$2" ]; }
supported() { # supported NAME VERSION
  case $1 in
    garage) [[ $2 == 2.* && ${asked:-$2} == "$2" ]] ;;
    etcd) [[ $2 == 3.* ]] && at_least "$2" 3.4.0 ;;
    helm) [[ $2 == [34].* ]] && at_least "$2" 3.14.0 ;;
    prometheus | promtool) at_least "$2" "$oldest_prometheus" ;;
    *) at_least "$2" "${oldest_supported_kubernetes%.*}.0" ;;
  esac
}
link() { # link NAME PROGRAM: fails unless it is a supported version
  local found
  found=$(version "$2" "$1") && supported "$1" "$found" || return 1
  ln -sfn "$(realpath "$2")" "$links/$1"
  echo "$found" >"$links/$1.version"
}
# take DIRECTORY NAME...: all of these programs from one directory, so that the parts of Kubernetes match.
take() {
  local directory=$1 name; shift
  [ -n "$directory" ] || return 1
  for name in "$@"; do link "$name" "$directory/$name" || return 1; done
  echo "Using $1 $(cat "$links/$1.version") from $directory."
}
installed() { # installed FIRST-DIRECTORIES NAME...
  local directories directory
  [ "$target" != ci ] || return 1
  IFS=: read -ra directories <<<"$1:$PATH"; shift
  for directory in "${directories[@]}"; do take "$directory" "$@" && return; done
  return 1
}
prebuilt() { # prebuilt ENVIRONMENT 'PACKAGE...' NAME...
  local prefix
  # shellcheck disable=SC2086 # a list of words
  prefix=$("$here/conda.sh" "$1" $2) && take "$prefix/bin" "${@:3}"
}
compiling() { # compiling WHAT MINUTES HOW-TO-INSTALL
  printf '%s\n' "$1 was not found, so it is compiled now: about $2 minutes on 2 cores, once." \
    "To avoid that, press Ctrl-C and put micromamba, mamba or conda on the PATH, or $3." \
    "See docs/src/internals/demo-programs.md."
}

garage() {
  local pinned=${asked:-$newest_garage}
  if [ -n "${GARAGE_BIN:-}" ] && [ "$target" != ci ]; then
    link garage "$GARAGE_BIN" && { echo "Using garage $(cat "$links/garage.version") from \$GARAGE_BIN."; return; }
    echo "Ignoring \$GARAGE_BIN: $GARAGE_BIN does not report Garage ${asked:-2.x}."
  fi
  installed "$assets/garage-$pinned" garage && return
  [ "${asked:-$conda_garage}" = "$conda_garage" ] && prebuilt "garage-$conda_garage" "garage=$conda_garage" garage && return
  if [ -z "$asked" ]; then
    compiling Garage 6 "set GARAGE_BIN to any Garage 2.x"
  else
    echo "Garage $asked is compiled now: about 6 minutes on 2 cores, once. To avoid that, press Ctrl-C and set GARAGE_BIN to that version."
  fi
  "$here/assets.sh" garage "$pinned"
  take "$assets/garage-$pinned" garage
}

control_plane() { # control_plane ENVIRONMENT 'PACKAGE...' NAME...
  local built=$assets/controlplane-$kube_version
  installed "${KUBEBUILDER_ASSETS:-}:$built" "${@:3}" || prebuilt "$@" && return
  compiling "$3" 8 "put the control plane into \$KUBEBUILDER_ASSETS"
  "$here/assets.sh" controlplane
  take "$built" "${@:3}"
}

prometheus() {
  local prefix
  # Only newer distributions have promtool in a package of its own.
  prefix=$("$here/debian.sh" debian-prometheus '~n^prometheus$' '~n^promtool$') && take "$prefix/usr/bin" prometheus promtool && return
  "$here/assets.sh" prometheus
  take "$assets/prometheus-$prometheus_version" prometheus promtool
}

# Garage hashes the admin token with Argon2 at each call, which takes 30 ms or more and would be most of its work in a test. It has no
# setting for that. In this copy, the library's default parameters (19,456 KiB, 2 passes, 1 lane) are the smallest ones (8 KiB, 1, 1).
cheap_argon2() {
  local original copy=$links/garage.new
  original=$(readlink "$links/garage")
  LC_ALL=C sed 's/\x00\x4c\x00\x00\x02\x00\x00\x00\x01\x00\x00\x00/\x08\x00\x00\x00\x01\x00\x00\x00\x01\x00\x00\x00/g' "$original" >"$copy"
  if cmp -s "$original" "$copy"; then echo "The parameters of Argon2 were not found in $original, so the suites need more CPU time."; fi
  chmod +x "$copy"
  mv "$copy" "$links/garage"
}

mkdir -p "$links"
if [ "$target" != try ]; then
  control_plane "kubernetes-$conda_kubernetes" "kubernetes-server=$conda_kubernetes kubernetes-client=$conda_kubernetes" \
    kube-apiserver kube-controller-manager kube-scheduler
  cp "$links/kube-apiserver.version" "$links/kubernetes.version"
  # Preferably the kubectl that came with the API server.
  take "$(dirname "$(readlink "$links/kube-apiserver")")" kubectl ||
    control_plane "kubectl-$conda_kubernetes" "kubernetes-client=$conda_kubernetes" kubectl
  control_plane "etcd-$conda_etcd" "etcd=$conda_etcd" etcd
  control_plane "helm-$conda_helm" "kubernetes-helm=$conda_helm" helm
fi
garage
if [ "$target" = ci ]; then prometheus; cheap_argon2; fi
