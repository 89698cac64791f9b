# storage.sh: tests the storage drivers that need kernel modules. Part of host.sh.

# Prints the contents of a file that an instance has written.
content() { lxc exec "$1" cat /file; }

# Pools follow their keys.
lxc storage create keys lvm size=1GiB lvm.vg_name=group lvm.use_thinpool=true lvm.thinpool_name=thin \
    volume.size=32MiB volume.block.filesystem=ext4 volume.block.mount_options=noatime
lxc storage volume create keys data
lvs --noheadings --options pool_lv,lv_size group | grep 'thin *32.00m'
findmnt "$(readlink /var/lib/lxd/storage-pools/keys/custom/default_data)" | grep 'ext4 .*noatime'
lxc storage volume delete keys data
lxc storage delete keys
lxc storage create kept zfs size=256MiB zfs.pool_name=tank zfs.export=false
lxc storage create exported zfs size=256MiB zfs.clone_copy=true
lxc storage volume create exported data
lxc storage volume copy exported/data exported/copy
zfs list -H -o origin -r exported | grep @
for name in data copy; do lxc storage volume delete exported $name; done
lxd shutdown
[ "$(zpool list -H -o name)" = tank ]
lxd waitready
for name in kept exported; do lxc storage delete $name; done

for driver in lvm zfs; do
    # Pools in files can grow.
    lxc storage create $driver $driver size=2GiB
    lxc storage set $driver size=3GiB
    [ "$(lxc storage info $driver --bytes | sed -n 's/.*total space: .//p' | tr -d '"')" -gt $((2800 << 20)) ]

    lxc --quiet launch busybox $driver --storage $driver
    lxc exec $driver -- sh -c 'echo one >/file'
    lxc snapshot $driver
    lxc exec $driver -- sh -c 'echo two >/file'
    lxc copy $driver $driver-copy
    lxc copy $driver/snap0 $driver-old
    lxc start $driver-copy $driver-old
    [ "$(content $driver-copy) $(content $driver-old)" = "two one" ]
    lxc restore $driver snap0
    [ "$(content $driver)" = one ]

    # A running instance moves in rounds, from and to the pool.
    for pool in default $driver; do
        lxc exec $driver-old -- sh -c "echo $pool >/file"
        lxc move $driver-old --storage "$pool" --stateless
        [ "$(content $driver-old)" = "$pool" ]
    done

    # The copies do not need the original, and other pools and backups have the same contents.
    lxc delete --force $driver $driver-old
    lxc stop --force $driver-copy
    lxc move $driver-copy $driver --storage default
    lxc export $driver /tmp/backup
    lxc delete $driver
    lxc import /tmp/backup --storage $driver
    lxc config device set $driver root size=512MiB
    lxc start $driver
    [ "$(content $driver)" = two ]
    [ "$(lxc exec $driver -- df -m / | awk 'END { print $(NF - 4) }')" -le 512 ]

    # Volumes can be changed, copied and restored.
    lxc storage volume create $driver data size=32MiB
    lxc storage volume set $driver data size=64MiB
    files=/var/lib/lxd/storage-pools/$driver/custom
    echo one >$files/default_data/file
    lxc storage volume snapshot $driver data
    echo two >$files/default_data/file
    lxc storage volume copy $driver/data $driver/new
    lxc storage volume copy $driver/data/snap0 $driver/old
    lxc storage volume restore $driver data snap0
    [ "$(cat $files/default_{data,new,old}/file | xargs)" = "one two one" ]
    # A block volume can be filled after it has grown, and a refresh patches its copy.
    lxc storage volume create $driver disk --type block size=8MiB
    lxc storage volume set $driver disk size=96MiB
    yes | dd of=$files/default_disk/root.img bs=1M count=96 iflag=fullblock conv=notrunc,fsync
    lxc storage volume copy $driver/disk default/$driver
    original=/var/lib/lxd/storage-pools/default/custom/default_$driver/root.img
    date | dd of=$original conv=notrunc
    lxc storage volume copy default/$driver $driver/disk --refresh
    cmp $original $files/default_disk/root.img
    fails dd if=/dev/urandom of=$files/default_data/large bs=1M count=80
    # Other users of the host cannot start programs that containers have stored.
    fails setpriv --reuid 65534 ls "$(readlink $files/default_data)"
    # ZFS 2.1 does not support idmapped mounts.
    if [ $driver = zfs ] && [ "$DEBIAN" = 12 ]; then
        fails lxc storage volume attach zfs data zfs /srv
    else
        lxc storage volume attach $driver data $driver /srv
        [ "$(lxc exec $driver -- stat -c %u /srv/file)" = 0 ]
    fi
    [ $driver = zfs ] || fails lxc storage volume set lvm data size=32MiB
done

. /srv/backups.sh
lxc storage create btrfs btrfs size=256MiB
for pool in default btrfs lvm zfs; do
    instance_returns $pool
    volume_returns $pool
done
lxc storage delete btrfs

# A block volume is restored although it exceeds the default size of its pool.
lxc storage set lvm volume.size=32MiB
lxc --quiet backup create offsite --volume lvm/disk
lxc --quiet backup restore offsite --volume lvm/disk --replace
cmp /var/lib/lxd/storage-pools/{default/custom/default_lvm,lvm/custom/default_disk}/root.img
lxc storage unset lvm volume.size
lxc backup target remove offsite

# Block devices can be used again after the pool was deleted.
truncate --size 1G /device
device=$(losetup --find --show /device)
for driver in lvm zfs; do
    lxc storage create device $driver source="$device"
    lxc storage volume create device data
    fails lxc storage create other $driver source="$device"
    lxc storage volume delete device data
    lxc storage delete device
done

# Only the pool's part of an existing volume group or zpool is deleted.
vgcreate existing "$device"
lvcreate --size 100M --name kept existing
lxc storage create part lvm source=existing
lxc storage volume create part data
lxc storage volume delete part data
lxc storage delete part
[ "$(lvs --noheadings --options lv_name existing | tr -d ' ')" = kept ]
vgremove --force --yes existing
# It still has the signature of LVM.
zpool create -f existing "$device"
zfs create existing/kept
lxc storage create part zfs source=existing
lxc storage delete part
[ "$(zfs list -H -o name -r existing)" = $'existing\nexisting/kept' ]
zpool destroy existing
losetup --detach "$device"
