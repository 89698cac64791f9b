#!/bin/bash
# offsite.sh [NAME]: tests off-site backups with rclone as a server of S3 and of restic's REST protocol, as root. Debian's
# rclone has no S3 server, so unless a newer one is in PATH, micromamba installs it from conda-forge into target/offsite.
. "$(dirname "$0")/../common.sh"

if [ ! -e target/offsite/bin/rclone ]; then
    if rclone serve s3 --help 2>/dev/null | grep -q -- --auth-key; then
        mkdir -p target/offsite/bin
        ln -sf "$(command -v rclone)" target/offsite/bin/rclone
    elif command -v micromamba >/dev/null; then
        micromamba create --yes --quiet --prefix "$PWD/target/offsite" --channel conda-forge rclone
    else
        echo "The suite offsite needs rclone 1.65 or later, or micromamba, in PATH." >&2
        exit 1
    fi
fi
hosts "$@"
