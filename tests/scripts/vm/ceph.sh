#!/bin/bash
# Tests pools of type ceph and cephfs with the members "one" and "two". Runs on the emulated host of ceph-cluster.sh.
set -eEux
trap 'nft flush ruleset; journalctl --no-pager --unit lxd --unit two --lines 30; systemctl poweroff' EXIT
export HOME=/root
. /srv/hosts/absence.sh
PS4='+ $SECONDS '
pools=/var/lib/lxd/storage-pools

# Succeeds if a command fails with an error that contains a text.
rejects() { ! "${@:2}" 2>/tmp/error && grep "$1" /tmp/error || ! cat /tmp/error; }
# Runs a program of Ceph.
lab() { "$@" --cluster lab --id lxd; }
volume() { lxc --quiet storage volume "$@"; }
# Prints the directory in sysfs for the device with a file.
device() { readlink -f "/sys/dev/block/$(stat --format %Hd:%Ld "$1")/device"; }
# Starts the daemon of another member, with further arguments. Its containers outlast it.
daemon() {
    systemd-run --unit "$1" --collect --property Delegate=yes --property KillMode=process \
        --setenv "LXD_DIR=/var/lib/$1" lxd "${@:2}"
}
# Unmounts the pools of the first member, and starts it again.
restart() { lxd shutdown && systemctl stop lxd && "$@" && lxd waitready; }
# Waits until both pools have a status on the first member.
wait_for() {
    for pool in rbd fs; do
        timeout 300 sh -c "until lxc storage show $pool --target one | grep 'status: $1'; do sleep 2; done"
    done
}
login=(ceph.cluster_name=lab ceph.user.name=lxd)
fs_login=("${login[@]//ceph/cephfs}")

. /srv/ceph-client.sh
dpkg --install /srv/lxd.deb
daemon two
lxc --quiet image import /srv/busybox.{tar.xz,squashfs} --alias busybox

# Invalid pools leave nothing behind.
rejects 'must not differ' lxc storage create bad ceph "${login[@]}" source=a ceph.osd.pool_name=b
rejects 'OSD pool "a" doesn' lxc storage create bad ceph "${login[@]}" ceph.osd.data_pool_name=a
rejects 'Failed to run: rbd' lxc storage create bad ceph
rejects 'file system "a" doesn' lxc storage create bad cephfs "${fs_login[@]}" source=a
mount.ceph :/ /mnt -o name=lxd,conf=/etc/ceph/lab.conf,noshare
touch /mnt/kept
rejects "isn't empty" lxc storage create bad cephfs "${fs_login[@]}" source=files
[ ! -e $pools/bad ]

# The keys apply to images, and an OSD pool with other data remains.
lxc storage create part ceph "${login[@]}" ceph.osd.pool_name=other ceph.osd.pg_num=1 ceph.osd.data_pool_name=existing \
    ceph.rbd.features=exclusive-lock,object-map volume.block.mount_options=noatime volume.size=32MiB
volume create part data
volume copy part/data part/copy
lab rbd info "other/$(cat "$(device $pools/part/custom/default_copy/)/name")" | xargs |
    grep 'size 32 MiB.*data_pool: existing.*features: layering, exclusive-lock, object-map'
findmnt $pools/part/custom/default_copy/ | grep noatime
for name in data copy; do volume delete part $name; done
lab rados --pool other put kept /etc/hostname
lxc storage delete part
lab rados --pool other stat kept

lxc storage create rbd ceph "${login[@]}" source=images ceph.osd.pg_num=2 volume.size=64MiB
lxc storage create fs cephfs "${fs_login[@]}" source=files/lxd/shared cephfs.fscache=true
findmnt $pools/fs | grep fsc
lxc storage info rbd | grep 'total space: 3.*GiB'
rejects 'cannot change' lxc storage set rbd ceph.osd.pool_name=other

. /srv/backups.sh
instance_returns rbd
for pool in rbd fs; do volume_returns $pool; done
lxc backup target remove offsite

# A joining member finds the same storage without keys.
lxc config set core.https_address 10.0.0.2:8443
lxc cluster enable one
LXD_DIR=/var/lib/two lxd init --preseed <<PRESEED
cluster: {enabled: true, server_address: "10.0.0.2:8444", cluster_token: "$(lxc cluster add two | tail -n 1)"}
PRESEED
[ "$(lab ceph osd pool get images pg_num)" = 'pg_num: 2' ]

