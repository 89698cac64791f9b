#!/bin/bash
# incus.sh: moves instances and volumes in from the Incus of Debian 13, as exports and as copies. Needs root.
# PROGRAMS=DIR uses the lxd and lxc of a directory instead of building them.
. "$(dirname "$0")/../common.sh"
[ $# = 0 ] || { echo "Usage: [PROGRAMS=DIR] $0" >&2 && exit 2; }
export DEBIAN=13
. tests/scripts/cached.sh

[ -n "${PROGRAMS-}" ] || build

# The hosts see this directory as /srv.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
bash "$here/scripts/image.sh" "$work"
cp "${PROGRAMS:-$target/debug}"/{lxd,lxc} "$here"/scripts/incus/{fill,check}.sh "$work"

root=$(cached incus incus/root.sh)
root=$root work=$work unshare --net --pid --mount-proc --kill-child bash "$here/scripts/incus/run.sh"
echo "Moving in from Incus has passed after $SECONDS s" >&2
