#!/bin/bash
# debian.sh FOLDER [PACKAGE,…]: creates an image of Debian with systemd in FOLDER. It has its own mounts, needs the
# program mmdebstrap, and downloads 60 MB without further packages. The variables of suite.sh select the release.
set -eu
out=$1
suite=${SUITE:-bookworm}
# In memory, the installation of packages does not wait for the disk.
mount -t tmpfs -o mode=755 tmpfs /mnt
root=/mnt/rootfs
packages=systemd-sysv,systemd-resolved,udev,dbus,iproute2${2:+,$2}
# It does the same as debootstrap in a third of the time.
if ! mmdebstrap --mode=root --variant=minbase --include="$packages" "$suite" "$root" >/mnt/log 2>&1; then
    tail /mnt/log >&2
    exit 1
fi
cat >"$root/etc/systemd/network/eth0.network" <<'NETWORK'
[Match]
Name=eth0

[Network]
DHCP=yes
NETWORK
chroot "$root" systemctl --quiet enable systemd-networkd
ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
# Each container gets its own.
: >"$root/etc/machine-id"
rm -rf "$root/etc/hostname" "$root/var/log/journal" "$root"/usr/share/{doc,info,locale,man}/*

mkdir /mnt/templates
echo '{{ container.name }}' >/mnt/templates/hostname.tpl
cat >/mnt/templates/hosts.tpl <<'HOSTS'
127.0.0.1 localhost
127.0.1.1 {{ container.name }}
::1 localhost ip6-localhost ip6-loopback
HOSTS
cat >/mnt/metadata.yaml <<METADATA
architecture: $(uname -m)
creation_date: $(date +%s)
properties:
  architecture: $(uname -m)
  description: Debian ${DEBIAN:-12}
  os: Debian
  release: $suite
templates:
  /etc/hostname:
    when: [create, copy]
    template: hostname.tpl
  /etc/hosts:
    when: [create, copy]
    template: hosts.tpl
METADATA
tar --create --xz --owner=0 --group=0 --numeric-owner --directory /mnt --file "$out/lxd.tar.xz" metadata.yaml templates
mksquashfs "$root" "$out/rootfs.squashfs" -comp zstd -Xcompression-level 1 -noappend -quiet -no-progress >&2
