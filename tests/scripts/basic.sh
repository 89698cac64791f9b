#!/bin/bash
# basic.sh: the tests of ./tests/run without a suite. They need the packages and the build of the demo, and no nextest.
. "$(dirname "$0")/common.sh"

missing=$(missing_for_hosts)
if [ -z "$missing" ]; then
    tests/packages curl docker-registry haproxy pebble restic python3-aiosmtpd e2fsprogs git
elif [ "$missing" != root ]; then
    tests/packages git
fi

# Test programs whose name begins with `host` need root.
targets=(--locked --workspace --lib --test '[!h]*')
[ -n "$missing" ] || targets+=(--test hosts)

SECONDS=0
cargo test "${targets[@]}" --no-run
built=$SECONDS

QUEUE=$(mktemp --directory)
export QUEUE
trap 'rm -r "$QUEUE"' EXIT
SKIPPED=$(pattern skip) ON_HOSTS=$(pattern host) cargo test --quiet "${targets[@]}" \
    --config "target.'cfg(unix)'.runner=['$here/scripts/runner.sh', '--collect']"
status=0
tests/scripts/runner.sh || status=1

echo
grep ^FAILED "$QUEUE/results" || :
echo "$(grep -c ^passed "$QUEUE/results") of $(wc -l <"$QUEUE/results") tests passed." \
    "The build took $built s, and the tests $((SECONDS - built)) s."
if [ -n "$missing" ]; then
    echo "These tests on simulated hosts were skipped, because they need $missing:"
    pattern host | tr '|' '\n' | sed 's/^/    /'
fi
exit $status
