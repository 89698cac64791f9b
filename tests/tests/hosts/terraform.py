"""The requests of Terraform's provider for LXD 3.0 on a cluster, in its order, and those that lxc 5.21 adds.

Go's client sends every field of a type, so unset maps and lists are null. After each step, the provider compares the
object with its plan, and fails if the server shows a key that is neither planned nor known to be computed.
"""

import http.client
import json
import os
import socket
import subprocess

MEMBERS = ["node1", "node2"]
MANAGED = {"user.managed-by": "terraform"}


class Rejected(Exception):
    pass


def send(method, path, body=None, headers=None):
    connection = http.client.HTTPConnection("lxd")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.connect(os.environ["LXD_DIR"] + "/unix.socket")
    data = body if body is None or isinstance(body, bytes) else json.dumps(body)
    connection.request(method, "/1.0" + path, data, headers or {})
    return connection.getresponse()


def call(method, path, body=None, headers=None):
    """Returns the metadata of the response, or of its finished operation."""
    response = json.load(send(method, path, body, headers))
    if response["type"] == "error":
        raise Rejected(response["error_code"], method, path, response["error"])
    if response["type"] == "sync" or response["metadata"]["class"] == "token":
        return response["metadata"]
    operation = call("GET", f"/operations/{response['metadata']['id']}/wait?timeout=-1")
    assert operation["status"] == "Success", (method, path, operation["err"])
    return operation["metadata"]


def is_computed(key, computed):
    return any(key == name or name.endswith(".") and key.startswith(name) for name in computed)


def check(path, config, computed=(), **fields):
    """Checks that the provider sees no drift."""
    found = call("GET", path)
    kept = {key: value for key, value in found["config"].items() if key in config or not is_computed(key, computed)}
    assert kept == config, (path, kept)
    assert {name: found[name] for name in fields} == fields, (path, found)
    return found


def update(path, config, computed=(), **fields):
    """Replaces an object with the plan and its computed keys."""
    response = send("GET", path)
    present = json.load(response)["metadata"]["config"]
    merged = {key: value for key, value in present.items() if is_computed(key, computed)} | config
    call("PUT", path, {"description": "", "config": merged} | fields, {"If-Match": response.getheader("ETag", "")})


def destroy(path):
    call("DELETE", path)
    assert send("GET", path).status == 404, path


def server():
    found = call("GET", "?project=default")
    environment = found["environment"]
    assert tuple(map(int, environment["server_version"].split("."))) >= (5, 0, 0), environment
    drivers = [("lxc", ["container"]), ("lxc | qemu", ["container", "virtual-machine"])]
    assert (environment["driver"], environment["instance_types"]) in drivers, environment
    assert int(environment["driver_version"].split(".")[0]) >= 4, environment
    assert environment["lxc_features"]["pidfd"] == environment["kernel_features"]["unpriv_fscaps"] == "true"
    assert (found["auth_user_name"], found["auth_user_method"], found["client_certificate"]) == ("root", "unix", False)
    assert call("GET", "/cluster/members") == [f"/1.0/cluster/members/{name}" for name in MEMBERS]


def everywhere(collection, new, config, changed, computed):
    """Creates and changes a pool or network, first on each member and then for the cluster."""
    path = f"{collection}/{new['name']}"
    for member in MEMBERS:
        call("POST", f"{collection}?target={member}", new | {"description": "", "config": {}})
    call("POST", collection, new | {"description": "planned", "config": config})
    check(path, config, computed, description="planned", status="Created")
    for member in MEMBERS:
        update(f"{path}?target={member}", {}, computed)
    update(path, changed, computed, description="changed")
    check(path, changed, computed, description="changed")


def pool_and_network():
    computed = ["source", "volatile."]
    everywhere("/storage-pools", {"name": "tf", "driver": "dir"}, {}, {"user.a": "1"}, computed)
    computed = ["bridge.mtu", "ipv4.address", "ipv4.nat", "ipv6.address", "ipv6.nat", "volatile."]
    config = {"ipv4.address": "10.150.19.1/24", "ipv4.nat": "true"}
    everywhere("/networks", {"name": "tf0", "type": "bridge"}, config, config | {"dns.domain": "tf"}, computed)
    addresses = call("GET", "/networks/tf0/state")["addresses"]
    assert any((one["address"], one["scope"]) == ("10.150.19.1", "global") for one in addresses), addresses


