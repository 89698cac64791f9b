#!/bin/bash
# Runs on the emulated host, and starts the scripts that /srv/scripts names. Each begins with an initialised server that
# has the instance "web". A failed script does not stop the others.
. /srv/common.sh
cp /srv/bin/* /usr/local/bin
cp --no-clobber /srv/lib/* /usr/lib/x86_64-linux-gnu
dpkg --install /srv/lxd.deb
lxd init --auto
lxc --quiet image import /srv/busybox.{tar.xz,squashfs} --alias busybox
lxc --quiet launch busybox web </dev/null

failed=
while read -r script; do
    bash -c ". /srv/common.sh; trap - ERR; . /srv/$script.sh" </dev/null || failed+=" $script"
done </srv/scripts
[ -z "$failed" ]
touch /srv/passed
systemctl poweroff
