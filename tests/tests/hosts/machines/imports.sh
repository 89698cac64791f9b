# Disks of other hypervisors, and an installation from an ISO.
qemu-img convert -O raw "$IMAGE/disk.qcow2" original
for format in qcow2 vmdk vhdx raw; do
    qemu-img convert -O $format original disk.$format
    lxc import --quiet disk.$format $format --target node1
    cmp --bytes 128M original "$LXD_DIR/storage-pools/local/containers/$format/root.img"
    lxc delete $format
done

lxc import --quiet disk.qcow2 far --target node2 --no-profiles --storage local -d root,size=1GiB -c boot.mode=bios
prints '^node2,bios,1073741824$' lxc list far --columns L,boot.mode,volatile.disk_size --format csv
rejected 'already exists' lxc import disk.raw far --target node3
lxc delete far

rejected 'not found' lxc import disk.raw bad --target missing
rejected 'cannot be shrunk' lxc import disk.qcow2 bad -d root,size=1MiB --target node1
qemu-img create -q -f qcow2 -b "$PWD/original" -F raw backing.qcow2
rejected 'backing file' lxc import backing.qcow2 bad --target node1
truncate --size 5M disk.qcow2
rejected damaged lxc import disk.qcow2 bad --target node1

# A client is killed during its upload.
uploads() { find "$LXD_DIR/backups/.new" -name 'upload*' | wc -l; }
curl --silent --unix-socket "$LXD_DIR/unix.socket" --limit-rate 100K -X POST --upload-file disk.raw \
    -H 'Content-Type: application/octet-stream' -H 'X-LXD-type: disk' -H 'X-LXD-name: bad' 'localhost/1.0/instances?target=node1' &
eventually prints 1 uploads
kill -KILL $!
eventually prints 0 uploads
silent lxc image list --format csv
silent lxc list bad --format csv
silent find "$LXD_DIR"/{backups,storage-pools/local}/.new -mindepth 1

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
