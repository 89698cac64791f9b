# zvols.sh: tests pools in ZFS while another zpool locks all of them, or a program has their device open. Part of host.sh.

# The creation of a zpool in a frozen file system holds the lock.
truncate --size 256M /frozen.img
mkfs.ext4 -q /frozen.img
mount --mkdir /frozen.img /frozen

# lock_zpools: returns once the lock is held, which it then is for 20 seconds. /run/unlocked marks the end.
lock_zpools() (
    # The daemon would wait for all processes that have its pipes.
    exec &>/dev/null

    rm -f /frozen/disk /run/unlocked
    truncate --size 128M /frozen/disk
    fsfreeze --freeze /frozen

    (zpool create -m none other /frozen/disk && touch /run/unlocked) &
    until grep -qs percpu_rwsem_wait /proc/[0-9]*/wchan; do sleep 0.5; done
    (sleep 20 && fsfreeze --unfreeze /frozen) &
)

# create_disturbed PROGRAM SCRIPT: creates a pool, for which the daemon's first call of a program runs a script instead.
# The script can call lock_zpools and the program.
create_disturbed() {
    printf '%s\n' '#!/bin/bash' 'rm "$0"' "$(declare -f lock_zpools)" "$2" >"/usr/local/bin/$1"
    chmod +x "/usr/local/bin/$1"

    lxc storage create locked zfs size=256MiB
    [ ! -e "/usr/local/bin/$1" ]
    mountpoint /var/lib/lxd/storage-pools/locked

    until [ -e /run/unlocked ]; do sleep 1; done
    zpool destroy other
    lxc storage delete locked
}

# The lock is taken before udev, the daemon, mkfs and mount open the device.
udevadm control --stop-exec-queue
create_disturbed udevadm 'lock_zpools; udevadm control --start-exec-queue; udevadm "$@"'
create_disturbed udevadm 'udevadm "$@"; lock_zpools'
create_disturbed mkfs.ext4 'lock_zpools; mkfs.ext4 "$@"'
create_disturbed mount 'lock_zpools; mount "$@"'

umount /frozen

# while_open POOL DATASET COMMAND…: runs a command while the device of a pool is open, as during a scan of LVM or udev.
# The device is closed three seconds after the pool was unmounted.
while_open() {
    local device
    exec {device}<"/dev/zvol/$2/pool"
    (set +x; while grep -q "/storage-pools/$1 " /proc/mounts; do sleep 0.5; done; sleep 3) &
    exec {device}<&-

    "${@:3}"
    wait $!
}

lxc storage create whole zfs size=256MiB
lxc storage create part zfs source=whole
while_open part whole/part lxc storage delete part
fails zfs list whole/part

while_open whole whole/whole lxd shutdown
fails zpool list whole
lxd waitready

while_open whole whole/whole lxc storage delete whole
fails zpool list whole

# A dataset survives that is created after the first attempt to destroy its zpool has found it busy. An open file system
# causes that, because ZFS 2.3 would wait for an open device.
lxc storage create shared zfs size=256MiB
cat >/usr/local/bin/zpool <<'END'
#!/bin/bash
[ "$1" = destroy ] || exec /sbin/zpool "$@"
rm "$0"
mount --mkdir --types zfs shared/shared /run/busy
trap 'umount /run/busy; zfs create shared/foreign' EXIT
/sbin/zpool "$@" </run/busy
END
chmod +x /usr/local/bin/zpool

fails lxc storage delete shared 2>/run/error
grep 'contains data that does not belong to the storage pool' /run/error
zfs destroy shared/foreign
lxc storage delete shared
fails zpool list shared
