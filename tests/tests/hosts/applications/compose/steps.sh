# The steps of the tests of `lxc compose`, in the directory of the stack `shop`.
. "$0/../../checks.sh"
WAIT=60
mkdir -p ~/shop
cd ~/shop || exit

# Writes a stack with a database, a job, and a web server that reads a local file.
write_stack() {
    mkdir -p uploads
    echo seed >uploads/first
    echo one >page.html
    echo PASSWORD=hunter2 >.env
    cat >compose.yaml <<'END'
services:
  my_db:
    image: app
    container_name: store
    command: sh -c 'echo ready >/state/index.html; exec httpd -f -p 5432 -h /state'
    healthcheck: {test: 'wget -qO- 127.0.0.1:5432', interval: 1s}
    restart: always
    stop_grace_period: 5s
  migrate:
    image: busybox
    command: sh -c 'wget -qO- my_db:5432 >>/data/migrations; echo migrated'
    environment: [SCHEMA=1]
    volumes: [data:/data]
    depends_on: {my_db: {condition: service_healthy}}
  web:
    image: busybox
    command: httpd -f -p 80 -h /www
    environment: {PASSWORD: $PASSWORD, EMPTY: ""}
    ports: ["8080:80"]
    secrets: [password]
    volumes: [data:/data, ./uploads:/uploads, ./page.html:/www/index.html:ro]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: }
secrets: {password: {environment: PASSWORD}}
END
}

inside() { lxc compose exec "$1" -- sh -ec "$2"; }
states() (set -o pipefail && lxc compose ps -f csv -c ns | xargs)
pid() { lxc query "/1.0/instances/$1/state?project=shop" | grep '"pid"'; }
# Prints the steps of a command on one line.
steps() { lxc compose "$@" | xargs -d '\n'; }

first_up() {
    write_stack
    prints '^Would create project shop .* Would start web$' steps up --dry-run
    rejected 'not found' lxc project show shop

    prints 'Start my_db Start migrate Start web Stack shop is up' steps up -d
    prints '^migrate,COMPLETED my_db,HEALTHY web,RUNNING$' states
    prints '^one$' curl -s 10.0.0.1:8080
    prints '^ready ready seed hunter2 hunter2$' inside web \
        'echo $(wget -qO- store:5432; cat /data/migrations /uploads/first /run/secrets/password) $PASSWORD'
    prints '^migrate +\| migrated$' lxc compose logs

    prints '^Stack shop is up in project shop$' steps up
    prints '^ready$' inside web 'echo $(cat /data/migrations)'
}

update() {
    inside web 'echo changed >/uploads/first; echo before >/data/note; touch /scratch'
    inside my_db 'echo kept >/state/note'
    lxc config set web limits.processes=100 --project shop
    database=$(pid my-db)

    echo two >page.html
    echo local >uploads/first
    rejected 'shop/uploads/first and web/uploads/first' lxc compose up
    echo seed >uploads/first
    sed -i 's/SCHEMA=1/SCHEMA=2/; s/8080:80/8081:80/' compose.yaml
    echo '  extra: {image: busybox}' | sed -i '/^services:/r /dev/stdin' compose.yaml
    lxc compose up --dry-run >../plan
    prints '^Would rebuild web$' cat ../plan
    prints '^0$' sh -c 'grep -c hunter2 ../plan; true'

    prints '^Take snapshot before-update-1 .* Rebuild migrate Rebuild web ' steps up
    test "$(pid my-db)" = "$database"
    prints '^two$' curl -s 10.0.0.1:8081
    prints '^changed ready ready$' inside web 'test ! -e /scratch; echo $(cat /uploads/first /data/migrations)'
    prints '^100$' lxc config get web limits.processes --project shop
}

roll_back() {
    inside web 'echo after >/data/note'
    echo no | rejected 'discard all data' lxc compose rollback
    prints '^after$' inside web 'cat /data/note'

    echo yes | lxc compose rollback
    prints '^extra,ORPHANED migrate,COMPLETED my_db,HEALTHY web,RUNNING$' states
    prints '^one$' curl -s 10.0.0.1:8080
    prints '^before ready$' inside web 'test -e /scratch; echo $(cat /data/note /data/migrations)'
    lxc compose up
}

