# Stand-ins for the programs that simulated hosts lack, because they have neither systemd nor an operator.
log=$HOME/../lxd.log

is_running() { ! flock --nonblock "$LXD_DIR/lxd.pid" true; }

# The daemon gets the variables in ~/*.env. Like a unit of the type "notify", it has started when it serves its socket.
start_daemon() {
    is_running || (
        set -a
        shopt -s nullglob
        for file in ~/*.env; do . "$file"; done
        exec env --chdir=/ setsid --fork lxd --verbose
    ) </dev/null >>"$log" 2>&1

    for _ in $(seq 600); do
        curl --silent --output /dev/null --unix-socket "$LXD_DIR/unix.socket" http://lxd/ && return
        sleep 0.1
    done
    return 1
}

stop_daemon() {
    ! is_running || kill "$(cat "$LXD_DIR/lxd.pid")"
    flock --wait 60 "$LXD_DIR/lxd.pid" true
}

systemctl() {
    case $* in
    "start lxd") start_daemon ;;
    "stop lxd") stop_daemon ;;
    "restart lxd") stop_daemon && start_daemon ;;
    "status lxd") is_running && echo "Active: active (running)" ;;
    *) return 127 ;;
    esac
}

journalctl() {
    [ "$*" = "-u lxd --since -1h" ] || return 127
    cat "$log"
}

# The clock of a daemon is only wrong because of ~/clock.env.
timedatectl() {
    [ "$*" = "set-ntp true" ] || return 127
    rm ~/clock.env && systemctl restart lxd
}

# The operator's changes are the script of sed in ~/edits.
editor() { sed --in-place --file ~/edits "$1"; }
