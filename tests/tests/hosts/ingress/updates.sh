# The steps of the tests of updates and copies, in the directory of the stack `shop`.
. "$0/../checks.sh"
WAIT=60
mkdir -p ~/shop
cd ~/shop || exit

ROUTE='x-lxd: {hosts: [{host: shop.example.com, port: 80, config: {tls: "off"}}]}'

inside() { lxc compose exec "$1" -- sh -ec "$2"; }
instances() { lxc list --project shop -f csv -c "${1:-n}" | xargs; }
volumes() (set -o pipefail && lxc storage volume list local --project shop -f csv -c n | { grep -E "^$1[^/]*$" || :; } | xargs)
pid() { lxc query "/1.0/instances/$1/state?project=shop" | grep '"pid"'; }
group() { lxc placement-group get shop "user.compose.$1" --project shop; }
# Prints the output of a command on one line.
steps() {
    local status=0
    lxc compose "$@" >../steps 2>&1 || status=1
    xargs -d '\n' <../steps
    return $status
}
use() { sed -Ei "s/image: web:[a-z0-9]+/image: web:$1/" compose.yaml; }
scale() { sed -Ei "s/replicas: [0-9]+/replicas: $1/" compose.yaml; }

# The web server reads a local file and needs a migration. The worker has no route, and must not reach it.
without_data() {
    echo one >page
    cat >compose.yaml <<END
services:
  migrate: {image: web:1, command: "true"}
  web:
    image: web:1
    volumes: [./page:/page:ro]
    depends_on: {migrate: {condition: service_completed_successfully}}
    $ROUTE
  worker: {image: web:1, networks: [back]}
networks: {back: }
END
    lxc compose up
    lxc config set web environment.OWN=kept --project shop
}

update_through_stand_in() {
    use 2
    echo two >page
    prints 'Would start migrate .*Would create web-next .*Would rebuild and restart web Would stop and delete web-next' \
        steps up --dry-run
    prints 'Stop worker .*Start migrate .*Create web-next .*Start web-next Send requests to web-next .*Rebuild and restart web .*Delete web-next' \
        steps up

    prints '^2 two kept$' inside web 'echo $(cat /version) $(cat /page) $OWN'
    prints '^migrate web worker$' instances
    silent volumes web-next
    prints '^migrate,web$' lxc config get worker security.blocked_instances --project shop
    silent group progress
    prints '^Stack shop is up' steps up
}

reject_broken_version() {
    before=$(pid web)
    sed -i '/^  web:/,/image/s/web:2/web:broken/' compose.yaml
    rejected 'new version of web has failed.*web-next is unhealthy' steps up
    test "$(pid web)" = "$before"
    prints '^migrate web worker$' instances
    silent group unproven
    use 2
}

# Without a health check, the routed port decides.
reject_closed_port() {
    before=$(pid web)
    echo 'services: {web: {command: sleep 600, healthcheck: {disable: true}, stop_grace_period: 0s}}' >compose.override.yaml
    rejected 'web-next does not listen on port 80' steps up --wait-timeout 3
    test "$(pid web)" = "$before"
    rm compose.override.yaml
}

return_code_through_stand_in() {
    prints 'Send requests to web-next .*The code of stack shop has returned' steps rollback before-update-1 --code-only
    prints '^1 one$' inside web 'echo $(cat /version) $(cat /page)'
    prints '^1$' inside worker 'cat /version'
    prints '^web:2$' lxc config get migrate user.compose.image --project shop
    prints '^migrate web worker$' instances
}

alone() {
    echo one >page
    echo "services: {web: {image: web:1, volumes: [./page:/page:ro], deploy: {replicas: ${1:-1}}, $ROUTE}}" >compose.yaml
    lxc compose up "${@:2}"
}

# Kills lxc compose up when it has printed a line.
kill_at() {
    rm -f ../lines
    mkfifo ../lines
    lxc compose up >../lines &
    exec 3<../lines
    grep -qm1 "^$1" <&3
    kill -KILL $!
    wait $! || :
    exec 3<&-
}

