# shellcheck shell=bash disable=SC2016
# Disks of other hypervisors, and an installation from an ISO.
qemu-img convert -O raw "$IMAGE/disk.qcow2" original
for format in qcow2 vmdk vhdx raw; do
    qemu-img convert -O $format original disk.$format
    lxc import --quiet disk.$format $format --target node1
    cmp --bytes 128M original "$LXD_DIR/storage-pools/local/containers/$format/root.img"
    lxc delete $format
done

before=$(lxc image list --format csv)
qemu-img create -q -f qcow2 -b "$PWD/original" -F raw backing.qcow2
rejected 'backing file' lxc import backing.qcow2 bad
truncate --size 5M disk.qcow2
rejected damaged lxc import disk.qcow2 bad
[ "$before" = "$(lxc image list --format csv)$(lxc list bad --format csv)" ]

lxc storage volume import --quiet local "$IMAGE/install.iso" installer --type iso --target node1
lxc init new --empty --vm -c limits.memory=512MiB --target node1
lxc config device add new installer disk pool=local source=installer boot.priority=10
lxc start new
eventually prints STOPPED status new
lxc config device set new installer boot.priority=0 io.bus=usb
lxc config set new boot.mode=uefi-nosecureboot
lxc start new
booted new
prints 'Secure boot disabled' guest new dmesg
lxc delete --force new
