#!/bin/bash
# Runs on the emulated host, and tests replicas in LVM and ZFS. Two members and a witness share its kernel, and each has
# its own network namespace. Each driver has a pool and an instance with its name.
. /srv/common.sh
dpkg --extract /srv/lxd.deb /opt/lxd
export PATH=/opt/lxd/usr/bin:$PATH LXD_DIR=/var/lib/two

# Starts the daemon of a member. Further arguments are passed to it.
start() {
    systemd-run --quiet --collect --unit "$1" --setenv "LXD_DIR=/var/lib/$1" --property KillMode=process \
        --property "NetworkNamespacePath=/run/netns/$1" --property SyslogIdentifier=lxd /opt/lxd/usr/bin/lxd "${@:2}"
}
# Waits until a command succeeds.
await() {
    local - end=$((SECONDS + 600))
    set +x
    until "$@"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 2
    done
}
# Runs a function for both drivers at the same time.
both() {
    "$1" lvm "${@:2}" &
    local lvm=$!
    "$1" zfs "${@:2}" &
    wait $!
    wait $lvm
}
inside() { lxc exec "$1" -- sh -ec "$2" </dev/null; }
# Prints the text and the checksum of the data that an instance has written.
content() { inside "$1" 'cat /file; md5sum /large; wc -c /f*'; }

# synced INSTANCE OWNER: waits for a round that finds no changes, and sets `most` to the bytes of the largest round until then.
synced() {
    most=0
    await is_idle "$1" "$2" $SECONDS
    echo "The largest round of $1 had $most bytes"
}
is_idle() {
    local age bytes elapsed=$((SECONDS - $3))
    read -r age bytes < <(on "$2" lxc query /1.0/metrics |
        awk "/^lxd_replica_(age_seconds|round_bytes).*name=\"$1\"/ { printf \"%d \", \$2 } END { print \"\" }")
    [ -n "$bytes" ] || return 1
    most=$((bytes > most ? bytes : most))
    [ "$bytes" = 0 ] && [ $((age + 1)) -lt $elapsed ]
}
# Prints the number of points that a member has in a pool.
points() { find "/var/lib/$2/storage-pools/$1/.replicas" -mindepth 3 -maxdepth 3 -type l | wc -l; }
# Prints the number of volumes that a driver has for a member, with the snapshots of ZFS.
volumes() {
    case $1 in
    lvm) lvs --noheadings "lvm-$2" ;;
    zfs) zfs list -H -t all -r "zfs-$2" ;;
    esac | wc -l
}
# Prints the snapshots of a member's points in ZFS, which have the names of their datasets.
bases() { zfs list -H -t snapshot -o name -r "zfs-$1" | grep -E '/(\w+)@\1$'; }
guid() { zfs get -H -o value guid "$(bases "$1")"; }
# Succeeds if each member has one point in ZFS, and one of these was received from the other.
has_common_base() { local one && one=$(guid one) && prints "$one" guid two; }
# Prints the process that receives a stream of ZFS, once it has created a clone of this base.
receiver() {
    zfs list -H -o origin -r zfs-two | grep -qx "$1" &&
        grep -lsa "origin[=]$1" /proc/[0-9]*/cmdline | cut -d / -f 3 | grep .
}
# Runs a command while the instance in ZFS has no rounds.
between_rounds() {
    lxc config set zfs replicas.interval=1h
    "$@"
    lxc config set zfs replicas.interval=10s
}

form_cluster() {
    local name number=0
    ip link add switch up type bridge
    for name in one two witness; do
        ip netns add $name
        ip link add $name up master switch type veth peer name wire netns $name
        ip -netns $name address add 10.0.0.$((++number))/24 dev wire
        ip -netns $name link set wire up
        ip -netns $name link set lo up
    done
    start one --verbose
    start two
    for name in one two; do await on $name lxd waitready; done
    lxc config set core.https_address 10.0.0.2:8443
    lxc cluster enable two
    on one lxd init --preseed <<<"cluster: {enabled: true, server_address: '10.0.0.1:8443',
        cluster_token: '$(lxc cluster add one --quiet)'}"
    lxc cluster add witness --witness --quiet >/run/token
    start witness witness --token-file /run/token --address 10.0.0.3:8443
    lxc --quiet image import /srv/busybox.{tar.xz,squashfs} --alias busybox
    await sh -c 'lxc cluster list --format csv | grep "^witness,.*ONLINE"'
}

launch() {
    local name key=lvm.vg_name
    [ "$1" = lvm ] || key=zfs.pool_name
    for name in one two; do lxc storage create "$1" "$1" size=2GiB "$key=$1-$name" --target $name; done
    lxc storage create "$1" "$1" volume.size=32MiB
    lxc --quiet launch busybox "$1" --storage "$1" --target two --device root,size=32MiB </dev/null
    inside "$1" 'echo first >/file; dd if=/dev/urandom of=/large bs=1M count=8'
}

