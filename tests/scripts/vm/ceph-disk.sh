#!/bin/bash
# ceph-disk.sh FOLDER: creates a copy of the disk in FOLDER with the client programs of Ceph. Needs a mount namespace.
set -eu
out=$1
cp --sparse=always "$out/disk" "$out/new"
mount --options loop "$out/new" /mnt
mount --types proc proc /mnt/proc
# This machine's configuration of APT applies, because it may name a proxy.
mount --bind --read-only /etc/apt/apt.conf.d /mnt/etc/apt/apt.conf.d
install='apt-get update && apt-get install --yes --no-install-recommends ceph-common'
DEBIAN_FRONTEND=noninteractive chroot /mnt sh -c "$install" >"$out/ceph.log" 2>&1 || { tail "$out/ceph.log"; exit 1; }
umount --recursive /mnt
mv "$out/new" "$out/ceph-disk"
