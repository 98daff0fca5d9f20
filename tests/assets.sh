#!/usr/bin/env bash
# Builds, once, the pinned programs that the tests run: the control plane, Garage, Flux's libraries, and the tools that check the alerts,
# the documentation and the dependencies.
#
#   tests/assets.sh tools        what `make ci` needs beside the programs of tests/programs.sh: Flux's libraries, mdBook and cargo-deny
#   tests/assets.sh lint         only cargo-deny
#   tests/assets.sh mdbook       only mdBook
#   tests/assets.sh controlplane only the control plane
#   tests/assets.sh garage [V]   only Garage V (default: the newest); `try` is another name for this
#   tests/assets.sh demo [V]     the control plane and Garage V
#   tests/assets.sh bench        the control plane, and the newest Garage as a release build
#   tests/assets.sh [soak]       the control plane, the newest and the oldest Garage, Prometheus, and the tools
#   tests/assets.sh prometheus   only Prometheus
#   tests/assets.sh cert-manager the control plane, and cert-manager's controllers for `make soak`
#   tests/assets.sh path         prints the directory, builds nothing
#   tests/assets.sh path garage [V]  prints where Garage V is or will be, by default that of conda-forge; builds nothing
#   tests/assets.sh path NAME    prints where a Rust tool, such as mdbook, is or will be, builds nothing
#
# Each asset is built in a temporary directory and renamed when it is complete, so an interrupted run can be started again.
# Installed binaries of the pinned versions are used instead: from $KUBEBUILDER_ASSETS, $GARAGE_BIN or the PATH.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
root="${XDG_CACHE_HOME:-$HOME/.cache}/garage-holdfast/assets"
# Kept until every asset is built, so that an interrupted run can resume.
go_caches="$root/.go"
# shellcheck source=tests/versions.bash
source "$here/versions.bash"
# conda-forge has both prebuilt in these versions.
declare -A crates=([cargo-deny]=0.19.0 [mdbook]=0.5.2)
declare -A crate_arguments=([mdbook]="--no-default-features --features search") # no server
what=${1:-soak}
[ "$what" != try ] || what=garage

# If the assets exist, no tools are needed and there is no need to wait for another build.
if [ "$what" = garage ] && [ -e "$root/garage-${2:-$newest_garage}/.whole" ]; then exit 0; fi
if [ "$what ${2:-} ${3:-}" = "path garage " ]; then echo "$root/conda-garage-$conda_garage/bin/garage"; exit 0; fi
if [ "$what ${2:-}" = "path garage" ]; then echo "$root/garage-$3/garage"; exit 0; fi
if [ "$what" = path ]; then echo "$root${2:+/$2-${crates[$2]}/$2}"; exit 0; fi

case $what in
  garage | lint | mdbook) "$here/needs.sh" try ;;
  *) "$here/needs.sh" demo ;;
esac

mkdir -p "$root"
# A concurrent run waits here, so that nothing is built twice. The lock is released when its owner exits.
exec 9>"$root/.lock"
if ! flock -n 9; then echo "assets: another run is building; waiting for it"; flock 9; fi
# What an interrupted run left behind.
rm -rf "$root"/.building-*

say() { printf '%s assets: %s\n' "$(date +%H:%M:%S)" "$*"; }

# existing COMMAND VERSION-REGEX VERSION-ARGS... -> prints the path of a fitting binary
existing() {
  local name=$1 want=$2 dir; shift 2
  for dir in "${KUBEBUILDER_ASSETS:-}" $(tr ':' ' ' <<<"$PATH"); do
    if [ -n "$dir" ] && [ -x "$dir/$name" ] && "$dir/$name" "$@" 2>/dev/null | grep -Eq "$want"; then echo "$dir/$name"; return 0; fi
  done
  return 1
}
existing_of_controlplane() { # existing_of_controlplane VERSION COMMAND
  local line="v${1%.*}\\."
  case $2 in
    etcd) existing etcd 'etcd Version: 3\.(6|7)' --version ;;
    helm) existing helm '^v?4\.' version --template '{{.Version}}' ;;
    kubectl) existing kubectl "$line" version --client ;;
    *) existing "$2" "$line" --version ;;
  esac
}
existing_garage() { # existing_garage VERSION
  [ -n "${GARAGE_BIN:-}" ] && "$GARAGE_BIN" --version 2>/dev/null | grep -Eq "[: v]$1( |$)"
}

