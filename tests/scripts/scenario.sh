#!/bin/bash
# scenario.sh STEP ARGUMENT…: the commands of tests/run scenario. Runs on the first member.
set -eux
here=$(dirname "$(readlink -f "$0")")

# Waits until all units of an instance have started without a failure.
booted() {
    timeout 120 sh -c "until lxc exec $1 -- test -S /run/systemd/private; do sleep 1; done"
    lxc exec "$1" -- systemctl is-system-running --wait || lxc exec "$1" -- sh -c 'systemctl --failed >&2; false'
}

bootstrap() {
    # The dialog of LXD 5.0.2 has printed this preseed.
    lxd init --preseed <<'PRESEED'
config:
  core.https_address: 10.0.0.1:8443
networks: []
storage_pools:
- config: {}
  description: ""
  name: local
  driver: dir
profiles:
- config: {}
  description: ""
  devices:
    root:
      path: /
      pool: local
      type: disk
  name: default
projects: []
cluster:
  server_name: node1
  enabled: true
  member_config: []
  cluster_address: ""
  cluster_certificate: ""
  server_address: ""
  cluster_password: ""
  cluster_certificate_path: ""
  cluster_token: ""
PRESEED
    lxc network create lxdbr0
    lxc profile device add default eth0 nic network=lxdbr0 name=eth0
}

# launch PROXY IMAGE_SERVER
launch() {
    lxc config set core.proxy_https="$1"
    lxc remote set-url images "$2"
    lxc profile create docker
    lxc profile edit docker <"$here/docker.yaml"
    lxc launch images:debian/12 builder --profile default --profile docker --target node2
    booted builder
    [ "$(lxc exec builder cat /greeting)" = hello ]
    lxc exec builder bash <"$here/docker.sh"
}

# copy ADDRESS
copy() {
    lxc remote add far "$1" --accept-certificate --password sekret
    lxc profile copy docker far:
    lxc stop builder
    lxc copy builder far:
    lxc start far:builder
    booted far:builder
    # Docker starts its container again, from layers that still hide the deleted files.
    [ "$(lxc exec far:builder -- docker exec site sh -ec 'test -c /srv/null; test ! -e /deleted; ls /www')" = index.html ]
}

"$@"
