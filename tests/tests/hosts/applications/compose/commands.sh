# Further steps of the tests of `lxc compose`, which use those of `steps.sh`.

# Prints a stack whose services a to d have a version.
versioned() {
    echo services:
    for name in a b c d; do
        echo "  $name: {image: busybox, command: sleep 600, environment: [V=$1], stop_grace_period: 0s}"
    done
}
versions() { for name in a b c d; do inside $name 'echo $V'; done | xargs; }

take_turns() {
    versioned 1 >one.yaml
    versioned 2 >two.yaml
    lxc compose -f one.yaml up -d >../one &
    lxc compose -f two.yaml up -d >../two
    wait $!
    cp one.yaml compose.yaml
    prints '^(1 1 1 1|2 2 2 2)$' versions
    prints '^1$' sh -c 'cat ../one ../two | grep -c "^Take snapshot"'

    lxc compose down &
    lxc compose restart
    wait $!
    prints '^(a,STOPPED b,STOPPED c,STOPPED d,STOPPED|a,RUNNING b,RUNNING c,RUNNING d,RUNNING)$' states
    silent lxc placement-group get shop user.compose.lock --project shop
}

# The stack has more services than steps are taken at once.
many_services() {
    echo 'services:' >compose.yaml
    for number in $(seq 20); do
        echo "  s$number: {image: busybox, command: sleep 600, ports: [80$number:80], stop_grace_period: 0s}"
    done >>compose.yaml

    lxc compose up -d
    lxc compose restart
    prints '^20$' sh -c 'lxc compose ps -f csv -c s4 | grep ^RUNNING,. | sort -u | wc -l'
    lxc compose down --all
    rejected 'not found' lxc project show shop
}

# kill_at STEP: kills `up` when it announces a step.
kill_at() {
    coproc { exec lxc compose up -d; }
    local process=$COPROC_PID
    grep -qm1 "^$1" <&"${COPROC[0]}"
    kill -KILL "$process"
    wait "$process" || :
}

continue_after_kill() {
    versioned 1 >compose.yaml
    for step in 'Create project' 'Create network' 'Create a' 'Create d'; do
        kill_at "$step"
    done
    prints 'Start a .*is up' steps up -d 2>../errors
    prints '^0$' sh -c 'grep -c Waiting ../errors; true'

    versioned 2 >compose.yaml
    kill_at 'Rebuild d'
    rejected 'change of the stack is unfinished' lxc compose start
    versioned 3 >compose.yaml
    lxc compose up -d
    prints '^3 3 3 3$' versions
    rejected 'snapshots: before-update-1$' lxc compose rollback none
}

# The second service waits for a file in the first one.
lose_lock() {
    cat >compose.yaml <<'END'
services:
  db: {image: busybox, command: sleep 600, healthcheck: {test: test -e /ready, start_period: 5m}}
  web: {image: busybox, command: sleep 600, depends_on: {db: {condition: service_healthy}}}
END
    lxc compose up 2>../errors &
    eventually prints '^db,STARTING' states
    kill -STOP $!
    inside db 'touch /ready'

    prints "^Waiting for process $! " sh -c 'lxc compose stop web 2>&1'
    kill -CONT $!
    wait $! && false
    prints 'Another command has taken over the stack' cat ../errors
    prints '^db,HEALTHY web,STOPPED$' states
}

keep_directories_apart() {
    mkdir -p a/docker b/docker
    echo 'services: {db: {image: busybox, stop_grace_period: 0s}}' | tee a/docker/compose.yaml >b/docker/compose.yaml
    (cd a/docker && lxc compose up -d)

    cd b/docker || return
    for command in up pull ps 'down -v' 'run db true'; do
        rejected 'belongs to the directory .*/a/docker$' sh -c "lxc compose $command"
    done
    prints '^db,RUNNING$' lxc compose -p docker ps -f csv -c ns

    lxc compose up --adopt
    prints '^docker,1/1,.*/b/docker$' lxc compose ls -f csv -c nrd
    rejected 'belongs to the directory .*/b/docker$' lxc compose -f ../../a/docker/compose.yaml up
}

fail_cleanly() {
    echo 'services: {job: {image: busybox, command: echo earlier}}' >compose.yaml
    lxc compose up

    # The daemon has this port.
    echo 'services: {job: {image: busybox, ports: ["10.0.0.1:8443:80"]}}' >compose.yaml
    rejected '^Error: The update would fail, so no service was stopped' lxc compose up
    lacks snapshot sh -c '! lxc compose up 2>&1'

    echo 'services: {job: {image: busybox, command: "false"}}' >compose.yaml
    rejected 'Service job has ended with exit code 1$' lxc compose up
    prints '^earlier$' lxc compose logs --no-log-prefix --tail all
}

change_named_services() {
    cat >compose.yaml <<'END'
x-common: &common
  image: busybox
  command: sh -c 'trap "echo reloaded" HUP; trap exit TERM; echo started; while :; do sleep 600 & wait; done'
services:
  db: *common
  web: {<<: *common, depends_on: {db: {condition: service_started, restart: true}}}
  other: {<<: *common, command: sleep 600}
  tool: {image: busybox, command: echo done, profiles: [tools]}
END
    rejected 'no service "missing"' lxc compose up missing
    prints 'Start db Start web The named' steps up -d web
    prints '^db,RUNNING web,RUNNING$' states
    prints 'Start other Start tool' steps up other tool

    prints '^Restart db Restart web$' steps restart db
    prints '^Restart db$' steps restart --no-deps db
    prints '^Restart other$' steps restart -t 1 other
    eventually prints '^3$' sh -c 'lxc compose logs db | grep -c started'

    lxc compose kill -s HUP db
    eventually prints '^db \| reloaded$' lxc compose logs --tail 1 db
    prints '^Stop other$' steps kill other
    prints '^Stop web Stop db$' steps stop
    prints '^Start db Start web$' steps start web
    prints '^Start tool$' steps start --wait tool
    prints '^db,RUNNING other,STOPPED tool,COMPLETED web,RUNNING$' states
}