# Approximate seconds on two cores, used only to show the remaining time. The first Go program builds the shared packages.
declare -A seconds=([etcd]=50 [kube-apiserver]=190 [kube-controller-manager]=60 [kube-scheduler]=20 [kubectl]=40 [helm]=40)
declare -A cost=()
todo=()
# there NAME: whether an asset exists. An older Prometheus asset contains only promtool.
there() { [ -e "$root/$1/.whole" ] && { [[ $1 != prometheus-* ]] || [ -x "$root/$1/prometheus" ]; }; }
# Its source is in this repository, and can change while the version stays.
flux_source() { cat "$here"/flux/{main.go,go.sum} | cksum; }
has_current_flux() { there "flux-$flux_version" && flux_source | cmp -s - "$root/flux-$flux_version/source"; }
plan() { there "$1" || { todo+=("$1"); cost[$1]=$2; }; }
plan_controlplane() { # plan_controlplane VERSION COMMAND...: what is there already costs nothing
  local version=$1 sum=0 name; shift
  there "controlplane-$version" && return
  for name in "$@"; do existing_of_controlplane "$version" "$name" >/dev/null || { sum=$((sum + seconds[$name])); needs_go=1; }; done
  plan "controlplane-$version" "$sum"
}
plan_garage() { if existing_garage "${1%-*}"; then plan "garage-$1" 0; else plan "garage-$1" "${2:-360}"; fi; }

controlplane_commands="kube-apiserver etcd kube-controller-manager kube-scheduler kubectl helm"
needs_go=
plan_crate() { if "$here/conda.sh" --client >/dev/null; then plan "$1-${crates[$1]}" 10; else plan "$1-${crates[$1]}" 120; fi; }
plan_prometheus() { there "prometheus-$prometheus_version" || { plan "prometheus-$prometheus_version" 300; needs_go=1; }; }
plan_tools() {
  has_current_flux || { rm -rf "${root:?}/flux-$flux_version"; plan "flux-$flux_version" 240; needs_go=1; }
  plan_crate cargo-deny
  plan_crate mdbook
}
# shellcheck disable=SC2086 # lists of words
[[ $what =~ ^(garage|lint|mdbook|prometheus|tools)$ ]] || plan_controlplane "$kube_version" $controlplane_commands
case $what in
  controlplane) ;;
  cert-manager) there "cert-manager-$cert_manager_version" || { plan "cert-manager-$cert_manager_version" 300; needs_go=1; } ;;
  lint) plan_crate cargo-deny ;;
  mdbook) plan_crate mdbook ;;
  bench) plan_garage "$newest_garage-release" 720 ;;
  demo | garage) plan_garage "${2:-$newest_garage}" ;;
  prometheus) plan_prometheus ;;
  tools) plan_tools ;;
  soak) plan_prometheus; plan_tools; plan_garage "$newest_garage"; plan_garage "$oldest_garage" ;;
  *) echo "assets: unknown argument '$what'; the top of $0 lists the known ones" >&2; exit 2 ;;
esac
has_go() { [ "$(printf '%s\n' "go$conda_go" "$(go env GOVERSION 2>/dev/null)" | sort -V | head -1)" = "go$conda_go" ]; }
if [ -n "$needs_go" ] && ! has_go; then
  if prefix=$("$here/conda.sh" "go-$conda_go" "go-nocgo=$conda_go" 9>&-); then PATH=$prefix/bin:$PATH; unset GOROOT; fi
  has_go || { echo "Go $conda_go or newer is missing. Install it (https://go.dev/doc/install), or put micromamba, mamba or conda on the PATH." >&2; exit 1; }
fi

remaining() { local sum=0 a; for a in "${todo[@]}"; do there "$a" || sum=$((sum + cost[$a])); done; echo "$(((sum + 59) / 60))"; }

# begin NAME -> prints the folder to build in
begin() { local d="$root/.building-$1-$$"; rm -rf "$d"; mkdir -p "$d"; echo "$d"; }
# whole NAME DIR: the only place where an asset gets its name
whole() { rm -rf "${root:?}/$1"; touch "$2/.whole"; mv "$2" "$root/$1"; say "$1 is ready"; }

