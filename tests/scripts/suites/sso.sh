#!/bin/bash
# sso.sh [NAME]: tests single sign-on with npm's oidc-provider, as root. The provider is installed into target/sso.
. "$(dirname "$0")/../common.sh"
if ! node --eval 'process.exit(parseInt(process.versions.node) < 20 ? 1 : 0)'; then
    echo "The suite sso needs Node 20 or later, and npm, in PATH." >&2
    exit 1
fi

mkdir -p target/sso
cp -r tests/oidc/. target/sso
(cd target/sso && npm ci --ignore-scripts --no-audit --no-fund && npm run check)
# The tests start programs without this PATH.
ln -sf "$(node --print process.execPath)" target/sso/node
hosts "$@"
