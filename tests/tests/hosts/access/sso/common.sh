# The functions of the scripts in this folder. The provider logs everyone in as ops@example.com of the group staff.
ISSUER=https://10.0.0.250:9443

configure() { lxc config set oidc.issuer=$ISSUER oidc.client.id=lxd oidc.groups.claim=groups "$@"; }
browse() { curl --silent --show-error --insecure --cookie cookies --cookie-jar cookies "$@"; }
redirect() { browse --output /dev/null --write-out '%{redirect_url}' "$1"; }

# confirm CODE [ANSWER]: confirms the code of a device, or rejects it with the answer "abort".
confirm() {
    local xsrf
    xsrf=$(browse $ISSUER/device | sed -n 's/.*name="xsrf" value="\([^"]*\)".*/\1/p')
    browse --location $ISSUER/device --data "xsrf=$xsrf&user_code=$1&${2:-confirm}=yes" >/dev/null
}

# identity TOKEN: prints the identity that node1 finds for a token.
identity() { curl --silent --insecure --oauth2-bearer "$1" https://10.0.0.1:8443/1.0/auth/identities/current; }

end_sessions() {
    lxc auth oidc-session list -c u -f csv | xargs -n 1 lxc auth oidc-session delete
    eventually prints '"error_code":401' identity "$(jq -r .token ~/.config/lxc/tokens/work.json)"
}