# The stack gets a job, and the snapshot of its database is then renamed and deleted by hand.
roll_back_without_a_snapshot() {
    echo 'services:
  db: {image: app, command: sleep 600, stop_grace_period: 0s}
  web: {image: app, command: sleep 600, stop_grace_period: 0s}' >compose.yaml
    lxc compose up
    inside db 'echo before >/state/note'
    echo '  job: {image: app, command: "true"}' >>compose.yaml
    lxc compose up

    inside db 'echo after >/state/note'
    lxc rename db/before-update-1 db/mine --project shop
    lxc compose rollback --force
    prints '^before$' inside db 'cat /state/note'
    prints '^db,RUNNING job,ORPHANED web,RUNNING$' states
    prints 'Start job' steps up

    lxc delete db/mine --project shop
    rejected 'service db no longer has its part of before-update-1' lxc compose rollback before-update-1 --force
    prints '^before$' inside db 'cat /state/note'
}

# The files call a volume of the stack external, and drop a service that has written to a file.
keep_volumes() {
    echo seed >app.db
    echo 'services:
  web: {image: busybox, volumes: [data:/data, other:/other], stop_grace_period: 0s}
  old: {image: busybox, volumes: [./app.db:/app.db], stop_grace_period: 0s}
volumes: {data: {}, other: {}}' >compose.yaml
    lxc compose up

    sed -i '/ old:/d; s/data: {}/data: {external: true}/' compose.yaml
    prints 'No service uses the volume file-app.db-' sh -c 'lxc compose up --remove-orphans 2>&1'
    silent lxc storage volume get local data user.compose --project shop

    sed -i 's/other: {}/other: {external: true}/' compose.yaml
    lxc compose down --all
    prints '^data other$' sh -c 'lxc storage volume list local --project shop -f csv -c n | grep -v / | xargs'
}

# An update was interrupted long ago.
snapshot_after_old_update() {
    echo 'services: {web: {image: busybox, stop_grace_period: 0s}}' >compose.yaml
    lxc compose up
    lxc placement-group set shop user.compose.updating=2020-01-01T00:00:00Z --project shop
    prints '^Take snapshot' steps up --force-recreate
}

# The tag of `app` has moved.
follow_tag() {
    prints '^Stack shop is up in project shop$' steps up
    lxc compose pull
    prints 'Stop my_db Rebuild my_db Start my_db' steps up
    prints '^2 kept$' inside my_db 'echo $(cat /version /state/note)'
    prints '^3$' sh -c 'lxc image list --project shop -f csv -c f | wc -l'
}

keep_three_snapshots() {
    for page in three four five; do
        echo $page >page.html
        lxc compose up
    done
    prints '^2$' sh -c 'lxc image list --project shop -f csv -c f | wc -l'
    rejected 'snapshots: before-update-4, before-update-5, before-update-6$' lxc compose rollback before-update-1
    prints '^4$' sh -c 'lxc storage volume list local --project shop -f csv -c n | grep -c "^web-files-[^/]*$"'
}

remove_service() {
    sed -i '/^  extra:/d' compose.yaml
    prints 'no longer has the service extra' sh -c 'lxc compose up 2>&1'
    prints '^extra,ORPHANED ' states
    prints '^Delete extra ' steps up --remove-orphans
}

down() {
    lxc compose down
    prints '^migrate,COMPLETED my_db,STOPPED web,STOPPED$' states
    lxc compose up
    prints '^kept$' inside my_db 'cat /state/note'
    prints '^changed$' inside web 'cat /uploads/first'

    (cd / && lxc compose -p shop down --all)
    rejected 'not found' lxc project show shop
    lacks shop lxc network list
    lacks shop lxc network acl list
}

report_failures() {
    cat >compose.yaml <<'END'
services:
  job: {image: busybox, command: sh -c 'echo no table; exit 3'}
  web: {image: busybox, depends_on: {job: {condition: service_completed_successfully}}}
END
    rejected 'job has ended with exit code 3; its last output is: +no table' \
        bash -o pipefail -c 'lxc compose up 2>&1 | xargs'
    prints '^job,EXITED \(3\) web,STOPPED$' states

    sed -i 's/exit 3/true/; s/  web: {/&healthcheck: {test: "false", interval: 1s, retries: 1}, /' compose.yaml
    rejected 'Service web is unhealthy' lxc compose up
}

# Many stacks mount /etc/localtime, which is an absolute link in images from Debian.
mount_at_link() {
    echo zone >localtime
    echo 'services: {web: {image: app, command: sleep 600, volumes: [./localtime:/etc/localtime:ro]}}' >compose.yaml
    lxc compose up
    prints '^zone$' inside web 'cat /etc/localtime'
}

spare_other_objects() {
    echo 'services: {web: {image: busybox, volumes: [data:/data]}}' >compose.yaml
    echo 'volumes: {data: }' >>compose.yaml
    lxc project create shop --storage local
    rejected 'was not created for the stack' lxc compose up
    rejected 'was not created for the stack' lxc compose down --volumes

    lxc init --empty web --project shop
    lxc storage volume create local data --project shop
    rejected 'instance "web" exists' lxc compose up --project shop
    rejected 'volume "data" exists' lxc compose up --project shop
    lxc compose down --volumes --project shop
    lxc storage volume show local data --project shop
    lxc delete web --project shop
    lxc storage volume delete local data --project shop
    lxc project delete shop
}

# Creates and updates a stack with commands that fail after one step, because their output is closed.
interrupt() {
    write_stack
    attempts=0
    for page in one two; do
        echo $page >page.html
        until lxc compose up --address 10.0.0.50 | head -1 | grep 'is up'; do
            test $((attempts += 1)) -lt 50
        done
        eventually curl -s 10.0.0.50:8080
        prints "^$page\$" curl -s 10.0.0.50:8080
    done
    rejected 'snapshots: before-update-1$' lxc compose rollback none
}

# The host has lost its power in the steps of the first `up`.
change_after_power_failures() {
    lxc compose up
    prints '^migrate,COMPLETED my_db,HEALTHY web,RUNNING$' states
    eventually curl -s 10.0.0.1:8080
    prints '^one$' curl -s 10.0.0.1:8080
    prints '^seed hunter2$' inside web 'echo $(cat /uploads/first /run/secrets/password)'

    inside web 'echo changed >/uploads/first; sync /uploads/first'
    inside my_db 'echo kept >/state/note; sync /state/note /state'
    echo two >page.html
    sed -i 's/SCHEMA=1/SCHEMA=2/; s/container_name: store/&\n    environment: [VERSION=2]/' compose.yaml
}

# The host has lost its power in the steps of an update of all services.
roll_back_after_power_failures() {
    lxc compose up
    prints '^migrate,COMPLETED my_db,HEALTHY web,RUNNING$' states
    eventually curl -s 10.0.0.1:8080
    prints '^two$' curl -s 10.0.0.1:8080
    prints '^changed$' inside web 'cat /uploads/first'
    prints '^2 kept$' inside my_db 'echo $VERSION $(cat /state/note)'

    rejected 'snapshots: before-update-1$' lxc compose rollback none
    lxc compose rollback --force
    prints '^one changed$' inside web 'echo $(cat /www/index.html /uploads/first)'
    prints '^kept$' inside my_db 'echo $VERSION $(cat /state/note)'

    lxc compose down --all
    # A background task deletes the descriptions of the volumes.
    eventually silent find /run/lxd/storage-pools/local -mindepth 2 -maxdepth 2 ! -path '*/images/*'
}

as_tenant() {
    write_stack
    lxc network create shopnet ipv6.address=none
    lxc project create team --storage local --network shopnet
    lxc project set team restricted=true restricted.snapshots=allow restricted.networks.access=shopnet
    lxc project set team restricted.images.servers=10.0.0.250
    lxc launch hub:busybox stranger --network shopnet
    token=$(lxc config trust add --name tenant --restricted --projects team --quiet)

    export LXD_CONF=~/tenant
    lxc remote add hub "$REGISTRY" --protocol=oci
    lxc remote add work "$token" --project team
    lxc remote switch work
    rejected 'with --project' lxc compose up

    lxc compose --project team up
    prints '8080 is not published' sh -c 'lxc compose --project team up 2>&1'
    echo two >page.html
    lxc compose --project team up
    prints '^two$' lxc compose --project team exec my_db -- wget -qO- web
    lxc compose --project team rollback --force
    prints '^one$' lxc compose --project team exec my_db -- wget -qO- web
    echo 'services: {web: {volumes: [/srv:/srv], devices: [/dev/kvm]}}' >compose.override.yaml
    prints '^Error: .*restricted.devices.unix-char.*restricted.devices.disk' \
        sh -c '! lxc compose --project team up --host-paths member >../output 2>&1 && tr -d "\n" <../output'
    rm compose.override.yaml
    lxc compose --project team down --all
    lxc network show shopnet --project team
}

# The service reports its client. Port 80 only listens on the NIC, and port 81 only on the loopback.
publish_ports() {
    mkdir cgi-bin
    printf '#!/bin/sh\necho; echo $REMOTE_ADDR\n' >cgi-bin/client
    chmod +x cgi-bin/client
    cat >compose.yaml <<'END'
services:
  web:
    image: busybox
    command: sh -c 'httpd -p 127.0.0.1:81 -h /www; exec httpd -f -p $$(hostname -i):80 -h /www'
    ports: ["8080:80", "8081:81", "127.0.0.1:8082:80"]
    volumes: [./cgi-bin:/www/cgi-bin:ro]
END
    lxc compose up --target node1
    prints '^127.0.0.1$' inside web 'wget -qO- 127.0.0.1:81/cgi-bin/client'
    prints '^10\.' inside web 'wget -qO- 10.0.0.1:8080/cgi-bin/client'
    for address in 10.0.0.1:8080 127.0.0.1:8080 127.0.0.1:8082; do
        prints '^10\.' curl -s $address/cgi-bin/client
    done
}

# The stack gets the devices and the ACL of release 0.5.
convert_ports() {
    lxc network acl rule remove "$(lxc config device get web eth0 network --project shop)" ingress action=allow
    lxc config device set web port1 publish= connect=tcp:127.0.0.1:80-81 --project shop
    lxc config device set web port2 publish= connect=tcp:127.0.0.1:80 --project shop

    eventually prints '^true$' lxc config device get web port2 publish --project shop
    eventually prints '^10.0.0.1$' curl -s 10.0.0.1:8080/cgi-bin/client
    prints '^Stack shop is up in project shop$' steps up
}

# Each of four updates damages the data and fails.
keep_last_healthy_state() {
    echo 'services: {db: {image: app, command: sleep 600}}' >compose.yaml
    lxc compose up
    inside db 'echo good >/state/note'

    for attempt in 1 2 3 4; do
        echo "services: {db: {image: app, command: sh -c 'echo bad >/state/note; exit $attempt'}}" >compose.yaml
        rejected "exit code $attempt" lxc compose up
    done

    rejected 'lxc compose rollback before-update-1' lxc compose rollback --force
    lxc compose rollback before-update-1 --force
    prints '^good$' inside db 'cat /state/note'
}

# The pool has room for a snapshot, but not for the new files of the service.
update_in_full_pool() {
    mkdir ~/small
    mount -t tmpfs -o size=64m tmpfs ~/small
    lxc storage create small dir source="$HOME/small"
    echo 'services: {db: {image: app, command: sleep 600, environment: [A=1]}}' >compose.yaml
    lxc compose up --storage small
    inside db 'dd if=/dev/urandom of=/state/rows bs=1M count=20'
    before=$(pid db)

    sed -i s/A=1/A=2/ compose.yaml
    rejected 'no service was stopped.*No space left' lxc compose up
    test "$(pid db)" = "$before"

    mount -o remount,size=256m ~/small
    prints '^Take snapshot before-update-1 .*Rebuild db' steps up
    prints '^2$' inside db 'test -s /state/rows; echo $A'

    before=$(pid db)
    mount -o remount,size=$(($(du -sm ~/small | cut -f1) + 10))m ~/small
    rejected 'no service was stopped.*No space left' lxc compose rollback --force
    test "$(pid db)" = "$before"
}

# Only the snapshot still uses the first copy of the file.
roll_back_after_move() {
    echo one >app.conf
    echo 'services: {web: {image: app, command: sleep 600, volumes: [./app.conf:/app.conf:ro]}}' >compose.yaml
    lxc compose up --target node1
    echo two >app.conf
    lxc compose up

    lxc compose down
    lxc move web --target node2 --project shop
    lxc compose rollback --force
    prints '^one$' inside web 'cat /app.conf'
}

# The web server only starts if it reaches the database, which only starts with intact data.
test_backup() {
    cat >compose.yaml <<'END'
services:
  my_db:
    image: app
    command: sh -c 'test ! -e /data/damage || exit 7; exec httpd -f -p 5432 -h /'
    healthcheck: {test: 'wget -qO- 127.0.0.1:5432/version', interval: 1s}
    volumes: [data:/data]
  web:
    image: app
    command: sh -c 'wget -qO- my_db:5432/version && exec sleep 600'
    volumes: [data:/data]
    depends_on: {my_db: {condition: service_healthy}}
volumes: {data: }
END
    lxc compose up
    echo secret | lxc backup target add offsite ~/repository
    lxc backup create offsite web --project shop
    lxc backup test offsite web --project shop

    inside web 'touch /data/damage'
    lxc backup create offsite web --project shop
    rejected '"my-db" has ended with exit code 7' lxc backup test offsite web --project shop

    prints '^my-db web$' sh -c 'lxc list --project shop -f csv -c n | xargs'
    lacks lxdt ip link
    lacks lxdt nft list tables
}
