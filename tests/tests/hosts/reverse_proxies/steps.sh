# The steps of the tests of proxies. The member node2 is also the client, and node3 is the proxy.
PAGE=$0/../../../../man/guide/certificates.md
SHARED=$HOME/../..
URL=https://lxd.example.com

# recipe HEADING: runs the commands in a section of the page.
recipe() {
    sed -n "/^### $1\$/,/^##/p" "$PAGE" | awk '/^```/ { runs = $0 == "```sh"; next } runs' >recipe.sh
    [ -s recipe.sh ]
    # shellcheck source=/dev/null
    . ./recipe.sh
}

create_certificate() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "$@"; }
listeners() { ss --no-header --listening --tcp 'sport = 443' | wc -l; }

# systemctl restart SERVICE: stands in for systemd.
systemctl() {
    [ ! -e "/run/$2.pid" ] || kill "$(cat "/run/$2.pid")"
    eventually test ! -e "/run/$2.pid"
    eventually prints '^0' listeners

    case $2 in
    nginx) nginx ;;
    caddy) caddy start --config /etc/caddy/Caddyfile --pidfile /run/caddy.pid ;;
    haproxy) haproxy -D -f /etc/haproxy/haproxy.cfg -p /run/haproxy.pid ;;
    esac &>>"$HOME/../proxy.log"
    eventually prints '^1' listeners
}

prepare_client() {
    lxc launch demo:busybox web --target node2
    cp "$LXD_DIR/cluster.crt" "$SHARED"

    create_certificate -subj /CN=CA -keyout "$SHARED/ca.key" -out "$SHARED/ca.crt"
    mount --bind "$SHARED/ca.crt" /etc/ssl/certs/ca-certificates.crt
    echo 10.0.0.3 lxd.example.com other.example.com >hosts
    mount --bind hosts /etc/hosts

    recipe 'Trust the proxy'
}

# Gives the host private copies of the folders that the recipes and the proxies change.
prepare_proxy() {
    mkdir -p /run/etc/ssl/lxd /run/var/{lib,log}/nginx /run/haproxy
    cp -a /etc/{caddy,haproxy,nginx} /run/etc
    cp /etc/ssl/openssl.cnf /run/etc/ssl
    for folder in /etc/{caddy,haproxy,nginx,ssl} /var/{lib,log}/nginx; do
        mount --bind "/run$folder" "$folder"
    done

    cp "$SHARED/cluster.crt" /etc/ssl/lxd
    issue_certificate
    prints DNS:node1 recipe 'Files for terminating TLS'
}

issue_certificate() {
    create_certificate -subj /CN=proxy -CA "$SHARED/ca.crt" -CAkey "$SHARED/ca.key" \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:lxd.example.com \
        -keyout /etc/ssl/lxd/key.pem -out /etc/ssl/lxd/fullchain.pem
}

connect_with_token() {
    local token claims
    recipe 'Connect with a token'
    prints "^$URL:443/ui/#login=" lxc webui work:
    rejected 'terminates TLS' lxc remote add tls $URL:443 --token "$(lxc config trust add --name tls --quiet)"

    # The connection of SFTP stays open.
    curl --silent --http1.1 --dump-header sftp --oauth2-bearer "$token" \
        --header 'Connection: Upgrade' --header 'Upgrade: sftp' $URL/1.0/instances/web/sftp &>/dev/null &
    eventually grep -q ' 101 ' sftp
    kill $!

    # A token is only sent to the right name with the right CA.
    rejected Error lxc remote add other other.example.com:443 --auth-type bearer <<<"$token"
    SSL_CERT_FILE=$SHARED/cluster.crt rejected 'CA that this host trusts' lxc list work:
    SSL_CERT_FILE=$SHARED/cluster.crt rejected 'not sent' lxc remote add other $URL:443 --auth-type bearer <<<"$token"

    # A token in the environment is only sent to the proxy of its cluster.
    LXD_AUTH_BEARER_TOKEN=$token lxc remote add unstored $URL:443 --auth-type bearer
    LXD_AUTH_BEARER_TOKEN=$token prints web lxc list unstored:
    claims=$(printf '{"server_cert_fingerprint":"%064d"}' 0 | basenc --base64url --wrap 0 | tr -d =)
    LXD_AUTH_BEARER_TOKEN=e30.$claims.AAAA rejected 'is ignored' lxc list unstored:
}

connect_with_certificate() {
    recipe 'Connect with a client certificate' <<<y

    # Neither pings nor the timeouts of TCP may cut streams that wait for their reader.
    stall_streams "$DEBIAN_LXC" &
    stall_streams lxc
    wait $!
}

stall_streams() {
    head --bytes 30000000 /dev/zero | "$1" exec work:web -- cat | prints '^30000000$' sh -c 'sleep 45; wc --bytes'
}

# Adds a server on port 444 with a short timeout. It sends no `Host`, and only knows one member.
add_impatient_server() {
    sed -n '/^server/,$p' /etc/nginx/conf.d/lxd.conf |
        sed 's/443/444/; s/1d;/25s;/; s|https://lxd|https://10.0.0.1:8443|; / Host /d' >/etc/nginx/conf.d/short.conf
    systemctl restart nginx
}

outlast_timeout() {
    prints api_version curl --silent --header "Origin: $URL:444" $URL:444/1.0
    lxc auth identity create bearer/short --group remote-admins
    lxc auth identity token issue bearer/short | lxc remote add short $URL:444 --auth-type bearer

    prints Success lxc query --wait -X POST short:/1.0/instances/web/exec -d '{"command": ["sleep", "45"]}' &
    prints web lxc exec short:web -- sh -c 'sleep 45; hostname'
    wait $!
}

use_remote() {
    prints hello lxc exec work:web -- cat <<<hello
    lxc config show work:web | lxc config edit work:web

    head --bytes 3M /dev/urandom >data
    lxc file push data work:web/data
    lxc file pull work:web/data - | cmp - data
    lxc project create other
    lxc image copy work:"$(lxc config get web volatile.base_image)" local: --target-project other
    lxc export work:web web.tar --compression none
    lxc import work: web.tar copy

    prints api_version curl --silent --insecure --header "Origin: $URL" $URL/1.0
    prints Forbidden curl --silent --insecure --header 'Origin: https://other.example.com' $URL/1.0
}

# Sessions have the address of their client, whatever it claims, both through the proxy and directly.
compare_addresses() {
    for url in $URL https://10.0.0.1:8443; do
        secret=$(lxc query -X POST /1.0/auth/login-links -d '{}' | jq -r .secret)
        curl --fail --insecure --header 'X-Forwarded-For: 192.0.2.7' "$url/1.0/auth/sessions" --json "{\"secret\": \"$secret\"}"
    done
    [ "$(lxc auth oidc-session list -c i -f csv | cut -d : -f 1 | xargs)" = '10.0.0.2 10.0.0.2' ]

    rejected '\((35|56)\)' curl --insecure --haproxy-protocol https://10.0.0.1:8443
}

reach_other_member() { eventually prints api_version curl --silent --insecure $URL/1.0; }
