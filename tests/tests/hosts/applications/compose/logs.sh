# The steps of the tests of logs, which use those of `steps.sh`.

# say SERVICE STREAM TEXT: lets a service print a line, and waits for it in the log.
say() {
    inside "$1" "echo $3 >/proc/1/fd/$2"
    eventually prints "^$3$" sh -c "lxc compose logs --no-log-prefix $1 2>&1"
}
logs() { lxc compose logs "$@" 2>&1 | xargs; }

select_lines() {
    cat >compose.yaml <<'END'
services:
  db: {image: busybox, command: sleep 600, stop_grace_period: 0s, user: "70"}
  web: {image: busybox, command: sleep 600, stop_grace_period: 0s, tty: true}
END
    lxc compose up -d
    say web 1 one
    say db 2 two
    say web 2 three
    say db 1 four

    prints '^web \| one db \| two web \| three db \| four$' logs
    prints '^db  \| two$' sh -c 'lxc compose logs 2>&1 >/dev/null'
    prints '^three four$' logs --no-log-prefix -n 1
    prints '^web \| 20[0-9-]{8}T[0-9:]{8}\.[0-9]{9}Z one ' logs -t web
    prints '^two four$' sh -c 'lxc console db --show-log --project shop | grep -xE "two|four" | xargs'

    local time
    time=$(lxc compose logs -t --no-log-prefix web | sed -n 's/ three$//p')
    prints '^three four$' logs --no-log-prefix --since "$time"
    prints '^one two three$' logs --no-log-prefix --until "$time" --follow
    silent logs --until 1h
    rejected 'expected a duration' lxc compose logs --since yesterday

    lxc compose logs --no-log-prefix --follow >../followed 2>&1 &
    eventually prints four cat ../followed
    inside db 'printf five >/proc/1/fd/1'
    lxc compose stop
    wait $!
    prints '^one two three four five$' xargs -a ../followed
}

# Each run prints its version, the second one fails, and the third one is the first again.
keep_lines() {
    cat >compose.yaml <<'END'
services:
  web:
    image: app
    command: sh -c 'cat /version; grep -q 1 /version && exec sleep 600'
    healthcheck: {test: grep -q 1 /version, start_period: 5m, interval: 1s}
    stop_grace_period: 0s
END
    lxc compose up -d --target node1
}
keep_lines_of_update() {
    rejected 'exit code 1' lxc compose up -d --pull always
    lxc compose rollback --force
    eventually prints '^1 2 1$' logs --no-log-prefix

    lxc compose logs -t >../before
    lxc move web --stateless --target node2 --project shop
    eventually prints '^1 2 1 1$' logs --no-log-prefix
    lxc compose logs -t | sed -n 1,3p | cmp - ../before
}

exceed_limits() {
    cat >compose.yaml <<'END'
services:
  loud: {image: busybox, command: seq 20000, logging: {options: {max-size: 50k, max-file: "2"}}}
END
    lxc compose up -d
    eventually prints '^loud,COMPLETED$' states
    lxc compose logs --no-log-prefix >../kept
    test "$(wc -l <../kept)" -gt 1000 -a "$(wc -l <../kept)" -lt 2300
    seq "$(head -n 1 ../kept)" 20000 | cmp - ../kept

    cat >compose.yaml <<'END'
services:
  greedy:
    image: busybox
    command: dd if=/dev/zero of=/dev/null bs=256M count=1
    mem_limit: 32m
    x-lxd: {config: {limits.memory.swap: false}}
    # The command then waits for the end, however slow the host is.
    healthcheck: {test: "false", start_period: 5m}
END
    rejected 'greedy has run out of memory, and has ended with exit code 137' lxc compose up -d
    prints 'EXITED \(137, OUT OF MEMORY\)' lxc compose ps
    prints '^Out of memory: ' lxc info greedy --project shop
}
