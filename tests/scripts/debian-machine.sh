#!/bin/bash
# debian-machine.sh FOLDER: creates an image of a virtual machine with Debian 12, systemd, cloud-init and Debian's
# loader for the agent, as lxd.tar.xz and disk.qcow2. It needs its own mounts and the program mmdebstrap.
set -euo pipefail
# The test programs embed this script after the shared functions.
# shellcheck source-path=SCRIPTDIR source=machine/common.sh
declare -F enter_work >/dev/null || . "$(dirname "$0")/machine/common.sh"
enter_work "$1"
unpack

packages=systemd-sysv,systemd-resolved,udev,dbus,kmod,iproute2,cloud-init,cloud-guest-utils,openssh-client,lxd-agent
if ! mmdebstrap --mode=root --variant=minbase --include=$packages bookworm root >log 2>&1; then
    tail log >&2
    exit 1
fi
add_modules root virtio_{balloon,blk,console,net,rng} vmw_vsock_virtio_transport 9p 9pnet_virtio virtiofs nvme ahci \
    sr_mod isofs vfat nls_{ascii,cp437,utf8} efivarfs autofs4 binfmt_misc configfs dm_mod loop button evdev

install -D --mode 644 /dev/stdin root/etc/systemd/system/lxd-agent.service.d/image.conf <<'UNIT'
[Unit]
# The unit is skipped unless udev has already named the port, and this initrd has no udev.
Wants=dev-virtio\x2dports-org.linuxcontainers.lxd.device
After=dev-virtio\x2dports-org.linuxcontainers.lxd.device

[Service]
# Debian's unit starts the agent from its package. Public images start the one that the host offers.
ExecStart=
ExecStart=/run/lxd_agent/lxd-agent
UNIT
rm root/usr/bin/lxd-agent

cat >root/etc/systemd/network/enp5s0.network <<'NETWORK'
[Match]
Name=enp5s0

[Network]
DHCP=yes

[DHCPv4]
ClientIdentifier=mac
UseDomains=yes
UseMTU=yes
NETWORK
chroot root systemctl --quiet enable systemd-networkd
ln -sf ../run/systemd/resolve/stub-resolv.conf root/etc/resolv.conf
echo 'LABEL=rootfs / ext4 defaults 0 0' >root/etc/fstab
cat >root/etc/cloud/cloud.cfg.d/99_image.cfg <<'CLOUD'
# The other data sources would contact metadata servers.
datasource_list: [NoCloud, LXD, None]
# Generating the other types of keys takes long in an emulator.
ssh_genkeytypes: [ed25519]
# The module for locales fails in this minimal system. The schema requires a string.
locale: "false"
CLOUD
# Each machine gets its own.
: >root/etc/machine-id
echo debian >root/etc/hostname
rm -rf root/var/log/journal root/usr/share/{doc,info,locale,man}/*
# Otherwise, the first boot rebuilds the caches of libraries, hardware and messages.
touch --reference root/usr root/{etc,var}/.updated

mkdir templates
cat >templates/hosts.tpl <<'HOSTS'
127.0.0.1 localhost
127.0.1.1 {{ container.name }}
::1 localhost ip6-localhost ip6-loopback
HOSTS
build_disk root 1024 "console=tty1 console=ttyS0 no_timer_check mitigations=off cryptomgr.notests"
pack_image Debian 12
