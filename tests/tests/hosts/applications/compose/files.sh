# The steps for paths, devices and edited files. They need steps.sh.

# Prints the output and the errors of a command on one line, also if it fails.
said() { { "$@" 2>&1 || echo failed; } | tr '\n' ' '; }

edit_files() {
    mkdir site
    echo one | tee site/page site/shared settings
    echo 'services:
  web:
    image: busybox
    command: sleep 600
    stop_grace_period: 0s
    volumes: [./site:/site, ./settings:/settings, data:/data, programs:/bin:ro]
volumes: {programs: {}, data: {x-lxd: {config: {size: 10MiB, user.note: old}}}}' >compose.yaml
    lxc compose up
    rejected 'Read-only' inside web 'touch /bin/new'

    inside web 'echo service >/site/shared; chown 70 /site/page'
    mkdir -p site/a/b
    echo two | tee site/page site/a/b/new
    sed -i 's/10MiB, user.note: old/20MiB/' compose.yaml
    prints '^Would adjust volume data Would copy [^ ]*/new Would copy [^ ]*/page$' steps up --dry-run
    prints '^Adjust volume data Copy [^ ]*/new Copy [^ ]*/page Stack shop is up' steps up
    prints '^two two service 70$' inside web 'cd /site; echo $(cat page a/b/new shared; stat -c %u page)'
    prints '^20MiB$' lxc storage volume get local data size --project shop
    silent lxc storage volume get local data user.note --project shop

    inside web 'echo service >/settings'
    echo local | tee site/page site/shared settings
    prints 'site/shared and web/site/shared .*/settings and web/settings .* failed' said lxc compose up
    prints '^two service service$' inside web 'echo $(cat /site/page /site/shared /settings)'

    lxc file pull web/site/shared site/shared --project shop
    echo one >settings
    rm -r site/a
    prints '^Copy [^ ]*/page Stack shop is up' steps up
    prints '^local two$' inside web 'echo $(cat /site/page /site/a/b/new)'
    prints '^Stack shop is up in project shop$' steps up

    # A rollback also undoes the copy of an edit, so the next command repeats it.
    echo new >site/page
    lxc compose up --force-recreate
    lxc compose rollback --force
    prints '^local$' inside web 'cat /site/page'
    prints '^Copy [^ ]*/page Stack shop is up' steps up
}

# write_media MOUNTS KEYS: writes a stack that mounts ~/media.
write_media() {
    echo "services:
  web:
    image: busybox
    command: sleep 600
    stop_grace_period: 0s
    volumes: [~/media:/media, $1]
    $2" >compose.yaml
}

paths_on_member() {
    mkdir ~/media
    echo film >~/media/film
    chown -R 1000:1000 ~/media
    write_media "'/:/host:ro,rslave', /proc:/proc-of-host" 'user: "1000:1000"
    devices: [/dev/zero:/dev/sensor, /dev/net/tun]
    group_add: [staff]'
    rejected 'choose --host-paths volume or --host-paths member' lxc compose up
    rejected 'choose that member with --target' lxc compose up --host-paths member
    rejected 'not found' lxc project show shop

    prints 'uses /dev/zero, .*/media.* cannot fail over automatically .* is up' \
        said lxc compose up --host-paths member --target node1
    lxc exec web --project shop --user 1000 --group 1000 -- sh -ec \
        'cat /media/film >/media/copy; test $(head -c 3 /dev/sensor | wc -c) = 3; test -c /dev/net/tun'
    prints '^1000 film$' sh -c 'echo $(stat -c %u ~/media/copy; cat ~/media/copy)'
    lxc exec web --project shop -- sh -ec 'test -s /host/etc/passwd; test -e /proc-of-host/version'
    prints '^65534$' lxc exec web --project shop -- stat -c %u /host/etc
    prints '^0$' lxc exec web --project shop -- awk '$2 ~ "^/host" && $4 !~ "^ro" {n++} END {print n + 0}' /proc/mounts
    prints '^Stack shop is up in project shop$' steps up

    write_media '' 'privileged: true'
    rejected 'the stack "shop" has .*/media on node1' lxc compose -p other up --host-paths member --target node2
    rejected 'the stack "shop" has .*/media on node1' lxc compose -p other up --host-paths volume
    lxc compose -p other up --host-paths member --target node1
    prints '^film$' lxc exec web --project other -- cat /media/copy
    lxc exec web --project other -- sh -ec 'mount -t tmpfs none /media; ! grep -q "^ *0 *0 " /proc/self/uid_map'
    lxc delete web --force --project other
}

paths_in_volumes() {
    rejected 'run lxc compose down before' lxc compose up --host-paths volume
    lxc compose down
    rejected 'media is larger than .*--copy-limit' lxc compose up --host-paths volume --copy-limit 4KiB
    lxc compose up --host-paths volume

    inside web 'echo inside >/media/film'
    echo later >~/media/copy
    prints '^Stack shop is up in project shop$' steps up
    prints '^inside film$' inside web 'echo $(cat /media/film /media/copy)'
    prints '^film$' cat ~/media/film

    rejected 'is in the volume host-' lxc compose up --host-paths member
    rejected 'the stack "shop" has .*/media in a volume' lxc compose -p third up --host-paths volume
}

# Prints the number of volumes for single files.
file_volumes() { lxc storage volume list local --project shop -f csv -c n | grep -c '^file-[^/]*$'; }

replace_file() {
    echo one >settings
    echo 'services: {web: {image: busybox, command: sleep 600, stop_grace_period: 0s, volumes: [./settings:/settings]}}' >compose.yaml
    lxc compose up
    echo two >settings
    lxc compose up --no-snapshot
    prints '^1$' file_volumes

    # Without an instance, nothing can show whether the volume has the only copy of a change.
    inside web 'echo service >/settings'
    lxc compose down --volumes
    echo three >settings
    prints 'No service uses the volume file-settings-.* is up' said lxc compose up
    prints '^2$' file_volumes

    echo two >settings
    lxc compose up --no-snapshot
    prints '^service$' inside web 'cat /settings'
    prints '^1$' file_volumes
}

run_hooks() {
    cat >compose.yaml <<'END'
services:
  app:
    image: busybox
    init: true
    command: sleep 600
    user: "1000"
    group_add: [44]
    restart: always
    volumes: [data:/data]
    post_start:
      - {command: chown 1000 /data, user: "0"}
      - {command: sh -c 'echo $$A $$(id -u) >>log; test ! -e broken', working_dir: /data, environment: [A=start]}
    pre_stop: [{command: sh -c 'echo stop >>/data/log; exit 1'}]
volumes: {data: }
END
    lxc compose up
    prints '^Groups:\s*44 50 1000' inside app 'grep Groups /proc/$(pidof sleep)/status'
    lxc compose restart
    prints '^start 1000 stop start 1000$' inside app 'echo $(cat /data/log)'

    inside app 'touch /data/broken'
    rejected 'Command 2 of "oci.post_start" ends with exit code 1' lxc compose restart
    rejected 'Command 2 of "oci.post_start"' lxc compose up
    prints '^app,STOPPED$' states
}
