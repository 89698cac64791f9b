#!/bin/bash
# Runs on the emulated host after each start.
. /srv/common.sh

if [ -e /srv/restarted ]; then
    lxd waitready
    # The instances that were running run again.
    [ "$(lxc list --format csv --columns ns | xargs)" = "debian,RUNNING lvm,RUNNING root,RUNNING web,RUNNING zfs,RUNNING" ]
    [ "$(lxc exec lvm cat /srv/file)" = one ]
    [ "$(lxc list web --format csv --columns 4)" = "$(cat /srv/restarted)" ]
    lxc exec web hostname
    # They were stopped before the host.
    until lxc exec debian true; do sleep 1; done
    lxc exec debian -- test -e /stopped
    touch /srv/passed
    systemctl poweroff
    exit
fi

dpkg --install /srv/lxd.deb
lxd init --auto
for image in busybox debian; do
    lxc --quiet image import /srv/$image.tar.xz /srv/$image.squashfs --alias $image
done

lxc --quiet launch busybox web --config limits.memory=64MiB --config limits.hugepages.2MB=4MiB
# needrestart recognises containers by the beginning of their cgroup. The first start also sets their common limit.
grep '^0::/lxc.payload/' "/proc/$(pid web)/cgroup"
lacks max cat /sys/fs/cgroup/lxc.payload/lxd.payload/memory.max
lxc --quiet launch busybox root --config security.privileged=true
for name in web root; do
    [ "$(lxc exec $name hostname)" = $name ]
    confined "$(pid $name)"
    # Only AppArmor keeps the privileged one from doing it.
    fails lxc exec $name -- sh -c 'echo s >/proc/sysrq-trigger'
done
# The limit holds.
fails lxc exec web -- dd if=/dev/urandom of=/dev/null bs=96M count=1
lxc config set web limits.memory 128MiB
lxc exec web -- dd if=/dev/urandom of=/dev/null bs=96M count=1
lxc pause web
lxc start web

before=$(pid web)
# An upgrade does not affect containers.
dpkg --install /srv/lxd.deb
lxd waitready
[ "$(pid web)" = "$before" ]

. /srv/quotas.sh
. /srv/network.sh
. /srv/zvols.sh
. /srv/storage.sh

# Since Debian 13, systemd needs nesting in a privileged container.
lxc --quiet launch debian privileged --config security.privileged=true --config security.nesting=true
boots privileged
lxc delete --force privileged

lxc --quiet launch debian debian
boots debian
lxc exec debian -- systemd-run --remain-after-exit --property ExecStop="touch /stopped" true

lxc list web --format csv --columns 4 >/srv/restarted
systemctl reboot
