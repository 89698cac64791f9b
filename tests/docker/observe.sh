#!/bin/bash
# observe.sh docker|lxc STACK: takes the steps of a stack in a copy of its folder, and prints the sorted observations.
# The registry must have the images of images.sh, as 127.0.0.1:5000 for Docker and as the remote `hub` for lxc.
set -euo pipefail
shopt -s inherit_errexit
engine=$1
here=$(dirname "$(readlink -f "$0")")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
umask 022
export LC_ALL=C

if [ "$engine" = docker ]; then
    export PROBE=127.0.0.1:5000/probe HOST=172.17.0.1
    compose() { docker-compose --ansi never --progress quiet "$@" </dev/null; }
    states() {
        compose ps --all --format '{{.Service}},{{.State}} {{.Health}} ({{.ExitCode}})' |
            sed -E 's/running (\w+).*/\1/; s/(running|created|restarting) .*/\1/; s/exited \w* /exited /'
    }
else
    export PROBE=probe HOST=10.0.0.1
    compose() { lxc compose "$@" </dev/null; }
    states() {
        compose ps --format csv --columns ns | tr '[:upper:]' '[:lower:]' |
            sed 's/"//g; s/, out of memory//; s/completed/exited (0)/'
    }
fi

up() { compose up --detach "$@" >&2; }
state() { states | sed -n "s/^$1,//p"; }
succeeds() { if "$@" >&2; then echo yes; else echo no; fi; }
# Prints the output of services as `SERVICE LINE`.
logs() { compose logs "$@" 2>&1 | tr -d '\r' | sed -E 's/(-1)? +\| / /'; }
# inside SERVICE COMMANDS: runs functions of the probe.
inside() { compose exec -T "$1" /bin/probe only "$2"; }
# ask SERVICE COMMANDS: prints their facts as those of the service.
ask() { inside "$@" | as "$1"; }
as() { sed "s|^|$1 |"; }

# await COMMAND…: waits until a command succeeds.
await() {
    local end=$((SECONDS + 120))
    until "$@" >/dev/null; do
        [ $SECONDS -lt $end ] || { echo "This has never succeeded: $*" >&2 && exit 1; }
        sleep 0.3
    done
}

is_in_state() { [[ $(state "$1") =~ ^($2) ]]; }
have_ended() { local all && all=$(states) && ! grep -v ,exited <<<"$all"; }
has_logged() { [ "$(logs "$1" | grep -c "$2")" -ge "${3:-1}" ]; }

# Keeps all facts of `plain`, and of the others only those that differ from them.
unlike_plain() {
    awk '{ fact = $0; sub(/^[^ ]* /, "", fact); sub(/:( .*|$)/, "", fact); facts[fact]; names[$1]
            line[$1, fact] = substr($0, length($1) + 2) }
        END { for (name in names) for (fact in facts) {
            if ((name, fact) in line) {
                if (name == "plain" || !(("plain", fact) in line) || line[name, fact] != line["plain", fact])
                    print name, line[name, fact]
            } else if (("plain", fact) in line) print name, fact ": missing"
        } }'
}

cp -r "$here/$2" "$work"
cd "$work/$2"
# shellcheck source=/dev/null
(. ./steps.sh) >"$work/observations"
compose down --volumes --timeout 1 >&2
sed 's/ *$//' "$work/observations" | sort
