#!/bin/bash
# Runs on the emulated host of ceph-cluster.sh, and tests standbys in ZFS, LVM and Ceph. The sites a and b are single
# servers that share its kernel.
. /srv/common.sh
PS4='+ $SECONDS '
. /srv/ceph-client.sh
dpkg --extract /srv/lxd.deb /opt/lxd
export PATH=/opt/lxd/usr/bin:$PATH LXD_DIR=/var/lib/a

# shop SITE ARGUMENT…: runs lxc for the replicated project.
shop() { on "$1" lxc --project shop "${@:2}" </dev/null; }
# Runs a script in the instance of a site.
inside() { shop "$1" exec web -- sh -ec "$2"; }

# write SITE TEXT: changes the root disk and the volume.
write() { inside "$1" "echo $2 | tee /file /data/file"; }
# runs_with SITE TEXT
runs_with() { prints "$2"$'\n'"$2" inside "$1" 'cat /file /data/file'; }
# Prints the path of the block volume at a site.
block() { echo "/var/lib/$1/storage-pools/data/custom/shop_disk/root.img"; }
# snapshots SITE PREFIX: prints the names of the instance's snapshots, the oldest first.
snapshots() { on "$1" lxc query '/1.0/instances/web/snapshots?project=shop' | grep -o "$2-[0-9-]*"; }

# Lists the volumes of all drivers. Those of ZFS include its snapshots.
volumes() {
    zfs list -H -t all
    lvs --noheadings
    rbd --cluster lab --id lxd ls existing
    rbd --cluster lab --id lxd trash ls existing
}

connect_sites() {
    local site port=8443
    for site in a b; do
        systemd-run --quiet --collect --unit $site --setenv LXD_DIR=/var/lib/$site --property Delegate=yes \
            --property SyslogIdentifier=lxd /opt/lxd/usr/bin/lxd
        on $site lxd waitready --timeout 300
        on $site lxc config set core.https_address 10.0.0.2:$((port++))
        lxc remote add $site "$(on $site lxc config trust add --name test --quiet)"
    done
    lxc cluster link create b:a --quiet | lxc cluster link create a:b --token -
}

# create_project SITE DRIVER
create_project() {
    local keys
    case $2 in
    zfs) keys=(size=2GiB "zfs.pool_name=zfs-$1") ;;
    lvm) keys=(size=2GiB "lvm.vg_name=lvm-$1") ;;
    ceph) keys=(source=existing ceph.cluster_name=lab ceph.user.name=lxd) ;;
    esac
    on "$1" lxc storage create data "$2" "${keys[@]}" volume.size=16MiB
    on "$1" lxc project create shop
    shop "$1" profile device add default root disk path=/ pool=data
}

first_round() {
    lxc project set b:shop replica.cluster=a
    shop a image import /srv/busybox.{tar.xz,squashfs} --alias busybox --quiet
    shop a launch busybox web --device root,size=16MiB --quiet
    shop a storage volume create data files size=16MiB
    shop a storage volume attach data files web /data
    shop a storage volume create data disk size=8MiB --type block
    dd if=/dev/urandom of="$(block a)" bs=1M count=1 conv=notrunc,fsync
    write a first

    shop a replicator create dr cluster=b schedule=@never
    shop a replicator run dr
    prints first shop b file pull web/file -
    cmp "$(block a)" "$(block b)"
}

round() {
    write a "$1"
    shop a replicator run dr
    prints "$1" shop b file pull web/file -
}

# The copies take more data than their former sizes.
grow() {
    shop a config device set web root size=64MiB
    shop a storage volume set data files size=64MiB
    shop a storage volume set data disk size=16MiB
    inside a 'dd if=/dev/urandom of=/part bs=1M count=1; cat $(yes /part | head -n 18) >/large; cp /large /data'
    dd if=/dev/urandom of="$(block a)" bs=1M seek=12 count=1 conv=notrunc,fsync
    round grown
    cmp "$(block a)" "$(block b)"
}

# Each round replaces the copies with clones, whose origins must not add up. A new hour adds points, so the count then
# starts again.
later_rounds() {
    local points=unknown number
    while [ "$(snapshots b point)" != "$points" ]; do
        points=$(snapshots b point)
        volumes >/run/before
        for number in 3 4; do round $number; done
    done
    volumes >/run/after
    [ "$(wc -l </run/after)" -le "$(wc -l </run/before)" ]
}

switch_over() {
    local sums
    sums=$(inside a 'md5sum /large /data/large')
    lxc project drill b:shop
    write a last
    lxc project switchover a:shop b:
    runs_with b last
    prints "$sums" inside b 'md5sum /large /data/large'
    inside b 'rm /large /data/large'
}

# The former leader keeps its unsent data, and the project returns to it.
lose_leader() {
    write b sent
    shop b replicator run dr
    write b unsent
    # Both sites have the same kernel, on which an instance cannot run twice.
    shop b stop --force web
    lxc project promote-replica a:shop --force </dev/null
    runs_with a sent

    lxc project demote-replica b:shop
    round returned
    shop b copy "web/$(snapshots b lost)" saved --target-project default --no-profiles --storage data
    prints unsent on b lxc file pull saved/file -
    on b lxc delete saved
    on b lxc storage volume delete data files
}

# The oldest point has the data of the first round.
rewind() {
    local time
    time=$(snapshots b point | sed -En '1s/point-(....)(..)(..)-(..)(..)(..)/\1-\2-\3 \4:\5:\6/p')
    shop a stop --force web
    lxc project promote-replica b:shop --force --at "$time" </dev/null
    runs_with b first
}

clean_up() {
    local site
    for site in a b; do
        lxc project clear-replica $site:shop
        on $site lxc project delete shop --force </dev/null
        on $site lxc storage delete data
    done
    volumes >/run/after
    diff /dev/null /run/after
}

# check DRIVER DRIVER: replicates a project between pools of two drivers, in both directions.
check() {
    create_project a "$1"
    create_project b "$2"
    first_round
    grow
    later_rounds
    switch_over
    lose_leader
    rewind
    clean_up
}

connect_sites
check zfs lvm
check ceph zfs
touch /srv/passed
systemctl poweroff
