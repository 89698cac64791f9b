# The provider has stopped, and node1 has restarted since.
. "$0/sso/common.sh"

prints c1 lxc list work:
lxc remote add certificate "$(lxc auth identity create tls/laptop --group operators)"
prints c1 lxc list certificate:
prints '/ui/#error=.*provider' redirect https://10.0.0.1:8443/oidc/login

end_sessions
rejected "Failed to reach the identity provider $ISSUER: Connection refused" lxc list work:
