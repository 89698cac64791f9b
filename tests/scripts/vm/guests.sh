#!/bin/bash
# Runs on the emulated host: limits of memory, and the profiles that people publish for Kubernetes and Docker.
. /srv/common.sh

# Most hosts have swap and configfs.
dd if=/dev/zero of=/swap bs=1M count=256
chmod 600 /swap
mkswap /swap
swapon /swap
systemctl start sys-kernel-config.mount
mountpoint /sys/kernel/config

# Proxies are set in this file.
echo 'no_proxy=mirror.example' >>/etc/environment
dpkg --install /srv/lxd.deb
lxd init --auto
grep -z no_proxy=mirror.example "/proc/$(systemctl show --value --property MainPID lxd)/environ"
for image in busybox docker; do
    lxc --quiet image import /srv/$image.tar.xz /srv/$image.squashfs --alias $image
done

# The init of busybox mounts no cgroups.
limits() { lxc exec small -- cat /sys/fs/cgroup/memory.{max,high,swap.max} | xargs; }
# Linux 6.12 can reclaim huge pages that only contain zeros.
allocate() { lxc exec small -- dd if=/dev/urandom of=/dev/null bs="$1" count=1; }
lxc --quiet launch busybox small --config limits.memory=32MiB
[ "$(limits)" = "$((32 << 20)) max $((32 << 20))" ]
# Ubuntu's restriction must not add "unconfined" to the label, because AppArmor would deny signals.
[ "$DEBIAN" = 12 ] || grep 1 /proc/sys/kernel/apparmor_restrict_unprivileged_unconfined
confined "$(pid small)"
lacks '//&unconfined' cat "/proc/$(pid small)/attr/current"
lxc exec small -- sh -c 'sleep 600 >/dev/null 2>&1 & kill $!'
allocate 40M
fails allocate 96M
lxc config set small limits.memory.swap=false
[ "$(limits)" = "$((32 << 20)) max 0" ]
lxc config set small limits.memory.swap= limits.memory.enforce=soft
[ "$(limits)" = "max $((32 << 20)) max" ]
allocate 72M

# A start that exceeds its time limit is aborted, and does not prevent the next one.
has_monitor() { grep -qsa '^\[lxc monitor\]' /proc/[0-9]*/cmdline; }
has_monitor
lxc stop --force small
lxc config set small 'raw.lxc=lxc.hook.pre-mount = /bin/sleep 999'
lxc start small 2>&1 | grep 'timed out after 120 seconds'
fails has_monitor
lacks containers/small cat /proc/mounts
lxc config unset small raw.lxc
lxc start small
confined "$(pid small)"
lxc delete --force small

lxc profile create kubernetes
lxc profile edit kubernetes <<'PROFILE'
config:
  linux.kernel_modules: ip_vs,ip_vs_rr,ip_tables,ip6_tables,netlink_diag,nf_conntrack,nf_nat,overlay,br_netfilter
  raw.lxc: |
    lxc.apparmor.profile=unconfined
    lxc.mount.auto=proc:rw sys:rw cgroup:rw
    lxc.cgroup.devices.allow=a
    lxc.cap.drop=
  security.nesting: "true"
  security.privileged: "true"
devices:
  kmsg: {type: unix-char, source: /dev/kmsg, path: /dev/kmsg}
  hashsize: {type: disk, source: /sys/module/nf_conntrack/parameters/hashsize, path: /sys/module/nf_conntrack/parameters/hashsize}
  apparmor: {type: disk, source: /dev/null, path: /sys/module/apparmor/parameters/enabled}
  bpf: {type: disk, source: /sys/fs/bpf, path: /sys/fs/bpf}
PROFILE
lxc --quiet launch busybox node --profile default --profile kubernetes
lxc exec node -- sh -ec '
    grep unconfined /proc/self/attr/current
    echo node >/dev/kmsg
    echo 1 >/proc/sys/vm/overcommit_memory
    cat /sys/module/nf_conntrack/parameters/hashsize
    mkdir /sys/fs/cgroup/kubepods
    mknod /dev/loop-control c 10 237
    : </dev/loop-control'
lxc delete --force node

# Nesting does not lift the protection from accidents.
lxc --quiet launch busybox root --config security.privileged=true --config security.nesting=true
confined "$(pid root)"
lxc exec root -- unshare -U true
fails lxc exec root -- sh -c 'echo s >/dev/.lxc/proc/sysrq-trigger'
fails lxc exec root -- cat /proc/kcore
lxc delete --force root
# Profiles are removed with their containers.
lacks nesting cat /sys/kernel/security/apparmor/profiles

lxc profile create docker
lxc profile edit docker </srv/docker.yaml
lxc --quiet launch docker builder --profile default --profile docker
boots builder
lxc exec builder -- cloud-init status --wait --long | grep DataSourceLXD
[ "$(lxc exec builder -- sh -ec 'cat /greeting; id -Gn builder; hostname' | xargs)" = "hello builder docker builder" ]
confined "$(pid builder)"
lxc exec builder -- unshare --user true
lxc exec builder bash </srv/docker.sh
# Docker confines its containers within the profile of the host.
lxc exec builder -- docker exec site cat /proc/1/attr/current | grep 'docker-default (enforce)'
# runc 1.3.3 and later set kernel parameters through a mount of /proc that is attached nowhere.
lxc exec builder -- unshare --net python3 - <<'PYTHON'
import ctypes, os
FSOPEN, FSCONFIG, FSMOUNT, CREATE = 430, 431, 432, 6
call = ctypes.CDLL(None).syscall
context = call(FSOPEN, b"proc", 0)
call(FSCONFIG, context, CREATE, None, None, 0)
proc = call(FSMOUNT, context, 0, 0)
os.write(os.open("sys/net/ipv4/ip_unprivileged_port_start", os.O_WRONLY, dir_fd=proc), b"0")
PYTHON

touch /srv/passed
systemctl poweroff
