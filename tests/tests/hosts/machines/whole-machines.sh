# Imports of OVA and VMA files, compressed disks and disks as volumes. No guest boots.
. "$0/ova.sh"
POOL=$LXD_DIR/storage-pools/local

# same FILE VOLUME: checks that a volume has the data and the holes of a raw disk.
same() { cmp "$1" "$POOL/$2/root.img" && [ "$(stat -c %b "$POOL/$2/root.img")" -lt 4096 ]; }
nothing_left() {
    silent lxc list --all-projects --format csv
    silent lxc storage volume list local --all-projects --format csv
    silent find "$LXD_DIR/backups/" -path '*/.new/*'
    silent find "$POOL"/{.new,containers,custom} -mindepth 1
}

# pack_vma DISK…: prints a backup of Proxmox with these raw disks.
pack_vma() {
    python3 - "$@" <<'END'
import hashlib, struct, sys
def seal(header, at): sys.stdout.buffer.write(header[:at] + hashlib.md5(header).digest() + header[at + 16:])
def blob(pointer, data):
    struct.pack_into('>I', header, pointer, len(header) - 12288)
    header.extend(struct.pack('<H', len(data)) + data)

disks = [open(name, 'rb').read() for name in sys.argv[1:]]
header = bytearray(b'VMA\0\0\0\0\1'.ljust(12289, b'\0'))
config = 'name: pve\nostype: win10\nscsihw: virtio-scsi-pci\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n'
for id, disk in enumerate(disks, 1):
    config += f'scsi{id}: tank:{id}\n#qmdump#map:scsi{id}:drive-scsi{id}:tank:raw:\n'
    blob(4096 + 32 * id, b'drive-scsi%d\0' % id)
    struct.pack_into('>Q', header, 4104 + 32 * id, len(disk))
blob(2044, b'qemu-server.conf\0')
blob(3068, config.encode())
struct.pack_into('>III', header, 48, 12288, 512, 12800)
seal(header.ljust(12800, b'\0'), 32)

for id, disk in enumerate(disks, 1):
    for number in range(len(disk) >> 16):
        data = disk[number << 16:(number + 1) << 16]
        data = data if data.strip(b'\0') else b''
        seal(struct.pack('>4s2xH32xHxBI464x', b'VMAE', len(data) >> 12, 0xffff if data else 0, id, number), 24)
        sys.stdout.buffer.write(data)
END
}

{ head -c 510 /dev/zero; printf '\125\252'; head -c 500K /dev/urandom; } >first
# The guest has written the header of another format.
qemu-img create -q -f qcow2 -u -b /etc/passwd -F raw second 1M
truncate --size 16M first second
pack_ova web lsilogic 00:50:56:00:00:01 first second

lxc import web.ova --target node2 >mapped 2>dropped
grep -F 'disk1 (Hard Disk 2): io.bus=sata pool=local source=web-disk1 type=disk' mapped
grep -F 'Dropped parts of the OVA: CD/DVD drive 1' dropped
prints '^node2,bios,256MiB,00:50:56:00:00:01$' lxc list web -c L,boot.mode,limits.memory,volatile.eth0.hwaddr --format csv
prints '^e1000e$' lxc config device get web eth0 io.bus
prints 'location: node2' lxc storage volume show local web-disk1
prints 'Another instance has 00:50:56:00:00:01' sh -c 'lxc import - again --type ova --target node1 <web.ova 2>&1'
same first containers/again
same second custom/default_again-disk1
lxc import --quiet web.ova single --device disk1,type=none
lxc delete web again single
for name in web again; do lxc storage volume delete local $name-disk1; done

pack_vma first second >backup.vma
zstd --quiet backup.vma
lxc import --quiet backup.vma.zst --target node1
same first containers/pve
same second custom/default_pve-disk1
prints '^windows,bc:24:11:00:00:01$' lxc list pve --columns hardware.os,volatile.eth0.hwaddr --format csv
prints '^virtio-scsi$' lxc config device get pve root io.bus
lxc delete pve
lxc storage volume delete local pve-disk1

qemu-img convert -f raw -O qcow2 first disk.qcow2
xz -0 --keep disk.qcow2
gzip <first >disk.img.gz
for file in disk.qcow2 disk.qcow2.xz disk.img.gz; do
    lxc import --quiet $file new --device root,size=16MiB --target node1
    lxc storage volume import --quiet local $file data --target node1
    same first containers/new
    same first custom/default_data
    prints 'content_type: block' lxc storage volume show local data
    lxc delete new
    lxc storage volume delete local data
done

# These imports fail after the root disk has been created.
lxc project create small -c features.profiles=false -c limits.disk=24MiB
rejected 'limits.disk' lxc import web.ova --project small --target node1
rejected 'cannot have a path' lxc import web.ova --device disk1,path=/mnt --target node1

head -c -512 backup.vma >cut.vma
rejected 'ends before all data' lxc import cut.vma --target node1
rejected 'use "lxc import --type vma"' lxc import - --target node1 <backup.vma.zst
nothing_left
