# Debian's lxc and pylxd launch and use a machine, and clients reach its screen with SPICE and VNC.
/usr/bin/lxc launch demo:vm old --vm -c security.csm=true -c limits.memory=256MiB --target node2
eventually /usr/bin/lxc exec old -- true
echo pushed >file
/usr/bin/lxc file push file old/file
prints pushed /usr/bin/lxc exec old -- cat /file
prints 'Type: virtual-machine' /usr/bin/lxc info old

install /dev/stdin remote-viewer <<'END'
#!/usr/bin/python3
"""Begins two connections of SPICE, and records the answers."""
import socket, struct, sys
channels = [socket.socket(socket.AF_UNIX) for _ in range(2)]
with open("answers", "wb") as answers:
    for channel in channels:
        channel.connect(sys.argv[-1].split("://")[1])
        channel.sendall(b"REDQ" + struct.pack("<4I2B3I", 2, 2, 18, 0, 1, 0, 0, 0, 18))
        answers.write(channel.recv(4))
END
for client in lxc /usr/bin/lxc; do
    PATH=$PWD:$PATH timeout 100 $client console old --type vga
    prints REDQREDQ cat answers
    rm answers
done

timeout 100 /usr/bin/python3 - "$(lxc query -X POST -d '{"type": "vnc"}' /1.0/instances/old/console)" <<'END'
import json, os, queue, struct, sys
from ws4py.client.threadedclient import WebSocketClient
operation = json.loads(sys.argv[1])
received = queue.Queue()

def connect(name):
    socket = WebSocketClient(f"ws+unix://{os.environ['LXD_DIR']}/unix.socket")
    socket.resource = f"/1.0/operations/{operation['id']}/websocket?secret={operation['metadata']['fds'][name]}"
    socket.received_message = lambda message: [received.put(byte) for byte in message.data]
    socket.connect()
    return socket

def read(length):
    return bytes(received.get() for _ in range(length))

screen = connect("0")
control = connect("control")
assert read(12) == b"RFB 003.008\n"
screen.send(b"RFB 003.008\n", binary=True)
assert read(2) == b"\1\1", "no password is needed"
screen.send(b"\1\1", binary=True)
status, width, height = struct.unpack(">IHH", read(8))
assert status == 0 and width >= 640 and height >= 400
control.close()
END
/usr/bin/lxc stop old

fingerprint=$(lxc config get old volatile.base_image)
/usr/bin/python3 - <<END
import pylxd
client = pylxd.Client()
source = {"type": "image", "fingerprint": "$fingerprint"}
config = {"boot.mode": "bios", "limits.memory": "256MiB"}
request = {"name": "py", "type": "virtual-machine", "source": source, "config": config}
# This version of pylxd calls all instances containers.
client.containers.create(request, wait=True).start(wait=True)
assert "py" not in [one.name for one in client.containers.all()]
END
booted py
/usr/bin/python3 - <<'END'
import pylxd
machine = pylxd.Client().containers.get("py")
machine.files.put("/file", "python")
assert machine.execute(["cat", "/file"]).stdout == "python"
machine.stop(wait=True)
machine.delete(wait=True)
END
lxc delete old