def network_rules():
    rule = {"action": "allow", "protocol": "tcp", "destination_port": "22", "state": "enabled"}
    call("POST", "/network-acls", {"name": "tf", "description": "", "config": {}, "egress": None, "ingress": [rule]})
    update("/network-acls/tf", {}, egress=[rule], ingress=None)
    check("/network-acls/tf", {}, egress=[rule], ingress=[])
    port = {"description": "", "protocol": "tcp", "listen_port": "80", "target_port": "", "target_address": "10.150.19.9"}
    call("POST", "/networks/tf0/forwards", {"listen_address": "192.0.2.1", "config": {}, "ports": None})
    update("/networks/tf0/forwards/192.0.2.1", {}, ports=[port])
    check("/networks/tf0/forwards/192.0.2.1", {}, ports=[port])
    call("POST", "/network-zones", {"name": "tf.example", "description": "", "config": {}})
    call("POST", "/network-zones/tf.example/records", {"name": "www", "config": {}, "entries": None})
    entry = {"type": "A", "ttl": 300, "value": "192.0.2.1"}
    update("/network-zones/tf.example/records/www", {}, entries=[entry])
    check("/network-zones/tf.example/records/www", {}, entries=[entry])
    for path in ["/network-zones/tf.example/records/www", "/network-zones/tf.example", "/network-acls/tf"]:
        destroy(path)
    destroy("/networks/tf0/forwards/192.0.2.1")


def project_profile_and_image():
    computed = ["features.images", "features.profiles", "features.storage.volumes", "features.storage.buckets"]
    # The provider's client already uses the project that it creates.
    call("GET", "?project=tf")
    call("POST", "/projects", {"name": "tf", "description": "", "config": {"features.images": "false"}})
    update("/projects/tf", {"features.images": "false", "limits.instances": "5"}, computed)
    check("/projects/tf", {"features.images": "false", "limits.instances": "5"}, computed)
    devices = {"root": {"type": "disk", "path": "/", "pool": "tf"}, "eth0": {"type": "nic", "network": "tf0"}}
    call("POST", "/profiles?project=tf", {"name": "tf", "description": "", "config": {}, "devices": None})
    update("/profiles/tf?project=tf", {"limits.processes": "500"}, devices=devices)
    check("/profiles/tf?project=tf", {"limits.processes": "500"}, devices=devices)
    fingerprint = call("GET", "/images/aliases/busybox?project=tf")["target"]
    assert f"/1.0/images/{fingerprint}" in call("GET", "/projects/default")["used_by"]
    return fingerprint


def volume():
    computed = ["block.filesystem", "block.mount_options", "volatile."]
    new = {"name": "data", "type": "custom", "content_type": "filesystem", "description": "", "config": {}}
    source = {"name": "", "type": "", "pool": "", "certificate": "", "volume_only": False, "refresh": False}
    call("POST", "/storage-pools/tf/volumes/custom?project=tf&target=node2", new | {"source": source})
    path = "/storage-pools/tf/volumes/custom/data?project=tf&target=node2"
    update(path, {"user.a": "1"}, computed)
    check(path, {"user.a": "1"}, computed, location="node2", content_type="filesystem")
    source |= {"name": "data", "type": "copy", "pool": "tf", "volume_only": True, "location": ""}
    copy = new | {"name": "copy", "content_type": "", "config": None, "source": source}
    call("POST", "/storage-pools/tf/volumes/custom?project=tf", copy)
    destroy("/storage-pools/tf/volumes/custom/copy?project=tf")


def change_state(name, action):
    request = {"action": action, "timeout": 180, "force": action == "stop", "stateful": False}
    call("PUT", f"/instances/{name}/state?project=tf", request, {"If-Match": ""})


