#!/bin/bash
# runner.sh PROGRAM: runs the tests of basic.sh in a test program, and appends their results to the file RESULTS.
# As with nextest, which takes minutes to compile, each test has a separate process and the limits of nextest.toml.
set -euo pipefail

select_tests() {
    case ${1##*/} in
    hosts-*) grep -E --line-regexp "$ON_HOSTS" ;;
    *) grep -E --invert-match "$SKIPPED" || [ $? = 1 ] ;;
    esac
}

# run_test PROGRAM NAME: prints the result of a test, and its output if it fails.
run_test() {
    local result=passed

    # A pipe would stay open as long as any process that the test has left.
    log=$(mktemp)
    trap 'rm "$log"' EXIT
    timeout --foreground --verbose --kill-after 10 480 "$1" --exact "$2" --nocapture &>"$log" || result=FAILED

    printf '%s %3d s  %s\n' $result $SECONDS "$2" | tee --append "$RESULTS"
    [ $result = passed ] || { cat "$log" && false; }
}
export -f run_test

"$1" --list --format terse | sed -n 's/: test$//p' | select_tests "$1" |
    xargs --no-run-if-empty --max-args 1 --max-procs 5 bash -c 'run_test "$@"' runner.sh "$1"
