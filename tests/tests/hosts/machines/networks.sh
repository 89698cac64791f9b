# A machine behind a forward and an ACL, on a Fan, and on OVN.
small n
lxc start n
eventually guest n 'echo page >/tmp/index.html; httpd -h /tmp'
address=$(lxc config get n volatile.eth0.ipv4.address)
ip address add 192.0.2.5/32 dev lo
lxc network forward create lxdbr0 192.0.2.5 target_address="$address" --target node1
eventually prints page curl --silent --max-time 2 192.0.2.5

guest n 'ping -c 1 10.0.0.250'
lxc network acl create closed
lxc network set lxdbr0 security.acls=closed
eventually guest n '! ping -c 1 -W 2 10.0.0.250'
lxc network unset lxdbr0 security.acls

everywhere network fan0 --type=bridge '' bridge.mode=fan fan.underlay_subnet=10.0.0.0/24
lxc config device override n eth0
for network in fan0 ovn0; do
    lxc launch --quiet demo:busybox "on-$network" --network $network --target node2
    guest "on-$network" 'head -c 200000 /dev/zero >/tmp/file; httpd -h /tmp'
    lxc config device set n eth0 network=$network
    eventually guest n 'ip link set eth0 up; udhcpc -n -q -i eth0 -O mtu -O search -s /etc/lease'
    eventually prints '^200000$' guest n "timeout 20 wget -q -O - on-$network.lxd/file | wc -c"
done
lxc delete --force n
