#!/bin/bash
# ceph-cluster.sh SCRIPT: runs a Ceph cluster of one node, and a script on an emulated host that uses it. Started by vm.sh,
# in separate namespaces. Only the clients need the kernel of the emulated host.
set -eu
: "${here:?}" "${root:?}" "${work:?}"
connect

# The cluster and its user do not have the default names, so that commands without them fail.
export CEPH_CONF=$work/srv/lab.conf CEPH_ARGS='--cluster lab --keyring /run/ceph/keyring'
mkdir -p /run/ceph/{mon,osd}
cat >"$CEPH_CONF" <<CONF
[global]
fsid = $(cat /proc/sys/kernel/random/uuid)
mon host = 10.0.0.1
log file = /dev/null
crash dir = /run/ceph
osd pool default size = 1
osd pool default pg autoscale mode = off
[mon]
mon data = /run/ceph/mon
mon cluster log to file = false
mon allow pool delete = true
mgr initial modules = iostat
# Each snapshot waits for a proposal.
paxos propose interval = 0.05
[osd]
osd data = /run/ceph/osd
osd objectstore = memstore
memstore device bytes = 4G
CONF
ceph-authtool --create-keyring /run/ceph/keyring
for name in mon. mgr.a mds.a osd.0 client.admin client.lxd; do
    ceph-authtool /run/ceph/keyring --gen-key --name $name \
        --cap mon 'allow *' --cap mgr 'allow *' --cap osd 'allow *' --cap mds 'allow *'
done
ceph-mon --id a --mkfs
ceph-mon --id a
ceph-mgr --id a
ceph osd create
ceph-osd --id 0 --mkfs
ceph-osd --id 0
for pool in metadata data existing; do ceph osd pool create $pool 1; done
ceph fs new files metadata data
ceph-mds --id a
ceph auth get client.lxd >"$work/srv/lab.client.lxd.keyring"

cp --sparse=always "$root/ceph-disk" "$work/disk"
cp "$here/scripts/vm/ceph-client.sh" "$work/srv"
cp "$here/scripts/vm/$1" "$work/srv/host.sh"
rm -f "$work/srv/passed"
# The test runs one short program at a time, for which a second emulated processor only adds overhead.
boot_connected -smp 1
[ -e "$work/srv/passed" ]
