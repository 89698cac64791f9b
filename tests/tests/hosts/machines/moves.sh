# A machine with Secure Boot, a TPM and changed devices moves without a restart, and its disks grow under their mirror.
lxc launch --quiet demo:busybox web --target node3
lxc init --quiet demo:vm m --vm --target node1 -c limits.memory=512MiB -d root,size=1GiB
lxc config device add m chip tpm
lxc start m
booted m
boot=$(guest m 'cat /proc/sys/kernel/random/boot_id')
location() { lxc list '^m$' --columns L --format csv; }

# The receiver must leave the gap that the first disk leaves on the bus.
for name in first second third; do lxc storage volume create local $name --type block size=16MiB --target node1; done
lxc storage volume attach local first m
lxc storage volume attach local second m
lxc config device add m third disk pool=local source=third io.bus=virtio-blk
lxc config device add m eth1 nic network=lxdbr0
eventually guest m 'test -b /dev/sdc -a -b /dev/vda'
lxc storage volume detach local first m
guest m 'echo second | dd of=/dev/sdc conv=fsync; echo third | dd of=/dev/vda conv=fsync'

rejected 'cannot enter the directory' lxc config device add m code disk source="$PWD" path=/mnt/code
lxc config device add m code disk source="$PWD" path=/mnt/code shift=true
rejected 'without a restart: Device "code" is a path of the host' lxc move m --target node2
lxc config device remove m code

lxc move --quiet m --target node2
prints node2 location
eventually prints "$boot" guest m 'cat /proc/sys/kernel/random/boot_id'
guest m 'echo 3 >/proc/sys/vm/drop_caches; ping -c 1 -W 5 web'
prints secondthird guest m 'head -c 6 /dev/sdc; head -c 5 /dev/vda'
prints 2 guest m 'cat /sys/class/tpm/tpm0/tpm_version_major'

lxc config set m replicas.count=1 replicas.mode=synchronous
eventually prints '\(current\)' lxc protect status m
lxc config device set m root size=2GiB
eventually prints '^4194304$' guest m 'cat /sys/block/sda/size'
lxc config device set m third readonly=true
eventually prints '\(current\)' lxc protect status m
lxc config device unset m third readonly
lxc storage volume set local second size=32MiB
eventually prints '^65536$' guest m 'cat /sys/block/sdc/size'
lxc config device remove m third
eventually prints '\(current\)' lxc protect status m
lxc snapshot m

prints 'LIVE-MIGRATE' lxc cluster evacuate node2 --dry-run
lxc cluster evacuate --force node2
lxc cluster restore --force node2
prints node2 location
eventually prints "$boot" guest m 'cat /proc/sys/kernel/random/boot_id'
lxc stop m
lxc delete m
