# common.sh: the beginning of scripts on the emulated host. After a failure, the host shows its logs and shuts down.
set -eEux
fail() {
    lxc list || :
    for name in $(lxc list --format csv --columns n); do
        lxc info --show-log "$name" || :
        lxc console --show-log "$name" | tail --lines 30
    done
    journalctl --no-pager --dmesg --grep DENIED --lines 10 || :
    journalctl --no-pager --identifier lxd --lines 30
    systemctl poweroff
}
# Failures within command substitutions reach the main shell.
trap '[ $BASH_SUBSHELL != 0 ] || fail' ERR
export HOME=/root
. /srv/hosts/absence.sh

# on NAME COMMAND…: runs a command with the directory of one of several daemons.
on() { LXD_DIR=/var/lib/$1 "${@:2}"; }
# prints TEXT COMMAND…: succeeds if a command prints a text.
prints() { [ "$("${@:2}")" = "$1" ]; }
# Prints the process id of an instance.
pid() { lxc info "$1" | sed -n 's/^PID: //p'; }
# Succeeds if a command fails.
fails() { if "$@"; then return 1; fi; }
# Succeeds if the test packets of "lxc cluster doctor" pass all tunnels between all members.
probes_pass() {
    local report
    report=$(lxc query /1.0/cluster/tunnels) || return
    echo "$report"
    [ "${report//[[:space:]]/}" = '{"findings":[],"unchecked":[]}' ]
}
# Succeeds if systemd starts all units of an instance.
boots() {
    until lxc exec "$1" -- test -S /run/systemd/private; do sleep 1; done
    lxc exec "$1" -- systemctl is-system-running --wait || lxc exec "$1" -- sh -c 'systemctl --failed; false'
}
# Succeeds if AppArmor confines a process.
confined() { grep '^lxc-.*(\(enforce\|mixed\))' "/proc/$1/attr/current"; }
