#!/bin/bash
# runner.sh --collect PROGRAM: notes the tests of basic.sh in a test program, with the environment that cargo gives it.
# runner.sh: runs all noted tests from one queue, so that no core is idle at the end of each program.
#
# The notes and the results are in the directory QUEUE. As with nextest, which takes minutes to compile, each test has a
# separate process and the limits of nextest.toml.
set -euo pipefail

select_tests() {
    case $1 in
    hosts-*) grep -E --line-regexp "$ON_HOSTS" ;;
    *) grep -E --invert-match "$SKIPPED" || [ $? = 1 ] ;;
    esac
}

# The longest tests start first, and the unit tests fill the end.
rank() {
    case $1 in
    hosts-*) echo 1 ;;
    clusters-*) echo 2 ;;
    *) echo 3 ;;
    esac
}

collect() {
    local name=${1##*/}
    { export -p && printf 'cd %q; program=%q\n' "$PWD" "$1"; } >"$QUEUE/$name.sh"
    "$1" --list --format terse | sed -n 's/: test$//p' | select_tests "$name" |
        sed "s/^/$name /" >>"$QUEUE/$(rank "$name").tests"
}

# run_test PROGRAM NAME: prints the result of a test, and its output if it fails.
run_test() {
    local result=passed program
    # shellcheck disable=SC1090 # collect has written it.
    . "$QUEUE/$1.sh"

    # A pipe would stay open as long as any process that the test has left.
    local log=$QUEUE/$$.log
    timeout --foreground --verbose --kill-after 10 480 "$program" --exact "$2" --nocapture &>"$log" || result=FAILED

    printf '%s %3d s  %s\n' $result $SECONDS "$2" | tee --append "$QUEUE/results"
    [ $result = passed ] || { cat "$log" && false; }
}
export -f run_test

if [ "${1-}" = --collect ]; then
    collect "$2"
else
    cat "$QUEUE"/*.tests | xargs --max-args 2 --max-procs 6 bash -c 'run_test "$@"' runner.sh
fi
