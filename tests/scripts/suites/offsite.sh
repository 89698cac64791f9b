#!/bin/bash
# offsite.sh [NAME]: tests off-site backups with rclone as a server of S3 and of restic's REST protocol, as root.
. "$(dirname "$0")/../common.sh"
install_rclone
hosts "$@"