# A heartbeat for a build that prints nothing for minutes. Its last `sleep` outlives it, and must not keep a reader of the output waiting.
tick() { local name=$1 start; start=$(date +%s); while sleep 30 >/dev/null 2>&1; do say "$name: $((($(date +%s) - start) / 60)) min; about $(remaining) min in all were left at its start"; done; }
run_ticking() { # run_ticking NAME COMMAND...
  local name=$1 log rc=0; shift
  log="$root/$name.log"
  # Children must not inherit the lock (9): one that outlived this script would block the next run.
  tick "$name" 9>&- & local ticker=$!
  "$@" >"$log" 2>&1 9>&- || rc=$?
  kill "$ticker" 2>/dev/null || true; wait "$ticker" 2>/dev/null || true
  if [ "$rc" != 0 ]; then echo "assets: building $name failed ($rc); the end of $log:" >&2; tail -30 "$log" >&2; exit 1; fi
}

go_in() { # go_in MODULE-DIR GO-ARGUMENT...
  # Uses private caches, because a control plane leaves 12 GB in them that is not needed again. The compiler collects garbage less
  # often, which otherwise takes much of its time.
  (cd "$1" && GOGC=600 GOMEMLIMIT=2GiB GOCACHE="$go_caches/build" GOMODCACHE="$go_caches/modules" CGO_ENABLED=0 \
    GOFLAGS='-mod=readonly -modcacherw' GOTOOLCHAIN=local go "${@:2}")
}
go_build() { # go_build MODULE-DIR OUT PACKAGE BINARY [LINKER-FLAGS [TAGS [COMPILER-FLAGS]]]
  go_in "$1" build -trimpath ${7:+-gcflags "all=$7"} ${6:+-tags "$6"} -ldflags "-s -w ${5:-}" -o "$2/$4" "$3"
}

controlplane() { # controlplane VERSION MODULE-DIR BINARY...
  local version=$1 module=$2 out path name; shift 2
  local stamp=k8s.io/component-base/version flags
  flags="-X $stamp.gitVersion=v$version -X $stamp.gitMajor=${version%%.*} -X $stamp.gitMinor=$(cut -d. -f2 <<<"$version") -X $stamp.gitTreeState=clean"
  flags+=" -X helm.sh/helm/v4/internal/version.version=v$helm_version"
  out=$(begin "controlplane-$version")
  for name in "$@"; do
    if path=$(existing_of_controlplane "$version" "$name"); then say "$name: taking $path"; ln -s "$path" "$out/$name"; continue; fi
    say "building $name for Kubernetes $version"
    case $name in
      etcd) run_ticking "controlplane-$version" go_build "$module" "$out" go.etcd.io/etcd/server/v3 etcd "$flags" ;;
      helm) run_ticking "controlplane-$version" go_build "$module" "$out" helm.sh/helm/v4/cmd/helm helm "$flags" ;;
      *) run_ticking "controlplane-$version" go_build "$module" "$out" "k8s.io/kubernetes/cmd/$name" "$name" "$flags" ;;
    esac
  done
  whole "controlplane-$version" "$out"
}

