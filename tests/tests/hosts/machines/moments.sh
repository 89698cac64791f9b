# Snapshots, copies and backups of a guest that counts on two large disks in the pool POOL.
small m --storage "$POOL" -d root,size=40GiB
lxc storage volume create "$POOL" data --type block size=40GiB --target node1
lxc storage volume attach "$POOL" data m
lxc start m
booted m
echo secret | lxc backup target add offsite "$PWD/backups" --password-file -

# The kernel of the guest can name its disks in any order.
disks='disk() { echo "/dev/$(grep -l "lxd_$1" /sys/block/sd*/device/vpd_pg80 | cut -d / -f 4)"; }
    root=$(disk root) data=$(disk data)'
on_disks() { guest m "$disks; $1"; }

# The guest writes each number to the root disk, and then to the start and the end of the volume.
on_disks 'dd if=/dev/urandom of=$data bs=1M seek=100 count=20 conv=fsync
    put() { printf "%0511d\n" $1 | dd of=$2 seek=$3 conv=fsync; }
    n=0; while n=$((n + 1)); do put $n $root 400000; put $n $data 0; put $n $data 80000000; done \
        </dev/null >/dev/null 2>&1 &'

top=$LXD_DIR/storage-pools/$POOL
count() { dd if="$top/$1/root.img" skip="$2" count=1 status=none | tr -d '\0' | awk '{ n = $1 } END { print n + 0 }'; }
# one_moment LEAST COUNT…: checks the counts in the order in which the guest writes them.
one_moment() {
    printf '%s\n' "${@:2}" "$1" | sort --check --numeric-sort --reverse
    [ $(($2 - ${*: -1})) -le 1 ]
}
latest() { count custom/default_data 80000000; }
is_past() { [ "$(latest)" -gt "$1" ]; }
eventually is_past 0

before=$(latest)
lxc storage volume snapshot "$POOL" data s
one_moment "$before" "$(count custom-snapshots/default_data/s 0)" "$(count custom-snapshots/default_data/s 80000000)"

# The passes of a copy to another pool only read the blocks that the machine reports.
everywhere storage other dir
before=$(latest)
lxc --quiet storage volume copy "$POOL/data" other/copy --volume-only --target node1 --destination-target node1
copy=../other/custom/default_copy
one_moment "$before" "$(count $copy 0)" "$(count $copy 80000000)"
cmp --ignore-initial=100M --bytes=20M "$top/$copy/root.img" "$top/custom/default_data/root.img"
lxc storage volume delete other copy

# Only a frozen file system has this file on its disk, and needs no recovery of its journal.
guest m 'echo first >/unflushed'
lxc snapshot m s
root="$top/containers-snapshots/m/s/root.img?offset=$((33 << 20))"
prints '^first$' debugfs -c -R 'cat /unflushed' "$root"
lacks needs_recovery dumpe2fs -h "$root"
guest m 'echo thawed >/unflushed; sync'

lxc backup create offsite m
on_disks 'dd if=/dev/urandom of=$data bs=1M seek=104 count=1 conv=fsync; echo second >/unflushed'
sum=$(on_disks 'dd if=$data bs=1M skip=100 count=20 | md5sum')
before=$(latest)
lxc backup create offsite m
eventually is_past "$(latest)"
silent ls "$top/.new"

# Of the 20 MiB, only the written piece has a new time, so restic has not read the others.
export RESTIC_REPOSITORY=$PWD/backups RESTIC_PASSWORD=secret
pieces() { restic ls --json --recursive "$1" "/disks/volumes/$POOL/data/00000" | grep -E '"00000(2[5-9])"' | sed 's/"inode.*//'; }
mapfile -t ids < <(lxc backup list offsite m --format json | grep -Eo '"id": ?"[0-9a-f]+' | grep -Eo '[0-9a-f]{64}')
[ "$(comm -12 <(pieces "${ids[0]}") <(pieces "${ids[1]}") | wc -l)" = 4 ]

lxc delete --force m
lxc storage volume delete "$POOL" data
lxc backup restore offsite m --target node1
one_moment "$before" "$(count containers/m 400000)" "$(count custom/default_data 0)" "$(latest)"
lxc start m
eventually prints second guest m 'cat /unflushed'
[ "$(on_disks 'dd if=$data bs=1M skip=100 count=20 | md5sum')" = "$sum" ]
lxc delete --force m
