#!/bin/bash
# clients.sh [NAME]: tests the daemon with large clients of LXD, as root. Ansible and pylxd are installed from PyPI once,
# into target/clients; delete that directory to test their latest releases.
. "$(dirname "$0")/../common.sh"

if [ ! -e target/clients/bin/ansible-community ]; then
    /usr/bin/python3 -m venv target/clients
    target/clients/bin/pip install --quiet --no-compile ansible-core pylxd
    # The package ansible only contains collections, and its latest release works with an older Python too.
    target/clients/bin/pip install --quiet --no-compile --no-deps --ignore-requires-python ansible
fi
hosts "$@"
