#!/bin/bash
# Runs on an emulated host with an IOMMU, an NVMe disk, a graphics card with audio and a USB stick. Tests their
# passthrough, and the settings that only apply with KVM.
. /srv/common.sh
PS4='+ $SECONDS '
dpkg --install /srv/lxd.deb
lxd init --auto
lxc --quiet image import /srv/{lxd.tar.xz,disk.qcow2} --alias vm

disk=0000:01:00.0
card=0000:02:00.0
drivers() { readlink /sys/bus/pci/devices/{$disk,$card,${card%0}1}/driver /sys/bus/usb/devices/*-1:1.0/driver | xargs -n 1 basename | xargs; }
own=$(drivers)
returned() { for _ in $(seq 60); do [ "$(drivers)" != "$own" ] || return 0; sleep 1; done; false; }
# rejected TEXT COMMAND…
rejected() { if "${@:2}" 2>/tmp/error; then false; else grep "$1" /tmp/error; fi; }
# Each start of lxc takes seconds of the only processor, so the attempts begin when the guest has an address.
await() {
    timeout 1200 sh -c '
        until grep --quiet "^[0-9]" /var/lib/lxd/networks/lxdbr0/dnsmasq.leases; do sleep 10; done
        until lxc exec v -- sh -ec "$0" </dev/null; do sleep 10; done' "$1"
}

lxc --quiet init vm v -c limits.memory=256MiB -c boot.mode=bios -c hardware.os=windows </dev/null
lxc config device override v eth0 io.bus=virtio
lxc config device add v card pci address=$card
rejected "IOMMU group includes ${card%0}1" lxc start v
[ "$(drivers)" = "$own" ]

lxc config device remove v card
lxc config device add v card gpu pci=$card
# A card only includes audio with the same vendor ID. QEMU emulates no such pair, so the audio gets the card's ID.
rejected "IOMMU group includes ${card%0}1" lxc start v
mount --bind /sys/bus/pci/devices/{$card,${card%0}1}/vendor
# Linux only gives a user namespace its sysfs while one mount has no covered files.
mount --types sysfs sysfs /mnt
lxc config device add v disk pci address=$disk
lxc config device add v stick usb vendorid=46f4 required=true
lxc start v
[ "$(drivers)" = 'vfio-pci vfio-pci vfio-pci usbfs' ] || [ "$(drivers)" = 'vfio-pci vfio-pci vfio-pci' ]
qemu=$(grep --files-with-matches ^qemu-system /proc/[0-9]*/comm | cut --delimiter / --fields 3)
[ "$(find "/proc/$qemu/fd" -lname '/dev/vhost-net*' | wc -l)" = 1 ]

lxc --quiet init --empty --vm other -c limits.memory=128MiB -c boot.mode=bios </dev/null
lxc config device add other disk pci address=$disk
rejected 'Another VM uses' lxc start other

await 'modprobe -a xhci_pci usb_storage; test -b /dev/sdb; echo nvme | dd of=/dev/nvme0n1 conv=sync,fsync'
await 'echo stick | dd of=/dev/sdb conv=sync,fsync; ping -c 1 _gateway; dmesg | grep "Hypervisor detected"
    grep -x 0x1234 /sys/bus/pci/devices/*.0/vendor; grep -x 0x040300 /sys/bus/pci/devices/*.1/class
    grep -w avx2 /proc/cpuinfo'
rejected 'cannot release it' lxc config device remove v disk

# The host gets its drivers back even if QEMU dies while there is no daemon.
daemon=$(systemctl show --property MainPID --value lxd)
kill -STOP "$daemon"
kill -KILL "$qemu"
while [ -e "/proc/$qemu" ]; do sleep 1; done
kill -KILL "$daemon"
systemctl start lxd
returned
lxd waitready
for _ in $(seq 60); do [ ! -b /dev/nvme0n1 ] || [ ! -b /dev/sda ] || break; sleep 1; done
[ "$(head --quiet --bytes 4 /dev/nvme0n1 /dev/sda)" = nvmestic ]

touch /srv/passed
systemctl poweroff
