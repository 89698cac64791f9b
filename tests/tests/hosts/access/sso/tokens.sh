# Access tokens as bearer tokens, as Canonical's client sends them.
. "$0/sso/common.sh"

AUDIENCE=urn:lxd
configure oidc.audience=$AUDIENCE
pending=$(browse "$ISSUER/device/auth" -d client_id=lxd -d scope=openid+email -d resource=$AUDIENCE)
confirm "$(jq -r .user_code <<<"$pending")"
token=$(browse "$ISSUER/token" -d client_id=lxd -d resource=$AUDIENCE -d "device_code=$(jq -r .device_code <<<"$pending")" \
    -d grant_type=urn:ietf:params:oauth:grant-type:device_code | jq -r .access_token)
prints '"id":"ops@example.com"' identity "$token"

variant() { browse --fail "$ISSUER/variant/$1?token=$token"; }
prints '"id":"ops@example.com"' identity "$(variant unchanged)"
for flaw in expired other-issuer other-audience other-key other-subject unsigned unverified; do
    flawed=$(variant $flaw)
    prints '"error_code":40[13]' identity "$flawed"
done