prometheus() {
  local asset=prometheus-$prometheus_version out name; out=$(begin "$asset")
  for name in promtool prometheus; do
    # Keep existing files, because a test may be running them.
    if [ -e "$root/$asset/.whole" ] && [ -x "$root/$asset/$name" ]; then continue; fi
    say "building $name $prometheus_version"
    # Omits cloud service discovery, which is most of the code, and the web UI. It runs for seconds, so it is not optimized.
    run_ticking "$asset" go_build "$here/prometheus" "$out" "github.com/prometheus/prometheus/cmd/$name" "$name" "" remove_all_sd "-N -l -dwarf=false"
  done
  if [ ! -e "$root/$asset/.whole" ]; then whole "$asset" "$out"; return; fi
  mv "$out"/* "$root/$asset/"
  rmdir "$out"
  say "$asset is ready"
}

cert_manager() {
  local asset=cert-manager-$cert_manager_version out; out=$(begin "$asset")
  say "building $asset"
  run_ticking "$asset" go_build "$here/cert-manager" "$out" . cert-manager "" "" "-N -l -dwarf=false"
  cp -r --no-preserve=mode "$go_caches/modules/github.com/cert-manager/cert-manager@v$cert_manager_version/deploy/crds" "$out/crds"
  whole "$asset" "$out"
}

flux() {
  local asset=flux-$flux_version out; out=$(begin "$asset")
  say "building $asset"
  run_ticking "$asset" go_build "$here/flux" "$out" . flux "" "" "-N -l -dwarf=false"
  run_ticking "$asset" go_in "$here/flux" vet -trimpath -gcflags "all=-N -l -dwarf=false" .
  flux_source >"$out/source"
  whole "$asset" "$out"
}

# The crate's binary of the same name, in OUT. The environment of an outer cargo must not leak in.
install_crate() { # install_crate CRATE VERSION OUT OPTIMIZATION [CARGO-ARGUMENT...]
  local crate=$1 version=$2 out=$3 optimization=$4 lto=off; shift 4
  # "off" would also prevent inlining between the codegen units of one crate, unlike any release build.
  [ "$optimization" != 3 ] || lto=thin
  run_ticking "$crate-$version" env -u CARGO_TARGET_DIR -u RUSTFLAGS -u CARGO_ENCODED_RUSTFLAGS \
    CARGO_PROFILE_RELEASE_LTO="$lto" CARGO_PROFILE_RELEASE_DEBUG=0 CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
    CARGO_PROFILE_RELEASE_OPT_LEVEL="$optimization" \
    cargo install "$crate" --version "$version" --locked "$@" --root "$out/install" --target-dir "$out/target"
  mv "$out/install/bin/$crate" "$out/$crate"
  rm -rf "$out/target" "$out/install"
}

garage() { # garage VERSION[-release]
  local version=${1%-*} out; out=$(begin "garage-$1")
  if existing_garage "$version"; then
    say "garage $1: taking \$GARAGE_BIN"; ln -s "$GARAGE_BIN" "$out/garage"
  elif [ "$1" = "$version-release" ]; then
    say "building garage $1"
    install_crate garage "$version" "$out" 3
  else
    say "building garage $1"
    # Optimizes only the code that is hot in tests, because optimizing everything doubles the build time. Most time is spent in the
    # Admin API, which hashes the token on each call to slow down guessing.
    local crate hot=()
    for crate in argon2 blake2 sha2 md-5; do
      # One codegen unit lets the hash inline its per-block function, which saves an eighth of its time.
      hot+=(--config "profile.release.package.$crate.opt-level=3" --config "profile.release.package.$crate.codegen-units=1")
    done
    # A node does not respond while it computes the layout. Unoptimized, that takes a second, or ten on a busy machine.
    hot+=(--config "profile.release.package.garage_rpc.opt-level=3")
    local warm=(garage_{db,net,util,api_common,api_s3,block,model,table} tokio hyper bytes serde_json rmp rmp-serde heed lmdb-master-sys
      libsodium-sys zstd-sys)
    for crate in "${warm[@]}"; do
      hot+=(--config "profile.release.package.$crate.opt-level=1")
    done
    install_crate garage "$version" "$out" 0 "${hot[@]}"
  fi
  whole "garage-$1" "$out"
}

crate() { # crate NAME
  local version=${crates[$1]} out path; out=$(begin "$1-$version")
  if path=$(existing "$1" "(^| v?)$version( |\$)" --version); then
    say "$1: taking $path"; ln -s "$path" "$out/$1"
  elif path=$("$here/conda.sh" "$1-$version" "$1=$version" 9>&-); then
    ln -s "$path/bin/$1" "$out/$1"
  else
    say "building $1 $version"
    # These run for seconds, so optimizing them costs more than it saves.
    # shellcheck disable=SC2086 # a list of words
    install_crate "$1" "$version" "$out" 0 ${crate_arguments[$1]:-}
  fi
  whole "$1-$version" "$out"
}

if [ "${#todo[@]}" -gt 0 ]; then say "to build: ${todo[*]}; about $(remaining) min on 2 cores"; fi
for asset in "${todo[@]}"; do
  # shellcheck disable=SC2086 # lists of words
  case $asset in
    "controlplane-$kube_version") controlplane "$kube_version" "$here/controlplane" $controlplane_commands ;;
    prometheus-*) prometheus ;;
    cert-manager-*) cert_manager ;;
    flux-*) flux ;;
    # No Go from here on.
    garage-*) rm -rf "$go_caches"; garage "${asset#garage-}" ;;
    *) crate "${asset%-*}" ;;
  esac
done
rm -rf "$go_caches"
say "all there: $root"
