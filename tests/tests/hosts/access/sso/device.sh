# The login of lxc, the groups of the provider, and the renewal of sessions.
. "$0/sso/common.sh"

# answer ANSWER COMMAND…: runs a command, and answers its code at the provider.
answer() {
    local status=0
    : >login.log
    "${@:2}" &>login.log &
    eventually grep -q '^Code: ' login.log
    confirm "$(sed -n 's/^Code: \([A-Z-]*\).*/\1/p' login.log)" "$1"
    wait $! || status=$?
    cat login.log
    return $status
}
add() { lxc remote add work 10.0.0.1 --auth-type oidc --accept-certificate; }

rejected 'no single sign-on' add
configure
eventually prints '"oidc"' browse https://10.0.0.1:8443/1.0
rejected 'rejected the login' answer abort add
prints 'group add oidc/ops@example.com' answer confirm add
prints 600 stat -c %a ~/.config/lxc/tokens/work.json
rejected Error lxc profile create work:first

lxc auth group create operators
lxc auth group permission add operators project default operator
lxc auth identity-provider-group create staff
lxc auth identity-provider-group group add staff operators
eventually prints operators lxc auth identity info work:
lxc init --empty work:c1

# Concurrent commands renew the session once. Otherwise, the provider would reject the following renewals.
end_sessions
seq 6 | xargs -P 6 -I {} lxc list work:
[ "$(lxc auth oidc-session list -f csv | wc -l)" = 1 ]

# An upload that cannot be repeated also survives the end of the session.
lxc storage volume create work:local data
lxc storage volume export work:local data data.tar.gz
end_sessions
lxc storage volume import work:local - copy <data.tar.gz

# Without a valid refresh token, only a command in a terminal asks for a login.
browse --fail "$ISSUER/token/revocation" -d client_id=lxd -d "token=$(jq -r .refresh.secret ~/.config/lxc/tokens/work.json)"
end_sessions
rejected 'in a terminal' lxc list work:
prints c1 answer confirm script --quiet --return --command 'lxc list work:' /dev/null
