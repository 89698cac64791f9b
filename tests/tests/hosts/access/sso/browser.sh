# The code flow of a browser, whose name for the cluster leads to another member during the login.
. "$0/sso/common.sh"

configure oidc.client.id=console oidc.client.secret=console-secret oidc.device.client.id=lxd
url=$(redirect https://10.0.0.1:8443/oidc/login)
prints code_challenge_method=S256 echo "$url"
while [[ $url = $ISSUER/* ]]; do url=$(redirect "$url"); done

# Another browser cannot complete the login.
prints '/ui/#error=' curl --silent --insecure --include "$url"

link=$(browse --connect-to 10.0.0.1:8443:10.0.0.2:8443 --output /dev/null --write-out '%header{location}' "$url")
prints '/ui/#login=' echo "$link"
redeem() { browse https://10.0.0.1:8443/1.0/auth/sessions --json "{\"secret\":\"${link#*login=}\"}"; }
prints '"id":"ops@example.com"' identity "$(redeem | jq -r .metadata.token)"

# The code and the link work once.
prints '/ui/#error=' browse --include "$url"
prints '"type":"error"' redeem
