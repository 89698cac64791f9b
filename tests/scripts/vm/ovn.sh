# ovn.sh: tests an OVN network on one host with the kernel's datapath of Open vSwitch. Part of networks.sh.
. /srv/checks.sh

# Starts a service of OVN or Open vSwitch in the slice "ovn".
serve() { systemd-run --quiet --collect --slice ovn --property SyslogIdentifier=ovn "$@" -vconsole:warn -vsyslog:off; }
# database SCHEMA SOCKET: starts the server of a new database.
database() {
    ovsdb-tool create "/run/ovn/$1.db" "/srv/$1.ovsschema"
    serve ovsdb-server "/run/ovn/$1.db" "--remote=punix:$2"
    await test -S "$2"
}
inside() { lxc exec "$1" -- sh -ec "$2"; }

ip netns add internet
ip link add upstream up type veth peer name eth0 netns internet
ip address add 198.51.100.1/24 dev upstream
ip -netns internet address add 198.51.100.2/24 dev eth0
ip -netns internet link set eth0 up

modprobe openvswitch
mkdir -p /run/{ovn,openvswitch}
database vswitch /run/openvswitch/db.sock
database ovn-nb /run/ovn/ovnnb_db.sock
database ovn-sb /run/ovn/ovnsb_db.sock
ovs-vsctl --no-wait init -- set open_vswitch . external_ids:system-id=host external_ids:hostname=host \
    external_ids:ovn-remote=unix:/run/ovn/ovnsb_db.sock external_ids:ovn-encap-type=geneve \
    external_ids:ovn-encap-ip=198.51.100.1
for service in ovs-vswitchd ovn-northd ovn-controller; do serve $service --pidfile; done
ovn-sbctl --timeout=120 wait-until chassis host

lxc network create uplink ipv4.address=10.8.0.1/24 ipv4.nat=true ipv6.address=none \
    ipv4.dhcp.ranges=10.8.0.2-10.8.0.99 ipv4.ovn.ranges=10.8.0.100-10.8.0.199
lxc network create logical --type ovn network=uplink ipv4.address=10.9.0.1/24 ipv4.nat=true ipv6.address=none
for name in east west; do lxc --quiet launch busybox $name --network logical; done
check "the kernel has the datapath" shows system@ ovs-appctl dpif/show
check "instances reach each other by name" await inside east 'ping -c 1 -W 3 west.lxd'
inside west 'nc -ll -p 80 -e head -c 1000000 /dev/zero >/dev/null 2>&1 </dev/null &'
check "TCP works between instances" await shows '^1000000$' inside east 'nc -w 5 west.lxd 80 | wc -c'
check "an instance reaches the gateway of the uplink" await inside east 'ping -c 1 -W 3 10.8.0.1'
check "an instance reaches the outside" await inside east 'ping -c 1 -W 3 198.51.100.2'
[ "${failures:?}" = 0 ] || { ovs-vsctl show; ovn-sbctl show; journalctl --no-pager --identifier ovn --lines 20; }

lxc delete --force east west
for name in logical uplink; do lxc network delete $name; done
check "the deletion leaves no logical objects" silent ovn-nbctl show
check "the deletion leaves no ports" await lacks 'lxdovn|veth' ovs-vsctl show
systemctl stop ovn.slice
ip link delete upstream
ip netns delete internet