# Without a replica, the last round of a move only has the MiB that keeps changing.
move_in_rounds() {
    local before bytes rest='dd if=/large bs=1M skip=1 | md5sum'
    before=$(inside "$1" "$rest")
    inside "$1" 'while dd if=/dev/urandom of=/large bs=1M count=1 conv=notrunc; do sleep 2; done >/dev/null 2>&1 &'
    lxc move "$1" --target one --stateless </dev/null
    prints "$before" inside "$1" "$rest"

    bytes=$(journalctl --unit one | sed -n "s/.*round of a move pool=\"$1\" .*bytes=//p" | tail -n 1)
    echo "The last round of $1 had $bytes bytes"
    [ "$bytes" -lt $((4 << 20)) ]
}

first_round() {
    lxc config set "$1" replicas.count=1 replicas.interval=10s replicas.failover=manual
    synced "$1" one
    prints 1 points "$1" two
}

# small_round INSTANCE OWNER: the bytes of a round follow the change.
small_round() {
    await change "$1" "$2"
    [ $most -lt $((1 << 20)) ]
}
# Fails if the next round has replaced the metric before it was read.
change() {
    inside "$1" 'dd if=/dev/urandom of=/large bs=256k seek=9 count=1 conv=notrunc' && synced "$1" "$2" && [ $most -gt 0 ]
}

snapshots() {
    lxc snapshot "$1" deleted
    inside "$1" 'echo kept >/file'
    lxc snapshot "$1" kept
    synced "$1" one
    await prints 3 points "$1" two
    lxc delete "$1/deleted"
    await prints 2 points "$1" two
    small_round "$1" one
}

# A copy on the other member has the snapshots, and follows its original.
refresh() {
    local options=(--target two --config replicas.count=0 --stateless)
    lxc copy "$1" "$1-far" "${options[@]}"
    inside "$1" 'dd if=/dev/urandom of=/large bs=256k seek=3 count=1 conv=notrunc'
    lxc copy "$1" "$1-far" --refresh "${options[@]}"
    [ "$(lxc file pull "$1-far/large" - | md5sum)" = "$(inside "$1" 'md5sum </large')" ]

    lxc restore "$1-far" kept
    prints kept lxc file pull "$1-far/file" -
    lxc delete "$1-far"
}

restore() {
    inside "$1" 'echo discarded >/file'
    lxc restore "$1" kept
    synced "$1" one
}

# The replica takes more data than the former size.
grow() {
    lxc config device set "$1" root size=96MiB
    inside "$1" 'dd if=/dev/urandom of=/grown bs=1M count=1; for _ in $(seq 26); do cat /grown; done >/filler'
    synced "$1" one
}

# move INSTANCE TARGET
move() {
    local before
    inside "$1" "echo $2 >>/file"
    before=$(content "$1")
    lxc move "$1" --target "$2" --stateless </dev/null
    prints "$before" content "$1"
    synced "$1" "$2"
}

# Leaves the holder with a part of a round in ZFS, and sets `base` to its base.
begin_slow_round() {
    await has_common_base
    base=$(bases two)
    lxc config set cluster.replicas_bandwidth=10kB
    between_rounds inside zfs 'dd if=/dev/urandom of=/slow bs=1M count=4'
    await receiver "$base"
}

# The round after an interrupted one has the same base.
interrupt_round() {
    local first
    begin_slow_round
    first=$(receiver "$base")
    kill -KILL "$first"
    await [ ! -e "/proc/$first" ]
    await receiver "$base"
    lxc config unset cluster.replicas_bandwidth
    kill -KILL "$(receiver "$base")"
    synced zfs one
}

# lose_base MEMBER: a deleted base is replaced.
lose_base() {
    await has_common_base
    between_rounds "destroy_base_on_$1" "$(bases "$1")"
    inside zfs "echo $1 >>/file"
    synced zfs one
    await has_common_base
}
destroy_base_on_two() { zfs destroy "$1"; }
# The instance's volume is a clone of the base.
destroy_base_on_one() {
    zfs destroy -d "$1"
    zfs promote "$(zfs get -H -o value clones "$1")"
    zfs destroy "${1%@*}"
}

# Writes data that no round sends.
get_ahead() {
    inside "$1" 'rm /filler'
    synced "$1" one
    lxc config set "$1" replicas.interval=1h
    content "$1" >"/run/$1.content"
    inside "$1" 'echo newer >/file'
}

