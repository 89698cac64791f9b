#!/bin/bash
# run.sh: runs our daemon on the first host and Incus on the second one, which the first knows as the remote "old".
. "$(dirname "$0")/../install/hosts.sh"

stop() {
    on 2 'incus stop --all --force' >/dev/null 2>&1 || :
    finish "$1"
}
trap 'stop $?' EXIT

for number in 1 2; do
    create_host $number
    # Incus looks up its makers' servers when it starts.
    on $number 'echo nameserver 127.0.0.1 >/etc/resolv.conf'
done

on 1 'cp /srv/lxd /srv/lxc /usr/local/bin'
start_daemon 1
bootstrap

on 2 'mkdir -p /var/lib/incus; mount -t tmpfs -o mode=711 tmpfs /var/lib/incus'
on 2 'exec /usr/libexec/incus/incusd' >/run/incus.log 2>&1 &
on 2 'incus admin waitready --timeout 180; bash /srv/fill.sh' </dev/null

on 2 'tar -c -C /var/tmp exports' | on 1 'tar -x -C /var/tmp'
token=$(on 2 'incus --quiet config trust add node1')
on 1 "lxc remote add old $token; bash /srv/check.sh" </dev/null