def instance(fingerprint):
    path, computed = "/instances/web?project=tf", ["image.", "volatile."]
    disk = {"type": "disk", "pool": "tf", "source": "data", "path": "/data"} | MANAGED
    fields = {"architecture": "", "ephemeral": False, "stateful": False, "profiles": ["tf"], "devices": {"data": disk}}
    source = {"type": "image", "certificate": "", "fingerprint": fingerprint, "allow_inconsistent": False}
    new = {"name": "web", "type": "container", "instance_type": "", "start": False, "config": {}, "source": source}
    call("POST", "/instances?project=tf&target=node2", new | fields)
    change_state("web", "start")
    found = check(path, {}, computed, status="Running", location="node2", devices={"data": disk})
    state = call("GET", "/instances/web/state?project=tf")
    # The provider finds the device of an interface by its address.
    assert state["processes"] > 0 and state["network"]["eth0"]["hwaddr"] == found["config"]["volatile.eth0.hwaddr"]
    used_by = call("GET", "/projects/tf")["used_by"]
    assert "/1.0" + path in used_by and "/1.0/storage-pools/tf/volumes/custom/data?project=tf&target=node2" in used_by
    files()
    fields |= {"architecture": found["architecture"], "devices": {}}
    update(path + "&target=node2", {"boot.autostart": "false"}, computed, **fields)
    check(path, {"boot.autostart": "false"}, computed, devices={})
    call("POST", "/instances/web/snapshots?project=tf", {"name": "s", "stateful": False, "expires_at": None})
    change_state("web", "stop")
    request = {"name": "www", "migration": False, "live": False, "target": None, "pool": "", "project": ""}
    request |= {"Config": None, "Devices": None, "Profiles": None}
    call("POST", path, request)
    call("POST", "/instances/www?project=tf&target=node1", request | {"migration": True})
    check("/instances/www?project=tf", {"boot.autostart": "false"}, computed, location="node1")
    destroy("/instances/www/snapshots/s?project=tf")
    destroy("/instances/www?project=tf")


def files():
    def push(path, content, uid, mode, **more):
        headers = {"X-LXD-type": "file", "X-LXD-uid": uid, "X-LXD-gid": uid, "X-LXD-mode": mode}
        headers |= {f"X-LXD-{name.replace('_', '-')}": value for name, value in more.items()}
        call("POST", f"/instances/web/files?project=tf&path={path}", content, headers)
        response = send("GET", f"/instances/web/files?project=tf&path={path}")
        return [response.getheader(f"X-LXD-{name}") for name in ("uid", "gid", "mode")]

    assert send("GET", "/instances/web/files?project=tf&path=srv/app").status == 404
    assert push("app", b"", "0", "0755", type="directory") == ["0", "0", "0755"]
    assert push("/app/a", b"1", "7", "0644", write="overwrite") == ["7", "7", "0644"]
    assert push("/app/a", b"2", "8", "0600", write="overwrite") == ["7", "7", "0644"]
    assert push("/app/a", b"3", "8", "0600", modify_perm="mode,gid") == ["7", "8", "0600"]
    assert push("/app/a", b"4", "9", "0400", modify_perm="uid") == ["9", "8", "0600"]
    assert send("POST", "/instances/web/files?project=tf&path=/app/a", b"5", {"X-LXD-modify-perm": "size"}).status == 400
    assert send("GET", "/instances/web/files?project=tf&path=/app/a").read() == b"4"
    subprocess.run("lxc file push --project tf --mode 0640 - web/app/a".split(), input=b"6", check=True)
    assert push("/app/a", b"7", "0", "0644") == ["9", "8", "0640"]
    destroy("/instances/web/files?project=tf&path=/app/a")


def trust_token():
    request = {"name": "tf", "type": "client", "restricted": True, "projects": ["tf"], "token": True}
    operation = call("POST", "/certificates", request | {"certificate": "", "password": "", "trust_token": ""})
    assert operation["metadata"]["request"]["name"] == "tf", operation
    assert operation["id"] in [one["id"] for one in call("GET", "/operations?recursion=1&project=default")["running"]]
    call("DELETE", f"/operations/{operation['id']}")


server()
pool_and_network()
network_rules()
image = project_profile_and_image()
volume()
instance(image)
trust_token()
for url in ["/storage-pools/tf/volumes/custom/data?project=tf&target=node2", "/profiles/tf?project=tf", "/projects/tf"]:
    destroy(url)
destroy("/networks/tf0")
destroy("/storage-pools/tf")