# Two members create and delete pools together.
lxc storage create both ceph --all-members "${login[@]}" ceph.osd.pool_name=both ceph.osd.pg_num=1
lxc storage create files cephfs --all-members "${fs_login[@]}" cephfs.path=files/both
[ "$(lab rbd ls both | wc -l) $(find /mnt/both/.new/ -mindepth 1 -maxdepth 1 ! -name '.*' | wc -l)" = '2 2' ]
for pool in both files; do lxc storage delete $pool; done
lacks both lab ceph osd pool ls
silent find /mnt -path '/mnt/both/*'

# Images change their size, and repeated restores do not reach the kernel's limit for clones of clones.
data=$pools/rbd/custom/default_data
volume create rbd data
volume set rbd data size=32MiB
rejects 'No space' fallocate --length 40M $data/large
volume set rbd data size=96MiB
fallocate --length 70M $data/large
rm $data/large
for round in {0..6}; do
    echo "$round" >>$data/file
    volume snapshot rbd data
    echo lost >$data/file
    volume restore rbd data "snap$round"
done
[ "$(xargs <$data/file)" = "$(echo {0..6})" ]
[ "$(grep --count image_id "$(device $data/file)/parent")" = 2 ]
# Only the volume and the directories of both members are mapped.
[ "$(find /sys/bus/rbd/devices/ -mindepth 1 -maxdepth 1 | wc -l)" = 3 ]

# Another member clones the image, and does not need the original. That has the snapshot of an interrupted copy.
volume copy rbd/data rbd/copy --volume-only --destination-target two
image=$(cat "$(device $data/file)/name")
grep "$image" "$(device /var/lib/two/storage-pools/rbd/custom/default_copy/file)/parent"
echo new >$data/file
volume copy rbd/data rbd/copy --volume-only --refresh
lab rbd snap create "images/$image@interrupted"
volume delete rbd data
volume move rbd/copy fs/data

# An instance of an offline member moves with its snapshot and its volume. The former host only loses access to these.
two=/var/lib/two/storage-pools/rbd
append() { echo "$1" | dd of="$2" oflag=append conv=notrunc,fsync status=none; }
await() { timeout 300 sh -c "until $1; do sleep 2; done"; }
# Starts the second member, which deletes the images of an instance that it has lost.
return_two() {
    daemon two
    await "lxc query '/1.0/protection?instance=$1' | grep 'pending.: false'"
    lacks "^(containers|custom|containers-snapshots)/.*($1|tables)" find $two/ -maxdepth 2 -printf '%P\n'
}
for name in tables other; do volume create rbd $name --target two; done
lxc --quiet launch busybox db --storage rbd --target two
volume attach rbd tables db /srv
append one $two/containers/db/rootfs/file
lxc snapshot db
append two $two/containers/db/rootfs/file
append rows $two/custom/default_tables/file
init=$(lxc list db --columns p --format csv)
systemctl stop two
# Both members have the same kernel, on which an instance cannot run twice.
kill -KILL "$init"
rejects 'only the member' lxc move db renamed --target one
lxc --quiet move db --target one
[ "$(lxc exec db cat /file /srv/file | xargs)" = 'one two rows' ]
for path in containers/db custom/default_tables; do rejects '^dd: ' append late $two/$path/late; done
append kept $two/custom/default_other/file
return_two db
volume delete rbd other

# After a failover that was not completed, the next start restores the access.
lxc stop --force db
lxc restore db snap0 --disk-volumes root
lab ceph osd blocklist add "$(cat "$(device $pools/rbd/containers/db/)/client_addr")"
await "! dd if=/dev/zero of=$pools/rbd/containers/db/late count=1 conv=fsync"
lxc start db
lxc exec db -- sh -c 'echo again >>/file && sync'
[ "$(lxc exec db cat /file | xargs)" = 'one again' ]
lxc delete --force db
volume delete rbd tables

# With a threshold, an instance fails over automatically.
lxc --quiet launch busybox app --storage rbd --target two
lxc cluster add three --witness --quiet >/tmp/token
daemon three witness --token-file /tmp/token --address 10.0.0.2:8445
await "lxc cluster list --format csv | grep 'three.*database.*ONLINE'"
lxc query '/1.0/protection?instance=app' | grep 'guarded.: false'
lxc config set cluster.healing_threshold 30
await "lxc query '/1.0/protection?instance=app' | grep 'guarded.: true'"
append three $two/containers/app/rootfs/file
systemctl kill --kill-whom main --signal KILL two
await "lxc list app --columns sL --format csv | grep RUNNING,one"
lxc config unset cluster.healing_threshold
[ "$(lxc exec app cat /file)" = three ]
lxc query '/1.0/protection?instance=app' | grep 'loss.: 0'
return_two app
lxc cluster remove three
systemctl stop three || :
lxc delete --force app

