# shellcheck shell=sh
# The script of `kubectl holdfast restore-snapshot`. script.rs drops the comments. Needs only what busybox has.
# Arguments: the metadata directory, the snapshot directory, the engine, a snapshot or nothing, the oldest name that may be
# restored or nothing, the latest start in seconds since the epoch, `restore` or `list`, and the file for the result.
set -eu
export LC_ALL=C
meta=$1 snapshots=$2 engine=$3 wanted=$4 oldest=$5 start_by=$6 action=$7 result=$8
database=$meta/db.$engine staging=$meta/restoring aside=$meta/damaged-incomplete
say() { printf '%s\n' "$1" | tee -a "$result"; }
refuse() { say "Nothing was changed. $1"; exit "${refused:-1}"; }
digits() { printf %s "$1" | tr -cd 0-9; }
# The bytes of a file at an offset, as decimal numbers of a width.
numbers() { od -An -v -t "u$2" -j "$3" -N "$4" "$1" 2>/dev/null; }
# Garage 2.0 names the copy of an LMDB database data.mdb.
file_of() { if [ "$engine" = lmdb ] && [ -f "$1/data.mdb" ]; then echo "$1/data.mdb"; else echo "$1/db.$engine"; fi; }
# A failed snapshot leaves its file behind. Both formats begin with their page size and their number of pages.
is_complete() {
  [ -f "$1" ] && [ ! -s "$1-journal" ] || return 1
  size=$(stat -c %s "$1")
  [ "$size" -ge 1024 ] || return 1
  if [ "$engine" = lmdb ]; then
    [ "$(digits "$(numbers "$1" 4 16 4)")" = 3203383518 ] || return 1
    page=$(digits "$(numbers "$1" 4 40 4)")
    last=$(digits "$(numbers "$1" 4 $((page + 136)) 4)")
    [ -n "$last" ] && [ "$last" -gt 1 ] && [ "$size" -ge $(((last + 1) * page)) ]
  else
    [ "$(head -c 15 "$1" | tr -d '\0')" = 'SQLite format 3' ] || return 1
    # shellcheck disable=SC2046
    set -- $(numbers "$1" 1 16 2) $(numbers "$1" 1 28 4)
    page=$(($1 * 256 + $2)) pages=$(((($3 * 256 + $4) * 256 + $5) * 256 + $6))
    [ "$page" != 1 ] || page=65536
    [ "$pages" -gt 1 ] && [ "$size" -ge $((pages * page)) ]
  fi
}
# Gives the database that was moved aside its final name.
keep_aside() {
  [ -d "$aside" ] || return 0
  number=$(date +%s)
  while [ -e "$meta/damaged-$number" ]; do number=$((number + 1)); done
  mv "$aside" "$meta/damaged-$number"
  say "The previous database is in damaged-$number in the metadata directory."
}

# A Pod that was left waiting must not run when Garage next stops.
[ "$(date +%s)" -le "$start_by" ] || refuse "The Pod started too late. Check the clock of its Node, and run the command again."
[ -e "$meta/node_key" ] || refuse "The metadata directory has no identity. Mount the member's metadata disk."

newest='' newest_size=0 largest=0
for directory in "$snapshots"/[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9]:[0-9][0-9]:[0-9][0-9]Z; do
  is_complete "$(file_of "$directory")" || continue
  newest=${directory##*/} newest_size=$size
  [ "$size" -le "$largest" ] || largest=$size
  say "Snapshot $newest has $size bytes."
done
[ -n "$newest" ] || refuse "$snapshots has no complete $engine snapshot. Use \`kubectl holdfast disk --new database\` instead."
name=${wanted:-$newest}
file=$(file_of "$snapshots/$name")
is_complete "$file" || refuse "$name is not a complete $engine snapshot. Choose another with --snapshot."
[ -n "$wanted" ] || [ $((newest_size * 2)) -ge "$largest" ] ||
  refuse "The newest snapshot has less than half the size of another, so it may be of an emptied database. Choose one with --snapshot."
[ -z "$oldest" ] || [ "$(digits "$name")" -ge "$(digits "$oldest")" ] ||
  refuse "Snapshot $name is older than 24 hours, so deleted objects could return on all members. Use \`kubectl holdfast disk --new database\` instead, or add --allow-old."
if [ "$action" != restore ]; then
  say "Snapshot $name would be restored."
  exit 0
fi

target=$database
[ "$engine" != lmdb ] || target=$database/data.mdb
rm -rf "$staging"
if [ ! -e "$database-wal" ] && cmp -s "$file" "$target"; then
  keep_aside
  say "Snapshot $name is already restored."
  exit 0
fi
free=$(df -Pk "$meta" | awk 'NR == 2 { print $4 }')
[ "$free" -gt $((size / 1024)) ] ||
  refuse "The copy needs $((size / 1024 + 1)) KiB on the metadata disk, which has $free KiB free. Enlarge the disk."

# The database stays in place until its successor is on the disk.
copy=$staging${target#"$meta"}
mkdir -p "${copy%/*}"
cp "$file" "$copy"
[ "$(id -u)" != 0 ] || [ "$(stat -c %u "$file")" = 0 ] || chown -R "$(stat -c %u:%g "$file")" "$staging"
sync "$copy" 2>/dev/null || sync
# An interrupted run has moved a database aside, and Garage has created another since.
[ ! -e "$database" ] || [ ! -e "$aside/db.$engine" ] || keep_aside
for old in "$database" "$database-wal" "$database-shm" "$database-journal"; do
  [ -e "$old" ] || continue
  mkdir -p "$aside"
  mv "$old" "$aside"
done
mv "$staging/db.$engine" "$database"
rmdir "$staging"
keep_aside
sync "$meta" 2>/dev/null || sync
say "Snapshot $name is restored."
