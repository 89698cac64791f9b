# The administrator works at node3, the clients connect to node1, and node2 has the instance.
DENIED='not authorized'
lxc launch demo:busybox c1 --target node2 -c environment.PASSWORD=sekret
lxc init --empty c2

# Debian's client redeems a pending identity, whose certificate ours then shares.
lxc auth group create viewers
lxc auth group permission add viewers server viewer
"$DEBIAN_LXC" remote add viewer "$(lxc auth identity create tls/laptop --group viewers)"
lxc remote set-url viewer 10.0.0.1
prints c2 "$DEBIAN_LXC" list viewer:
prints RUNNING lxc info viewer:c1
prints hidden lxc config get viewer:c1 environment.PASSWORD
rejected "$DENIED" lxc exec viewer:c1 true
rejected "$DENIED" lxc file pull viewer:c1/etc/passwd -
rejected "$DENIED" lxc copy viewer:c1 viewer:c3

lxc auth group create users
lxc auth group permission add users instance c1 user
lxc auth identity create bearer/ci --group users
token=$(lxc auth identity token issue bearer/ci)
lxc remote add first 10.0.0.1 --auth-type bearer <<<"$token"
lxc remote rename first user
[ "$(lxc list user: -c n -f csv)" = c1 ]
[ "$(LXD_AUTH_BEARER_TOKEN=$token lxc list viewer: -c n -f csv)" = c1 ]
prints RUNNING lxc info user:c1
head -c 2M /dev/urandom >large
lxc file push large user:c1/large
lxc file pull user:c1/large - | cmp - large
rejected "$DENIED" lxc stop user:c1
rejected "$DENIED" lxc snapshot user:c1

lxc auth group permission add users instance c1 can_manage_snapshots
lxc snapshot user:c1
eventually prints 'bearer/ci at .*snapshot-created' lxc cluster history viewer: -f csv

# A token of another server is never sent, so the remote still uses its certificate.
foreign=e30.$(printf '{"server_cert_fingerprint":"%064d"}' 0 | basenc --base64url | tr -d '=\n').AAAA
LXD_AUTH_BEARER_TOKEN=$foreign prints c2 lxc list viewer: 2>notice
grep 'is ignored' notice
rejected 'not sent' lxc remote add other 10.0.0.1 --auth-type bearer <<<"$foreign"

# Revocations end running commands, with their reason.
lxc auth group permission add viewers instance c1 can_exec
{ lxc exec viewer:c1 -- sh -c 'echo started; sleep 1000' || echo ended; } &>viewer.log &
eventually grep -qx started viewer.log
lxc auth group permission remove viewers instance c1 can_exec
eventually grep -qx ended viewer.log
grep 'access was revoked: not authorized: missing entitlement "can_exec" on instance "c1"' viewer.log

{ lxc exec user:c1 -- sh -c 'echo started; sleep 1000' || echo ended; } &>exec.log &
{ lxc monitor viewer: || echo ended; } &>monitor.log &
is_monitoring() { lxc config set c2 user.time=$SECONDS && grep -q instance-updated monitor.log; }
eventually is_monitoring
eventually grep -qx started exec.log

lxc auth identity token revoke bearer/ci
eventually grep -qx ended exec.log
rejected 'was revoked' lxc list user:
rejected '^0$' grep -cx ended monitor.log
lxc auth identity delete tls/laptop
eventually grep -qx ended monitor.log
grep 'The server ended the connection' monitor.log

lxc remote remove user
silent ls ~/.config/lxc/tokens

lxc auth identity create bearer/dashboard --group viewers
lxc auth identity token issue bearer/dashboard | lxc remote add dashboard 10.0.0.1 --auth-type bearer
