#!/bin/bash
# check.sh: imports, copies and moves the objects of fill.sh, and checks their files, settings and snapshots.
set -Eeuo pipefail
trap 'echo "check.sh:$LINENO: $BASH_COMMAND" >&2' ERR
cd /var/tmp/exports

# prints TEXT COMMAND…: checks the output of a command.
prints() {
    local output
    output=$("${@:2}")
    [ "$output" = "$1" ] || { echo "${*:2}: \"$output\" instead of \"$1\"" >&2 && return 1; }
}

# fails TEXT COMMAND…: checks the error of a command.
fails() {
    local output
    if output=$("${@:2}" 2>&1) || [[ $output != *"$1"* ]]; then
        echo "${*:2}: \"$output\" instead of the error \"$1\"" >&2 && return 1
    fi
}

# has_state INSTANCE FILE STATE: checks the contents and the owner of a file.
has_state() {
    prints "$3" lxc exec "$1" -- cat "$2"
    prints 1000:1001 lxc exec "$1" -- stat -c %u:%g "$2"
}

# check_web INSTANCE VOLUME: checks copies of the instance web and of the volume data.
check_web() {
    prints Shop,2 lxc list "^$1$" --format csv --columns dS
    prints 64MiB lxc config get "$1" limits.memory
    prints 4w lxc storage volume get local "$2" snapshots.expiry
    lxc start "$1"
    has_state "$1" /state last
    has_state "$1" /data/state last
    lxc exec "$1" -- sh -ec 'env | grep -qx SHOP=open; test -c /dev/nothing; test -e /host/check.sh'
    lxc stop --force "$1"

    for state in second first; do
        prints $state lxc storage volume get local "$2/$state" user.state
        lxc storage volume restore local "$2" $state
        lxc restore "$1" $state
        prints $state lxc config get "$1" user.state
        lxc start "$1"
        has_state "$1" /state $state
        has_state "$1" /data/state $state
        lxc stop --force "$1"
    done
}

echo '--- Exports'
here=(--device 'eth0,network=lxdbr0' --device 'eth0,ipv4.address=' --device 'data,pool=local')
for name in data disk bare-data; do lxc storage volume import local $name $name; done
lxc storage volume restore local disk first
lxc import bare bare
lxc import web "${here[@]}"
prints "$(lxc config get old:web volatile.eth0.hwaddr)" lxc config get web volatile.eth0.hwaddr
check_web web data

echo '--- Unsupported settings'
remedy=(--config boot.host_shutdown_action= --device 'tpm,type=none')
fails "${remedy[*]}" lxc import odd
fails "${remedy[*]}" lxc move old:odd local:
lxc move old:odd local: "${remedy[@]}"
lxc start odd
prints odd lxc exec odd -- cat /etc/hostname
lxc restore odd first

echo '--- Copies'
lxc storage volume copy old:default/data local:local/copied
lxc copy old:web local:copied "${here[@]}" --device data,source=copied
check_web copied copied
prints '[]' lxc query old:/1.0/instances/web/backups
prints '[]' lxc query old:/1.0/storage-pools/default/volumes/custom/data/backups

echo '--- Owners with raw.idmap'
lxc storage volume copy old:default/mapped local:local/mapped
lxc storage volume attach local mapped odd /data
has_state odd /data/state last
prints 0:0 lxc exec odd -- stat -c %u:%g /data/root

echo '--- Moves'
lxc storage volume move old:default/disk local:local/moved
lxc storage volume restore local moved first
fails 'not found' lxc storage volume show old:default disk
lxc move old:plain local: --stateless
prints RUNNING,1 lxc list plain --format csv --columns sS
lxc restore plain first
fails 'not found' lxc config show old:plain

echo '--- The way back'
lxc storage create old:other dir
lxc copy bare old:returned --storage other
prints returned,other lxc list old: returned --format csv --columns nb
lxc storage volume copy local/copied old:default/returned
prints first lxc storage volume get old:default returned/first user.state