is_guarded() { lxc query "/1.0/protection?instance=$1" | grep -q 'guarded.: true'; }
guard() {
    lxc config set "$1" replicas.failover=automatic
    await is_guarded "$1"
    pid "$1" >"/run/$1.pid"
}

# The guard has ended the instance, which continues with the last complete round.
take_over() {
    await prints RUNNING,two lxc list "$1" --columns sL --format csv
    fails [ -e "/proc/$(cat "/run/$1.pid")" ]
    lxc config set "$1" replicas.failover=manual
    await prints "$(cat "/run/$1.content")" content "$1"
}

lost() { lxc query "/1.0/instances/$1/snapshots" | grep -o 'lost-[0-9-]*'; }
# The former owner delivers its newer data, and then holds the replica.
rejoin() {
    await lost "$1"
    lxc config set "$1" replicas.interval=10s
    await prints 3 points "$1" one
    synced "$1" two
    small_round "$1" two
}

# Copies outlast their original with its snapshots and points, and have the data of the snapshots.
delete() {
    local name options=(--target two --config replicas.count=0)
    inside "$1" 'echo last >/file'
    lxc copy "$1/$(lost "$1")" "$1-newer" "${options[@]}"
    lxc copy "$1/kept" "$1-kept" "${options[@]}"
    lxc copy "$1" "$1-last" --instance-only "${options[@]}"
    lxc delete --force "$1"
    for name in one two; do await lacks '/\.replicas/[^.]' find "/var/lib/$name/storage-pools/$1/" -maxdepth 2; done
    for name in newer kept last; do
        prints $name lxc file pull "$1-$name/file" -
        lxc delete "$1-$name"
    done
}

# Creates the pool and the guarded instance DRIVER-disk. The further arguments are keys of the pool on its owner.
launch_on_disk() {
    local name=$1-disk
    lxc storage create "$name" "$1" "${@:2}" --target one
    lxc storage create "$name" "$1" size=1GiB --target two
    lxc storage create "$name" "$1" volume.size=32MiB
    lxc --quiet launch busybox "$name" --storage "$name" --target one --device root,size=32MiB </dev/null
    inside "$name" 'echo kept >/file'
    first_round "$name"
    guard "$name"
}

# Gives later containers a new tree of cgroups with this name, because they start beside the host's init.
separate_cgroups() {
    mkdir --parents "/sys/fs/cgroup/$1/init.scope"
    echo 1 >"/sys/fs/cgroup/$1/init.scope/cgroup.procs"
}

# fail_disk INSTANCE DEVICE: the instance fails over while a device of the device mapper returns errors.
fail_disk() {
    local table status=0
    # In the shared kernel, processes that wait for the disk would occupy the cgroups that the next owner needs.
    separate_cgroups "$1"

    table=$(dmsetup table "$2")
    dmsetup wipe_table --noudevsync --nolockfs "$2"
    # ZFS only notices the failure when it writes. The command then hangs, and lxc would only pass SIGTERM on to it.
    timeout --foreground --signal KILL 20 lxc exec "$1" -- dd if=/file of=/lost conv=fsync </dev/null || :
    await prints two lxc list "$1" --columns L --format csv && await prints kept inside "$1" 'cat /file' || status=1

    # A suspended zpool would prevent the shutdown.
    dmsetup load "$2" --table "$table"
    dmsetup resume --noudevsync --nolockfs "$2"
    [ "$1" != zfs-disk ] || zpool clear failing
    return $status
}

# The drivers take turns, because the programs of LVM would wait for the block device in a suspended zpool.
lose_disks() {
    lxc --quiet image import /srv/busybox.{tar.xz,squashfs} --alias busybox
    launch_on_disk lvm size=1GiB lvm.vg_name=failing-group
    fail_disk lvm-disk failing--group-LXDThinPool_tmeta
    lxc delete --force lvm-disk

    truncate --size 1G /disk
    dmsetup create disk --table "0 $((1 << 21)) linear $(losetup --find --show /disk) 0"
    launch_on_disk zfs source=/dev/mapper/disk zfs.pool_name=failing
    fail_disk zfs-disk disk
}

form_cluster
both launch
both move_in_rounds
both first_round
both small_round one
both snapshots
both refresh
both restore
both grow
interrupt_round
lose_base one
lose_base two
both move two
both move one
both get_ahead
begin_slow_round
both guard
systemctl kill --kill-whom main --signal KILL one
both take_over
lxc config unset cluster.replicas_bandwidth
start one
both rejoin
both delete
lxc image delete busybox
# The volume with the pool's directory remains, and the thin pool or the two parent datasets.
for name in one two; do
    await prints 2 volumes lvm $name
    await prints 3 volumes zfs $name
done
lose_disks
touch /srv/passed
systemctl poweroff
