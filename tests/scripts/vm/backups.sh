# backups.sh: adds a backup target, and defines the tests of backups and exports. Part of storage.sh and ceph.sh.
cp /srv/bin/restic /usr/local/bin
echo password | lxc backup target add offsite /var/backups/lxd
# Scheduled work would compete with the tests for the emulated processor.
lxc backup target set offsite {check,database,prune}.schedule=@never

# instance_returns POOL: a running instance is restored from its backup and from its export.
instance_returns() {
    local name=saved-$1
    lxc --quiet launch busybox "$name" --storage "$1"
    lxc exec "$name" -- sh -c 'echo one >/file && chown 1000 /file'
    lxc --quiet backup create offsite "$name"
    lxc exec "$name" -- sh -c 'echo two >/file'
    lxc --quiet export "$name" /tmp/export

    lxc --quiet backup restore offsite "$name" --replace
    has_file "$name" one
    lxc --quiet backup restore offsite "$name" restored --start
    has_file restored one
    lxc delete --force "$name" restored

    lxc --quiet import /tmp/export
    lxc start "$name"
    has_file "$name" two
    lxc delete --force "$name"
    rm /tmp/export
}

# volume_returns POOL: a custom volume is restored from its backup and from its export.
volume_returns() {
    local saved imported name
    saved=$(new_volume "$1" create saved size=32MiB)
    echo one >"$saved/file"
    lxc --quiet backup create offsite --volume "$1/saved"
    echo two >"$saved/file"
    lxc --quiet storage volume export "$1" saved /tmp/export

    lxc --quiet backup restore offsite --volume "$1/saved" --replace
    imported=$(new_volume "$1" import /tmp/export imported)
    [ "$(cat "$saved/file" "$imported/file" | xargs)" = "one two" ]
    for name in saved imported; do lxc storage volume delete "$1" $name; done
    rm /tmp/export
}

# new_volume POOL COMMAND ARGUMENT…: creates a volume and prints its directory, whose name is an id in CephFS.
new_volume() {
    local files=/var/lib/lxd/storage-pools/$1/custom before
    before=$(printf '%s\n' "$files"/*)
    lxc --quiet storage volume "$2" "$1" "${@:3}" >&2 && printf '%s\n' "$files"/* | grep -vxF "$before"
}

# has_file INSTANCE TEXT: succeeds if the file of instance_returns has this text and its owner.
has_file() { [ "$(lxc exec "$1" -- sh -ec 'cat /file; stat -c %u /file' | xargs)" = "$2 1000" ]; }