# A volume of CephFS has one name in the cluster, and instances of all members share it.
rejects 'already exists' volume create fs data --target one
rejects 'block volumes' volume create fs disk --type block
rejects 'does not support instance type' lxc init busybox bad --storage fs
lxc --quiet launch busybox web --storage rbd --target two
lxc --quiet launch busybox root --storage rbd --target one --config security.privileged=true
rejects 'does not support instance type' lxc move web --storage fs --stateless
# The kernel of Debian 12 is too old.
[ "$DEBIAN" != 12 ] || rejects 'idmapped mounts' volume attach fs data web /srv
volume set fs data security.unmapped=true size=4MiB
volume attach fs data root /srv
rejects 'still in use' volume delete fs data
volume attach fs data web /srv
lxc exec root -- sh -c 'echo shared >>/srv/file'
# With this kernel, the cat of BusyBox would print the appended line twice.
[ "$(lxc exec web dd if=/srv/file | xargs)" = 'new shared' ]
rejects 'quota exceeded' lxc exec root -- dd if=/dev/zero of=/srv/large bs=1M seek=8 count=1
# A snapshot includes the data in the cache of another client.
shared=$(echo /mnt/lxd/shared/custom/*)
echo one >"$shared/file"
volume snapshot fs data
echo two >"$shared/file"
rejects 'other cluster members' volume restore fs data snap0
volume copy fs/data fs/copy --destination-target one
rejects 'already exists' volume rename fs copy data
volume rename fs copy renamed
[ "$(cat /mnt/lxd/shared/custom/*/file | xargs)" = 'two two' ]
volume delete fs renamed

# A daemon that starts while Ceph does not respond serves its other pools, and recovers afterwards.
lxc storage create local lvm --member one:size=256MiB --member two:size=256MiB --member two:lvm.vg_name=two
nft 'table ip outage { chain in { type filter hook input priority 0; ip saddr 10.0.0.1 drop; }; }'
systemctl restart lxd
lxd waitready --timeout 150
rejects 'unavailable on this server' volume create rbd late --target one
volume create local data size=32MiB --target one
wait_for Unavailable
nft delete table ip outage
wait_for Created
volume delete local data
lxc storage delete local
lxc delete --force root

# A member only cleans up after itself, and only uses its images if no other client does.
id() { lxc storage get "$1" volatile.member_id --target "$2"; }
unfinished=/mnt/lxd/shared/.new/$(id fs one)
index=images/lxd_$(id rbd one)_pool
mkdir "$unfinished/1" "$unfinished/../$(id fs two)/2"
# This is the state in the middle of a restore.
mv "$shared" "$unfinished/replaced-${shared##*/}"
watch() {
    sleep infinity | lab rbd watch "$index" &
    until lab rbd status "$index" | grep watcher=; do sleep 1; done
}
restart watch
journalctl --unit lxd | grep 'is in use on another host'
until lxc storage show rbd --target one | grep Unavailable; do sleep 1; done
kill %%
wait_for Created
[ "$(basename --multiple /mnt/lxd/shared/.new/*/*) $(cat "$shared/file")" = '2 two' ]

# A running instance moves with its snapshot and its shared volume, and all of them survive their former member.
lxc exec web -- sh -c 'echo one >/file'
lxc snapshot web
lxc exec web -- sh -c 'echo two >/file'
lxc cluster evacuate two --dry-run | grep -i 'web.*migrate'
lxc --quiet move web --target one --stateless
former=$(id rbd two)
grep "$former" "$(device $pools/rbd/containers/web/)/parent"
lxc cluster remove two
until [ ! -e /var/lib/two/storage-pools/rbd ]; do sleep 1; done
lacks "$former" lab rbd ls images
[ "$(lxc exec web cat /file /srv/file | xargs)" = 'two two' ]
lxc stop --force web
lxc restore web snap0
volume restore fs data snap0
lxc start web
[ "$(lxc exec web cat /file /srv/file | xargs)" = 'one one' ]

# The OSD pool is only deleted if no image is left, not even in the trash. An existing one always remains.
lxc delete --force web
volume delete fs data
lxc storage create part ceph "${login[@]}" source=existing
for pool in rbd fs part; do lxc storage delete $pool; done
[ "$(lab ceph osd pool ls | grep -E 'images|existing')" = existing ]
silent find /mnt -path '/mnt/lxd/shared/*'
silent find /sys/bus/rbd/devices $pools -mindepth 1
touch /srv/passed
