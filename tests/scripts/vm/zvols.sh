# zvols.sh: tests that a pool in ZFS is created and mounted while another zpool locks all of them. Part of host.sh.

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
