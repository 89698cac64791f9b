#!/bin/bash
# sso.sh [NAME]: tests single sign-on with npm's oidc-provider, as root.
. "$(dirname "$0")/../common.sh"
install_provider
(cd target/sso && npm run check)
hosts "$@"
