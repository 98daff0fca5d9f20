# shellcheck shell=sh
# Sets the metadata of a pool member aside for a rolling rebuild, or puts it back. script.rs drops the comments. Needs only what busybox has.
# Arguments: `aside` or `back`, the metadata directory, the member's identity, and the name of the subdirectory.
set -eu
action=$1 meta=$2 identity=$3 aside=$2/$4
refuse() { printf 'Nothing was changed. %s\n' "$1" >&2; exit "${refused:-1}"; }
has_identity() { [ -e "$1" ] && [ "$(od -An -v -t x1 "$1" | tr -d ' \n')" = "$identity" ]; }

# The key leaves first and returns last, so the old identity never starts without its database.
if [ "$action" = back ]; then
  [ -e "$aside/node_key" ] || exit 0
  [ ! -e "$meta/node_key" ] || refuse "Garage has already created a new identity in the metadata directory."
  for entry in "$aside"/*; do
    [ "${entry##*/}" = node_key ] || mv "$entry" "$meta/"
  done
  sync
  mv "$aside/node_key" "$meta/"
  rmdir "$aside"
  sync
  exit 0
fi

if [ -e "$meta/node_key" ]; then
  has_identity "$meta/node_key.pub" || refuse "The metadata directory does not have the identity $identity."
  [ ! -e "$aside/node_key" ] || refuse "$4 in the metadata directory already has an identity."
  used=$(du -sk "$meta"/db.* | awk '{ sum += $1 } END { print sum + 0 }')
  free=$(df -Pk "$meta" | awk 'NR == 2 { print $4 }')
  [ "$free" -gt "$used" ] || refuse "The new database may need $used KiB beside the old one, but the metadata disk has $free KiB free."
  mkdir -p "$aside"
  mv "$meta/node_key" "$aside/"
  sync
else
  [ -e "$aside/node_key" ] || refuse "The metadata directory has no identity. Mount the member's metadata disk."
fi
# The marker file is hidden, so it stays.
for entry in "$meta"/*; do
  case ${entry##*/} in lost+found | before-rebuild-*) continue ;; esac
  mv "$entry" "$aside/"
done
sync
