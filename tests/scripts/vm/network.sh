# network.sh: tests the keys of networks that need kernel modules. Part of host.sh.

# Connects the instance web to a network, and pings the address .2 in a subnet from the address .1.
reaches() {
    lxc network attach "$1" web eth1
    lxc exec web -- sh -ec "ip address add $2.1/24 dev eth1; ping -c 1 -W 20 $2.2"
}
# Detaches and deletes a network.
discard() {
    lxc network detach "$1" web
    lxc network delete "$1"
}

ip netns add outside
ip link add wan type veth peer name eth0 netns outside
ip -netns outside -batch - <<LINKS
link set eth0 up
address add 192.0.2.2/24 dev eth0
link add link eth0 name tagged up type vlan id 7
address add 10.7.0.2/24 dev tagged
link add name remote up type gretap local 192.0.2.2 remote 192.0.2.1
address add 10.8.0.2/24 dev remote
LINKS

for type in macvlan physical; do
    lxc network create lan --type $type parent=wan vlan=7 gvrp=true
    ip -details link show type vlan | grep 'id 7 .*GVRP'
    lxc network create same --type macvlan parent=wan vlan=7 2>&1 | grep 'VLAN 7 of "wan" already has an interface'
    lxc network create other --type $type parent=wan vlan=8
    ip -details link show type vlan | grep 'id 8 ' | grep -v GVRP
    lxc network delete other
    # A missing interface is created again, as after a restart of the host.
    ip link delete "$(basename /sys/class/net/lxdvl*)"
    lxc network set lan user.note=missing
    reaches lan 10.7.0
    lxc network set lan user.note=used
    discard lan
    silent ip link show type vlan
done

ip address add 192.0.2.1/24 dev wan
lxc network create lab ipv4.address=none ipv6.address=none \
    tunnel.t.protocol=gre tunnel.t.local=192.0.2.1 tunnel.t.remote=192.0.2.2
reaches lab 10.8.0
discard lab
fails ip link show lab-t
ip netns delete outside
