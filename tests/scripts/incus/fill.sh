#!/bin/bash
# fill.sh: creates instances and volumes in Incus, and exports them to /var/tmp/exports.
set -Eeuo pipefail
trap 'echo "fill.sh:$LINENO: $BASH_COMMAND" >&2' ERR
incus() { command incus --quiet "$@"; }

incus admin init --preseed <<'PRESEED'
config: {core.https_address: "10.0.0.2:8443"}
storage_pools: [{name: default, driver: dir}]
networks: [{name: incusbr0, type: bridge, config: {ipv4.address: 10.9.0.1/24, ipv6.address: none}}]
profiles:
  - name: default
    devices: {root: {type: disk, path: /, pool: default}, eth0: {type: nic, name: eth0, network: incusbr0}}
PRESEED
incus image import /srv/lxd.tar.xz /srv/rootfs.squashfs --alias busybox

incus storage volume create default data user.state=first snapshots.expiry=4w initial.uid=1000 --description Files
incus storage volume create default disk size=8MiB --type block
incus storage volume snapshot create default disk first

# This instance has ordinary settings, and names the pool and the network of Incus.
incus create busybox web --storage default --network incusbr0 --description Shop \
    --config limits.memory=64MiB --config limits.processes=200 --config boot.autostart=true \
    --config environment.SHOP=open --config snapshots.expiry=4w --config security.nesting=true
incus config device set web eth0 ipv4.address=10.9.0.10
incus config device add web data disk pool=default source=data path=/data
incus config device add web host disk source=/srv path=/host readonly=true
incus config device add web zero unix-char source=/dev/zero path=/dev/nothing
incus config device add web http proxy listen=tcp:127.0.0.1:8080 connect=tcp:127.0.0.1:80
incus start web
for state in first second last; do
    incus config set web user.state=$state
    incus storage volume set default data user.state=$state
    incus exec web -- sh -ec "echo $state | tee /state >/data/state; chown 1000:1001 /state /data/state"
    [ $state != last ] || break
    incus snapshot create web $state
    incus storage volume snapshot create default data $state
done

# This instance has settings that only Incus knows, and has never run.
incus create busybox odd --config boot.host_shutdown_action=stop
incus config device add odd tpm tpm path=/dev/tpm0 pathrm=/dev/tpmrm0
incus snapshot create odd first

incus launch busybox plain --config security.idmap.isolated=true
incus snapshot create plain first

# The files of this volume have host ids of several ranges.
echo root:1000:1 >>/etc/subuid
incus storage volume create default mapped
incus create busybox mapped --config raw.idmap='uid 1000 0'
incus storage volume attach default mapped mapped /data
incus start mapped
incus exec mapped -- sh -ec 'touch /data/root; echo last >/data/state; chown 1000:1001 /data/state'

mkdir /var/tmp/exports
cd /var/tmp/exports
for name in web odd; do incus export $name $name; done
incus export plain bare --instance-only --compression xz
for name in data disk; do incus storage volume export default $name $name; done
incus storage volume export default data bare-data --volume-only
