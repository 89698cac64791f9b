#!/bin/bash
# console.sh [NAME]: tests the web console in Chromium against a demo cluster, as root.
# console.sh screenshot: regenerates man/guide/console.png.
# Pictures of all pages and of failures are left in target/console-tests. With PROGRAMS=DIR, nothing is built.
. "$(dirname "$0")/../common.sh"
[ -n "${PROGRAMS:-}" ] || build --bin demo

project=browser
if [ "${1:-}" = screenshot ]; then
    project=screenshot
    shift
else
    install_rclone
    install_provider
fi

work=$(mktemp -d -p /var/tmp)
chmod 755 "$work"
CHROMIUM=$(command -v chromium)
DEMO=${PROGRAMS:-$target/debug}/demo
export CHROMIUM DEMO DEMO_FOLDER=$work/demo
trap '"$DEMO" --folder "$DEMO_FOLDER" down && rm -rf "$work"' EXIT
"$DEMO" --folder "$DEMO_FOLDER" up >/dev/null

cd lxd-server/console
npm ci --silent --ignore-scripts
npx playwright test "$@" --project "$project"
