#!/usr/bin/env bash
# Copies the loader and the shared libraries of programs into the root directory of an image.
#
#   image/libraries.sh ROOT PROGRAM...
#
# Every library goes beside libc. An image has neither ld.so.conf nor LD_LIBRARY_PATH, so its loader would not find a library in
# another directory, such as the libgcc of a compiler in /opt.
set -euo pipefail
export LC_ALL=C
root=$1; shift
for program in "$@"; do
  linked=$(ldd "$program")
  if grep -q 'not found' <<<"$linked"; then echo "image: $program lacks libraries: $linked" >&2; exit 1; fi
  directory=$(sed -nE 's|^\s*libc\.\S+ => (/.*)/[^/]+ \(0x.*|\1|p' <<<"$linked")
  # The lines are `NAME => FILE (ADDRESS)` for a library, and `PATH [=> FILE] (ADDRESS)` for the loader.
  sed -E 's/ \(0x[0-9a-f]+\)$//' <<<"$linked" | while read -r name _ file; do
    if [[ $name == /* ]]; then
      install -D -m 755 "${file:-$name}" "$root$name"
    elif [ -n "$file" ]; then
      install -D -m 755 "$file" "$root$directory/$name"
    fi
  done
done
