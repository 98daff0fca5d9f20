# shellcheck shell=sh disable=SC2154,SC3013
# The steps of `kubectl holdfast disk`. script.rs drops the comments, sets $node to the path at which the Node's root directory is
# visible (empty on the Node itself), and appends the calls. Needs only what busybox has.
set -eu
refuse() { printf 'Nothing was changed. %s\n' "$1" >&2; exit "${refused:-1}"; }
# A field of the mount that contains a directory: 1 is its ID, 3 its device. Unlike st_dev, the device is the same for all
# subvolumes of one btrfs.
mount_of() {
  awk -v field="$1" '$1 == "mnt_id:" { id = $2 } NR != FNR && $1 == id { print $field; found = 1 } END { exit !found }' \
    /proc/self/fdinfo/3 /proc/self/mountinfo 3<"$2" || refuse "The file system of $2 cannot be determined."
}
# A Job does not see the Node's processes; its scheduling rules keep it apart from Garage.
require_stopped() {
  for process in /proc/[0-9]*; do
    if read -r name 2>/dev/null <"$process/comm" && [ "$name" = garage ] && [ "$process/root/data/metadata" -ef "$1" ]; then
      refuse "Garage is running on $1. Hold the member first."
    fi
  done
}
# Image-based systems such as Talos keep their writable state in /var, apart from /. A mount point on another file system than
# these is recognized only by its line in fstab.
require_disk() {
  advice="Mount the disk first. If this is intended, add --allow-system-disk $1"
  existing=$1
  while [ ! -d "$existing" ]; do existing=$(dirname "$existing"); done
  device=$(mount_of 3 "$existing")
  for system in / /usr /var /var/lib /var/lib/kubelet /run /tmp /media; do
    [ -d "$node$system" ] || continue
    other=$(mount_of 3 "$node$system")
    [ "$device" != "$other" ] || refuse "No disk is mounted for $1: it is on the same file system as $system. $advice"
  done
  [ -f "$node/etc/fstab" ] || return 0
  while read -r source point _ || [ -n "$source" ]; do
    case $source:$point in \#* | *: | *:/) continue ;; esac
    point=$(printf '%s' "$point" | sed 's/\\040/ /g')
    case $1/ in "${point%/}"/*) ;; *) continue ;; esac
    [ -d "$node$point" ] && [ "$(mount_of 1 "$node$point")" != "$(mount_of 1 "$node$point/..")" ] ||
      refuse "No disk is mounted for $1: /etc/fstab lists $point, which is not mounted. $advice"
  done <"$node/etc/fstab"
}
require_identity() {
  [ -e "$1/node_key" ] || refuse "$1 contains no identity of a member. Mount the old metadata disk, or use --new all."
}
require_no_identity() {
  [ ! -e "$1/node_key" ] || refuse "The old metadata disk is still mounted at $1. Mount the new one first."
}
# The name of a block begins with 64 hexadecimal digits.
require_unused() {
  used="$1 contains files of Garage, so it is not a new disk. A proof would delete its blocks. Mount an empty disk, or see 'A data disk stays' in the manual."
  for name in node_key garage-marker db.lmdb db.sqlite db.fjall; do
    [ ! -e "$1/$name" ] || refuse "$used"
  done
  for directory in "$1"/[0-9a-f][0-9a-f]/[0-9a-f][0-9a-f]; do
    for file in "$directory"/*; do
      name=${file##*/}
      digits=${name%%[!0-9a-f]*}
      [ "${#digits}" != 64 ] || refuse "$used"
    done
  done
}
# The member may go back to any of its earlier disks, so their records stay.
forget_data() {
  [ -e "$1/data_layout" ] || return 0
  cat "$1/data_layout" >>"$1/data_layout.replaced"
  chmod a+r "$1/data_layout.replaced"
  rm "$1/data_layout"
}

mark() { [ -e "$1/.garage-volume-id" ] || touch "$1/.garage-volume-id"; }
move_database() {
  old=$1/damaged-$(date +%s)
  set -- "$1"/db.*
  [ -e "$1" ] || refuse "There is no database at $1."
  mkdir "$old"
  mv "$@" "$old"
  printf 'The database is now in %s\n' "$old"
}
