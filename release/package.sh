#!/usr/bin/env bash
# Assembles the files of a release: an archive of both programs for each platform, the chart, the Krew manifest and their checksums.
#
#   release/package.sh PROGRAMS OUT
#
#   PROGRAMS     has a directory OS-ARCH for each platform, such as linux-amd64, with garage-holdfast and kubectl-holdfast
#   OUT          receives the files; whatever it holds already, such as an SBOM, gets a checksum too
#   REPOSITORY   the GitHub repository that publishes them, as OWNER/NAME
set -euo pipefail
[ $# = 2 ] || { echo "usage: $0 PROGRAMS OUT" >&2; exit 2; }
fail() { echo "$0: $1" >&2; exit 1; }
programs=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "$0")/.."

home=https://github.com/${REPOSITORY:?set it to the GitHub repository that publishes the release, as OWNER/NAME}
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)
for key in version appVersion; do
  grep -qxF "$key: $version" charts/garage-holdfast/Chart.yaml || fail "$key in Chart.yaml is not $version, the version in Cargo.toml"
done

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
platforms=
for directory in "$programs"/*/; do
  platform=$(basename "$directory")
  [[ $platform =~ ^(linux|darwin)-(amd64|arm64)$ ]] || fail "$directory is not named after a platform, such as linux-amd64"
  # Workflow artifacts lose their file modes.
  install -m 755 "$directory/garage-holdfast" "$directory/kubectl-holdfast" "$stage"
  install -m 644 LICENSE "$stage"
  archive=garage-holdfast-$version-$platform.tar.gz
  tar -C "$stage" --owner=0 --group=0 --numeric-owner --mtime="@${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}" \
    -cf - LICENSE garage-holdfast kubectl-holdfast | gzip -n >"$out/$archive"
  platforms+="
    - selector:
        matchLabels: {os: ${platform%-*}, arch: ${platform#*-}}
      uri: $home/releases/download/v$version/$archive
      sha256: \"$(sha256sum <"$out/$archive" | cut -d ' ' -f 1)\"
      files:
        - {from: kubectl-holdfast, to: .}
        - {from: LICENSE, to: .}
      bin: kubectl-holdfast"
done

# Krew requires the file to be named after the plugin.
cat >"$out/holdfast.yaml" <<MANIFEST
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: holdfast
spec:
  version: v$version
  homepage: $home
  shortDescription: Replace the disks of a Garage cluster safely
  description: |
    Shows the state of the Garage S3 clusters that the garage-holdfast operator
    runs, verifies their redundancy, and takes members out of service.
  platforms:$platforms
MANIFEST

helm package charts/garage-holdfast --destination "$out" >/dev/null

cd "$out"
rm -f SHA256SUMS
sums=$(sha256sum -- *)
echo "$sums" | tee SHA256SUMS
