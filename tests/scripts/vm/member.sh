#!/bin/bash
# Runs on the emulated host of cluster.sh after each start.
set -eux
[ ! -e /srv/joined ] || exec touch /srv/rebooted
printf '[Match]\nDriver=virtio_net\n[Network]\nAddress=10.0.0.2/24\n' >/etc/systemd/network/wire.network
systemctl enable --now systemd-networkd
dpkg --install /srv/lxd.deb
lxd init --preseed <<PRESEED
cluster: {enabled: true, server_address: "10.0.0.2:8443", cluster_token: "$(cat /srv/token)"}
PRESEED
touch /srv/joined
