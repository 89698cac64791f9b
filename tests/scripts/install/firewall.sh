#!/bin/bash
# firewall.sh ufw|firewalld|docker nft|legacy: forms a cluster whose first host has a firewall with its default rules,
# and a variant of iptables. Traffic must fail, and flow after the commands that `lxd init` prints.
. "$(dirname "$0")/hosts.sh"
for number in 1 2; do
    create_host $number
    on $number 'install /srv/programs/* /usr/local/bin'
done
on 1 "for name in iptables ip6tables; do update-alternatives --quiet --set \$name /usr/sbin/\$name-$2; done"
case $1 in
ufw) on 1 'ufw --force enable' ;;
firewalld)
    on 1 'mkdir -p /run/dbus; dbus-daemon --system --fork; firewalld'
    eventually on 1 'firewall-cmd --state'
    ;;
docker)
    # Docker only drops forwarded packets if it has enabled forwarding itself.
    on 1 'echo 0 >/proc/sys/net/ipv4/ip_forward; exec dockerd --storage-driver vfs' >/run/docker.log 2>&1 &
    eventually grep 'API listen' /run/docker.log
    ;;
esac
for number in 1 2; do start_daemon $number; done

bootstrap 2>&1 | tee /run/init.log
grep -qi "^Warning: $1 blocks .*outgoing traffic.* in the network lxdbr0" /run/init.log
[ "$1" = docker ] || grep -q "^Warning: $1 blocks port 8443/tcp and port 4789/udp" /run/init.log
eventually on 1 "lxc cluster doctor | grep -i 'on node1: $1 blocks'"
launch 1 web
[ "$1" != docker ] || eventually on 1 'lxc list web --format csv --columns 4 | grep eth0' </dev/null
if reaches web 10.0.0.250 2>/dev/null; then echo "The firewall blocks nothing" >&2 && exit 1; fi

on 1 "$(sed -n 's/.*Run as root: //p' /run/init.log | sed 's/$/ || exit/')"
on 1 'lxc config set backups.expected=false'
eventually on 1 'lxc cluster doctor'
join 2
launch 1 near
launch 2 far
for server in near.lxd far.lxd 10.0.0.250; do eventually reaches web $server; done
eventually reaches near '[fd00::250]'
eventually reaches far web.lxd
on 1 'lxc network forward create lxdbr0 10.0.0.1
    lxc network forward port add lxdbr0 10.0.0.1 tcp 8080 "$(lxc config get web volatile.eth0.ipv4.address)" 80' </dev/null
eventually timeout 3 busybox wget -q -O - http://10.0.0.1:8080/

# The commands for ufw and firewalld have changed their files.
case $1 in
ufw) on 1 'ufw reload' ;;
firewalld) on 1 'firewall-cmd --reload' ;;
esac
eventually reaches web far.lxd
on 1 'output=$(echo "{}" | lxd init --preseed 2>&1); test -z "$output"'