# Each update is killed, and the next one either repeats it or has other files.
kill_updates() {
    for step in 'Create web-next' 'Start web-next' 'Send requests' 'Rebuild and restart' 'Stop web-next' 'Delete web-next'; do
        echo "$step" >page
        kill_at "$step"
        prints 'web' group progress
        lxc compose up
        prints "^$step\$" inside web 'cat /page'
        prints '^web$' instances
    done

    for page in two three; do
        echo $page >page
        kill_at 'Rebuild and restart'
        eventually prints '^2$' addresses web
    done
    echo four >page
    lxc compose up
    prints '^four$' inside web 'cat /page'
    prints '^web$' instances
    silent volumes web-next
    silent group progress
}

# The stand-in has an access rule that the instance of its service lacks.
stop_after_killed_update() {
    sed -i 's/tls: "off"/&, access.sources: 192.0.2.0\/24/' compose.yaml
    use 2
    kill_at 'Rebuild and restart'

    steps down >../down
    prints '^[^U]*Remove route shop.example.com .*Delete web-next' cat ../down
    prints '^web$' instances
    silent lxc ingress route list public --project shop -f csv
}

protected() {
    lxc protect create standard replicas.count=1 replicas.interval=10s
    alone 1 --policy standard --target node3
}

interrupt_before_failover() {
    use 2
    kill_at 'Send requests'
    silent lxc config get web-next placement.group --project shop
    prints '^0$' lxc config get web-next replicas.count --expanded --project shop
    eventually prints 'web,.*AUTOMATIC' lxc protect status web --project shop -f csv
}

repeat_after_failover() {
    prints 'Create web-next-2 .*web-next cannot be deleted while its member does not respond' steps up
    prints '^2$' inside web 'cat /version'
}

remove_returned_stand_in() {
    eventually lxc query '/1.0/instances/web-next/state?project=shop'
    eventually prints 'Delete web-next' steps up
    prints '^web$' instances
}

with_data() {
    cat >compose.yaml <<END
services:
  web: {image: web:1, volumes: [data:/data], $ROUTE}
volumes: {data: }
END
    lxc compose up
}

update_in_place() {
    use 2
    prints 'web stops first, because it writes to a volume at /data Rebuild and restart web Stack' steps up
    inside web 'echo newer >/data/note'
}

return_code_and_keep_data() {
    lxc compose rollback --code-only
    prints '^1 newer$' inside web 'echo $(cat /version) $(cat /data/note)'
}

roll_back_only_on_request() {
    use broken
    rejected 'web got the former code again.*web is unhealthy' steps up --rollback-on-failure
    prints '^1 newer$' inside web 'echo $(cat /version) $(cat /data/note)'

    echo 'services: {web: {deploy: {update_config: {failure_action: rollback}}}}' >compose.override.yaml
    rejected 'web got the former code again' steps up --no-snapshot
    prints '^1 newer$' inside web 'echo $(cat /version) $(cat /data/note)'

    rm compose.override.yaml
    rejected 'Error: Service web is unhealthy' steps up
    prints '^broken newer$' inside web 'echo $(cat /version) $(cat /data/note)'
}

reject_copies_with_data() {
    use 1
    echo 'services: {web: {scale: 2}}' >compose.override.yaml
    rejected 'services.web.scale: the service writes to a volume at /data' steps up

    echo 'services: {web: {image: state, scale: 2}}' >compose.yaml
    rm compose.override.yaml
    rejected 'cannot have several copies, because it writes to the volume /state of its image' steps up
    prints '^web$' instances
}

