# checks.sh: checks that continue after a failure, so that one run of a script reports all. Part of networks.sh.
set +x
failures=0
trap 'status=$?; echo "$failures checks have failed"; exit $((status || failures))' EXIT

# check DESCRIPTION COMMAND…: reports whether a command succeeds, with its output if it does not.
check() {
    if "${@:2}" >/run/output 2>&1; then
        echo "ok $SECONDS: $1"
    else
        echo "FAILED $SECONDS: $1"
        tail --lines 15 /run/output
        failures=$((failures + 1))
    fi
}
# Waits until a command succeeds. Only the last attempt prints its output.
await() {
    local end=$((SECONDS + 120))
    while [ $SECONDS -lt $end ]; do
        ! "$@" >/dev/null 2>&1 || return 0
        sleep 1
    done
    "$@"
}
# shows PATTERN COMMAND…: succeeds if the output or the error of a command contains a pattern.
shows() {
    local output
    output=$("${@:2}" 2>&1) || :
    echo "$output"
    grep --quiet -- "$1" <<<"$output"
}
