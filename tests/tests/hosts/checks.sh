# The start of the tests that are scripts. WAIT is the limit of each wait in seconds.
set -eux
. "${BASH_SOURCE[0]%/*}/absence.sh"
cd "$(mktemp --directory --tmpdir="$HOME")" || exit

# eventually COMMAND…: waits until a command succeeds.
eventually() {
    local - end=$((SECONDS + ${WAIT:-400}))
    set +x
    until "$@" 2>/dev/null; do
        [ $SECONDS -lt $end ] || { "$@"; return; }
        sleep 0.5
    done
}

# prints PATTERN COMMAND…: checks the output of a command.
prints() {
    local - output
    set +x
    output=$("${@:2}") || return
    grep -Eq -- "$1" <<<"$output" || { echo "Unexpected output: $output" >&2 && false; }
}

# rejected PATTERN COMMAND…: checks that a command fails with an error.
rejected() {
    local - output
    set +x
    ! output=$("${@:2}" 2>&1) || return
    prints "$1" echo "$output"
}