with_copies() {
    echo one >page
    cat >compose.yaml <<END
services:
  client: {image: busybox, depends_on: {web: {condition: service_healthy}}, stop_grace_period: 0s}
  stranger: {image: busybox, networks: [back], stop_grace_period: 0s}
  web: {image: web:1, volumes: [./page:/page:ro], deploy: {replicas: 3}, $ROUTE}
networks: {back: }
END
    lxc compose up
    prints '^node1 node2 node3$' sh -c 'lxc list web --project shop -f csv -c L | sort | xargs'
    prints '^web,HEALTHY web-2,HEALTHY web-3,HEALTHY$' steps ps web -f csv -c ns
    prints '^shop$' lxc compose ls -q
    prints '^web-2 one$' lxc compose exec --index 2 web -- sh -c 'echo $(hostname) $(cat /page)'
    rejected 'has no copy 4' lxc compose exec --index 4 web true

    eventually prints '^3$' addresses
    rejected 'timed out' inside stranger 'timeout 2 wget -qO- web-3 || { echo timed out; false; }'
    prints '^Stack shop is up' steps up
}

addresses() { inside "${1:-client}" 'nslookup -type=a web.lxd | grep -A1 ^Name | grep -c ^Address'; }

roll_copies() {
    use 2
    prints 'Rebuild and restart web Rebuild and restart web-2 Rebuild and restart web-3' steps up
    prints 'Restart web Restart web-2 Restart web-3' steps restart web --wait

    before=$(pid web-2)
    use broken
    rejected 'Service web is unhealthy' steps up
    rejected 'Service web is unhealthy' steps up
    test "$(pid web-2)" = "$before"
    eventually prints '^2$' addresses

    lxc compose rollback before-update-1 --code-only
    for index in 1 2 3; do
        prints '^1$' lxc compose exec --index $index web cat /version
    done
    use 1
}

scale_copies() {
    scale 1
    lxc compose up
    prints '^client stranger web$' instances
    prints '^(node.) \1 \1$' instances L
    prints '^shop$' lxc config get web placement.group --project shop
    rejected 'not found' lxc placement-group show shop-web-copies --project shop
    silent volumes 'web-[23]'

    before=$(pid web)
    scale 2
    lxc compose up
    test "$(pid web)" = "$before"
    prints '^2$' sh -c 'lxc list web --project shop -f csv -c L | sort -u | wc -l'
}

roll_back_and_delete_copies() {
    use 2
    lxc compose up
    lxc compose rollback --force
    prints '^1$' lxc compose exec --index 2 web cat /version

    lxc compose stop web
    prints '^web,STOPPED web-2,STOPPED$' steps ps web -f csv -c ns
    prints 'Start web Start web-2' steps start client --wait
    lxc compose down --all
    rejected 'not found' lxc project show shop
}

images() { lxc list --project shop -f csv -c L,config:user.compose.image | sort | xargs; }

update_without_a_copy() {
    eventually prints 'node3,.*OFFLINE' lxc cluster list -f csv
    use 2
    echo two >page
    rejected 'was left out, because its member node3 does not respond' steps up
    prints '^node1,web:2 node2,web:2 node3,web:1$' images
    prints '^2 two$' inside web 'echo $(cat /version) $(cat /page)'
}

update_returned_copy() {
    eventually prints '^HEALTHY HEALTHY HEALTHY$' steps ps -f csv -c s
    lxc compose up
    prints '^node1,web:2 node2,web:2 node3,web:2$' images
}

as_tenant() {
    lxc network create shopnet ipv6.address=none
    lxc project create team --storage local --network shopnet
    lxc project set team restricted=true restricted.snapshots=allow restricted.images.servers=10.0.0.250 \
        restricted.ingress.access=public restricted.ingress.domains=example.com
    token=$(lxc config trust add --name tenant --restricted --projects team --quiet)

    export LXD_CONF=~/tenant
    lxc remote add hub "$REGISTRY" --protocol=oci
    lxc remote add work "$token" --project team
    lxc remote switch work
    alone 1 --project team

    use 2
    prints 'Send requests to web-next' steps up --project team
    scale 2
    lxc compose up --project team
    prints '^2$' sh -c 'lxc list -f csv -c L | sort -u | wc -l'
    prints '^2 one$' lxc compose --project team exec --index 2 web -- sh -c 'echo $(cat /version) $(cat /page)'
    lxc compose down --all --project team
}
