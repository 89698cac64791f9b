#!/bin/bash
# disks.sh FOLDER STEP ARGUMENT…: manages the disks of a simulated host. Each is a file in FOLDER, mounted at /run/NAME.
set -eu
cd "$1"

# add NAME: creates and mounts an empty disk.
add() {
    truncate --size 2G "$1"
    mkfs.ext4 -q -J size=8 -E lazy_itable_init,lazy_journal_init "$1"
    attach "$1"
    rmdir "/run/$1/lost+found"
    sync --file-system "/run/$1"
}

boot() {
    for disk in *; do
        attach "$disk"
    done
}

attach() {
    mkdir -p "/run/$1"
    # The usual commit every five seconds would hide missing flushes.
    mount --types ext4 --options loop,noatime,noinit_itable,commit=600 "$1" "/run/$1"
}

# Replaces the disks by copies. The mounted file systems continue in the deleted files.
disconnect() {
    copy .copies
    mv .copies/* .
}

# inspect COMMAND: runs a command with copies of the disks in their places.
inspect() {
    copy /run/disk-copies
    cd /run/disk-copies
    export -f boot attach
    unshare --mount bash -ec 'boot; rm -- *; sh -ec "$0"' "$1"
}

# copy FOLDER: copies the state of all disks at one moment.
copy() {
    local before=
    mkdir -p "$1"
    until [ "$before" = "$(completed_writes)" ]; do
        before=$(completed_writes)
        cp --sparse=always -- * "$1"
    done
}

completed_writes() {
    for disk in *; do
        awk '{ print $5 }' "/sys/dev/block/$(mountpoint --fs-devno "/run/$disk")/stat"
    done
}

"${@:2}"