execute() {
    cat >compose.yaml <<'END'
services:
  db: {image: busybox, command: httpd -f -p 80 -h /etc, stop_grace_period: 0s}
  web:
    image: busybox
    command: sleep 600
    user: "70:71"
    working_dir: /tmp
    environment: [A=file]
    ports: ["8080:80"]
    volumes: [data:/data, /scratch]
    depends_on: [db]
    stop_grace_period: 0s
volumes: {data: }
END
    lxc compose up -d
    prints '^70 71 /tmp file$' lxc compose exec web sh -c 'echo $(id -u; id -g; pwd) $A'
    prints '^0 /etc one two$' env B=two lxc compose exec -T -u root -w /etc -e A=one -e B web sh -c 'echo $(id -u; pwd) $A $B'
    prints '^-q -- --help$' lxc compose exec web echo -q -- --help
    prints '^error$' sh -c "lxc compose exec web sh -c 'echo error >/dev/stderr' 2>&1"
    rejected 'user "nobody-else" is missing' lxc compose exec -u nobody-else web true

    lxc compose exec -d -u 0 web sh -c 'echo shared >/data/note'
    eventually prints '^shared$' lxc compose exec web cat /data/note
}

run_once() {
    lxc compose stop db
    before=$(pid web)
    echo input | lxc compose run --rm -e B=flag web sh -c 'echo $(cat - /data/note; id -u) $A $B; wget -qO /dev/null db/hosts' >../output
    test "$(cat ../output)" = 'input shared 70 file flag'
    lxc compose run --no-deps --entrypoint 'sh -c' web 'exit 7' && false
    test $? = 7

    test "$(pid web)" = "$before"
    prints '^db,RUNNING web,RUNNING$' states
    prints '^data web-scratch$' sh -c 'lxc storage volume list local --project shop -f csv -c n type=custom | xargs'
    prints '^Stack shop is up in project shop$' steps up
}

copy_files() {
    mkdir -p site/sub
    echo page >site/sub/page
    chown -R 5:5 site
    lxc compose cp site db:/tmp
    lxc compose cp -a site/. db:/tmp/other
    lxc compose cp site/sub/page db:/tmp/renamed
    prints '^0 5 0$' inside db 'cd /tmp; echo $(stat -c %u site/sub/page other/sub/page renamed)'
    rejected 'directory db:/missing/ does not exist' lxc compose cp site/sub/page db:/missing/

    lxc compose cp db:/tmp/site back
    lxc compose cp db:/tmp/site back
    lxc compose cp db:/tmp/other/sub/. back
    prints '^page page page$' sh -c 'cat back/sub/page back/site/sub/page back/page | xargs'
}

observe() {
    prints '^web,70,1,sleep 600$' lxc compose top -f csv -c nupc web
    prints '^web,[0-9.]+%,[0-9.]+[KM]iB,[1-9]$' lxc compose stats --no-stream -f csv -c ncmp web
    prints '^shop$' lxc compose ls -q
}

keep_local_data() {
    mkdir uploads
    echo seed >app.db
    echo 'services: {web: {image: busybox, volumes: [data:/data, ./uploads:/uploads, ./app.db:/app.db]}}
volumes: {data: }' >compose.yaml
    lxc compose up -d
    lxc compose up -d -t 0 --force-recreate
    inside web 'echo named >/data/note; echo directory >/uploads/note; echo file >/app.db'

    prints 'keeps its data' lxc -v compose down -t 0 --verbose
    prints 'stay unless you add --all: dir-uploads, file-app.db-' sh -c 'lxc compose down -v 2>&1'
    silent states

    lxc compose up -d
    prints '^directory file$' inside web 'test ! -e /data/note; echo $(cat /uploads/note /app.db)'
    prints '^Take snapshot before-update-1 ' steps up -t 0 --force-recreate
    lxc compose down -t 0 --all
    rejected 'not found' lxc project show shop
}

before_new_tag() {
    echo 'services: {db: {image: app, command: sleep 600, stop_grace_period: 0s}}' >compose.yaml
    lxc compose up -d
    silent lxc compose outdated -f csv
    lxc init hub:app kept
    lxc snapshot kept
}

# A restored stack has no images either.
after_new_tag() {
    lxc image delete compose/shop/app --project shop
    prints '^db,app$' lxc compose outdated -f csv -c ni
    silent lxc image list --project shop -f csv

    prints '^Would pull app@sha256:[0-9a-f]+$' steps up --dry-run
    prints '^Pull app@sha256:[0-9a-f]+ Stack shop is up' steps up
    prints '^1$' inside db 'cat /version'

    lxc compose up -d --pull always
    prints '^2$' inside db 'cat /version'
    silent lxc compose outdated -f csv
}

prune_images() {
    lxc compose kill
    lxc delete db --project shop
    prints '^No image is unused$' lxc image prune --all --force --project shop

    count() { lxc image list -f csv -c f | wc -l; }
    lxc init hub:app new
    lxc image copy hub:busybox local: --alias named
    before=$(count)

    prints '^No image is unused$' lxc image prune --force
    lxc delete new
    echo no | rejected 'aborted' lxc image prune
    prints '^Deleted images: 1$' lxc image prune --force
    prints "^$((before - 1))\$" count

    lxc image prune --all --force
    prints "^$(lxc config get kept volatile.base_image)\$" lxc image list -f csv -c F
    prints '^1$' count
}
