#!/bin/bash
# Forms a cluster with a new emulated host, and reboots that host with "lxc cluster maintain". Started by vm.sh, in
# separate namespaces.
set -eux
: "${here:?}" "${programs:?}" "${root:?}" "${work:?}"
connect
export PATH=$programs:$PATH LXD_DIR=/run/lxd LXD_CONF=/run/client
lxd &
lxd waitready --timeout 60
lxc config set core.https_address 10.0.0.1:8443
lxc storage create default dir
lxc cluster enable first
lxc --quiet image import "$work"/srv/busybox.{tar.xz,squashfs} --alias busybox
lxc cluster add host | tail -n 1 >"$work/srv/token"

cp --sparse=always "$root/disk" "$work/disk"
cp "$here/scripts/vm/member.sh" "$work/srv/host.sh"
for _ in first second; do boot_connected; done &
timeout 600 sh -c 'until [ -e "$work/srv/joined" ]; do sleep 1; done'

lxc --quiet launch busybox web --storage default --target host </dev/null
lxc exec web touch /file </dev/null
lxc cluster maintain --reboot host
[ "$(lxc list --format csv --columns nsL)" = web,RUNNING,host ]
lxc exec web ls /file </dev/null
timeout 60 sh -c 'until [ -e "$work/srv/rebooted" ]; do sleep 1; done'
