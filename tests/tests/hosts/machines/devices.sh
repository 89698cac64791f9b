# Secure Boot, the TPM, and devices that are added to and removed from a running machine.
lxc init --quiet demo:vm d --vm --target node1 -c limits.memory=512MiB -c limits.cpu=2 -d root,size=1GiB
lxc config device add d chip tpm
lxc storage volume create local files --target node1
lxc storage volume attach local files d /srv
lxc start d
rejected 'LXD VM agent is not currently running' guest d true
booted d
prints 'Secure boot enabled' guest d dmesg
guest d 'test -c /dev/tpm0; test $(nproc) = 2; echo shared >/srv/file; chown 7 /srv/file'
prints '^7$' stat --format %u "$LXD_DIR/storage-pools/local/custom/default_files/file"

mkdir 'a, b' && echo host >'a, b/file'
lxc config device add d host disk source="$PWD/a, b" path='/mnt/a, b' readonly=true
guest d 'grep host /mnt/a*/file; mount -o remount,rw /mnt/a*; ! touch /mnt/a*/new'
lxc config device remove d host
guest d '! grep lxd_host /proc/mounts'

# The guest's root is not the host's, so it cannot leave a program that runs as root there.
mkdir -m 777 open
lxc config device add d open disk source="$PWD/open" path=/open
guest d 'touch /open/program; chmod u+s /open/program'
[ "$(stat --format %u open/program)" -ge 65536 ]
lxc config device remove d open

mkdir /run/nas
rejected 'is not mounted' lxc config device add d nas disk source=/run/nas path=/nas source.shared=true
mount --bind 'a, b' /run/nas
lxc config device add d nas disk source=/run/nas path=/nas source.shared=true
guest d 'grep host /nas/file'

lxc storage volume create local disk --type block size=8MiB --target node1
for bus in virtio-scsi=sdb virtio-blk=vda nvme=nvme0n1; do
    lxc config device add d disk disk pool=local source=disk io.bus="${bus%=*}"
    eventually guest d "test -b /dev/${bus#*=}; echo $bus | dd of=/dev/${bus#*=} conv=fsync"
    lxc config device remove d disk
    grep -q "$bus" "$LXD_DIR/storage-pools/local/custom/default_disk/root.img"
done
silent find "/proc/$(pgrep --newest qemu-system)/fd" -ignore_readdir_race -lname '*default_disk*'
rejected 'Missing source path' lxc config device add d lost disk source=/missing.iso

lxc config device set d root size=2GiB
eventually prints '^4194304$' guest d 'sync; cat /sys/block/sda/size'
rejected shrunk lxc config device set d root size=1GiB

lxc config device add d eth1 nic nictype=macvlan parent=eth0
eventually guest d 'ip link set eth1 up'
guest d 'ip address add 10.0.0.77/24 dev eth1; ping -c 1 -I eth1 10.0.0.2'
lxc config device remove d eth1
guest d '! ip link show eth1'

former=$(guest d 'cat /proc/sys/kernel/random/boot_id')
guest d '(sleep 1; reboot) &'
eventually guest d "grep shared /srv/file; ! grep $former /proc/sys/kernel/random/boot_id"
lxc stop d
lxc export --quiet d d.tar --compression none
prints 'virtual-machine/tpm.chip/tpm2' tar --list --file d.tar
lxc delete d
rejected '^$' pgrep 'swtpm|virtiofsd'
