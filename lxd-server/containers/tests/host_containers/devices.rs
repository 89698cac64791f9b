//! Devices that containers get at their start or later.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use containers::{
    Address, Container, Device, Devices, Disk, Ids, Ipvlan, IpvlanFamily, Link, Nic, Node, Proxy,
    Routes, Side,
};

use crate::sandbox::{HELPER, MAPPED, inside, inspect, on_host, sh, start, text, wait_until};

fn nic(host: &str, name: &str, link: Link) -> Nic {
    let host_name = host.to_owned();
    let name = name.to_owned();
    Nic { host_name, name, hwaddr: None, mtu: None, link, routes: Vec::new(), vlan: None }
}

fn bridge(name: &str) -> Link {
    Link::Bridge { name: name.to_owned(), isolated: false, vlans: None }
}

fn disk(source: PathBuf, path: &str) -> Disk {
    Disk { source, path: path.into(), ..Disk::default() }
}

fn named<const N: usize>(devices: [(&str, Device); N]) -> Devices {
    devices.into_iter().map(|(name, device)| (name.to_owned(), device)).collect()
}

/// Replaces the devices of a running container.
fn change(container: &Container, devices: &Devices) -> Result<(), String> {
    let (reader, writer) = std::io::pipe().unwrap();
    let mut command = Command::new(HELPER);
    command.args(container.change_arguments()).stdin(reader).stderr(Stdio::piped());
    let child = command.spawn().unwrap();
    serde_json::to_writer(writer, devices).unwrap();
    let output = child.wait_with_output().unwrap();
    if output.status.success() { Ok(()) } else { Err(text(&output.stderr).trim().to_owned()) }
}

#[test]
fn nics_are_connected_and_reported() {
    inside("devices::nics_are_connected_and_reported", |sandbox| async move {
        on_host("ip link add br0 type bridge; ip addr add 10.9.0.1/24 dev br0; ip link set br0 up");
        let container = sandbox.container("1");
        let mut spec = sandbox.spec("1", MAPPED);
        let eth0 = Nic {
            hwaddr: Some("00:16:3e:00:00:01".to_owned()),
            mtu: Some(1400),
            routes: vec![("10.8.0.0".parse().unwrap(), 16)],
            ..nic("veth1", "eth0", bridge("br0"))
        };
        let mac0 = nic("", "mac0", Link::Macvlan { parent: "br0".to_owned() });
        spec.devices = named([
            ("a", Device::Nic(nic("veth2", "p2p0", Link::PointToPoint))),
            ("b", Device::Nic(eth0)),
            ("c", Device::Nic(mac0.clone())),
        ]);
        let running = start(&container, &spec);
        sh(&running, "ip addr add 10.9.0.2/24 dev eth0; ping -c 1 10.9.0.1");
        let found = inspect(&container).interfaces;
        let mut names: Vec<_> = found.iter().map(|interface| &*interface.name).collect();
        names.sort_unstable();
        assert_eq!(names, ["eth0", "lo", "mac0", "p2p0"]);
        let named = |name: &str| found.iter().find(|interface| interface.name == name).unwrap();
        let lo = named("lo");
        let eth0 = named("eth0");
        assert!(lo.loopback && lo.up && lo.addresses.len() == 2, "{found:?}");
        assert_eq!((&*eth0.hwaddr, eth0.mtu, eth0.up), ("00:16:3e:00:00:01", 1400, true));
        assert!(eth0.addresses.contains(&("10.9.0.2".parse().unwrap(), 24)), "{eth0:?}");
        assert!(eth0.counters.bytes_sent > 98 && eth0.counters.packets_received > 0, "{eth0:?}");
        assert!(on_host("ip link show veth1").contains("master br0"));
        assert!(on_host("ip route").contains("10.8.0.0/16 dev br0"));

        // After the monitor is killed, the same interfaces can be created again.
        on_host(&format!("kill -9 {}", running.monitor));
        wait_until("its end", || container.running().is_none());
        containers::wait_for_removal(&["veth1", "veth2"].map(str::to_owned));
        start(&container, &spec);
        assert_eq!(inspect(&container).interfaces.len(), 4);
        spec.devices.remove("c");
        change(&container, &spec.devices).unwrap();
        assert_eq!(inspect(&container).interfaces.len(), 3);
        let none = bridge("none");
        spec.devices.insert("d".to_owned(), Device::Nic(nic("veth4", "eth4", none)));
        let error = change(&container, &spec.devices).unwrap_err();
        assert_eq!(error, "Failed to start device \"d\": Parent device \"none\" doesn't exist");
    });
}

#[test]
fn ports_of_bridges_stay_on_the_host() {
    inside("devices::ports_of_bridges_stay_on_the_host", |sandbox| async move {
        on_host(
            "ip link add br0 type bridge; ip link add lan0 master br0 type veth peer name lan1",
        );
        let (container, running) = sandbox.start("1", MAPPED);
        let link = Link::Physical { parent: "lan0".to_owned() };
        let devices = named([("a", Device::Nic(nic("", "eth0", link)))]);
        let error = change(&container, &devices).unwrap_err();
        assert!(error.ends_with("parent device \"lan0\" as a port of \"br0\""), "{error}");
        on_host("ip link show lan0 | grep 'master br0'; ip link set lan0 nomaster");
        change(&container, &devices).unwrap();
        sh(&running, "ip link show eth0");
    });
}

#[test]
fn addresses_are_released_once_after_a_killed_monitor() {
    inside("devices::addresses_are_released_once_after_a_killed_monitor", |sandbox| async move {
        on_host("ip link add lan0 type veth peer name lan1; ip link set lan0 up");
        // The kernel may lack IPVLAN, so the test adds the record and the settings of the host.
        let answer = |address: &str| {
            on_host(&format!("ip route replace {address} dev lo"));
            on_host(&format!("ip neigh replace proxy {address} dev lan0"));
        };
        let start_with = |id: &str, addresses: &[&str]| {
            let (container, running) = sandbox.start(id, MAPPED);
            addresses.iter().copied().for_each(answer);
            let addresses =
                addresses.iter().map(|address| (address.parse().unwrap(), 32)).collect();
            let families = vec![IpvlanFamily { addresses, gateway: None, table: None }];
            let link =
                Link::Ipvlan(Ipvlan { parent: "lan0".to_owned(), is_routed: true, families });
            let record = serde_json::to_vec(&named([("a", Device::Nic(nic("", "eth0", link)))]));
            fs::write(container.directory().join("devices"), record.unwrap()).unwrap();
            (container, running)
        };
        let settings = |address| on_host("ip route; ip neigh show proxy").matches(address).count();
        let (container, running) = start_with("1", &["10.9.0.2", "10.9.0.3"]);
        assert!(!container.has_leftovers());
        on_host(&format!("kill -9 {}", running.monitor));
        wait_until("its end", || container.running().is_none());
        start_with("2", &["10.9.0.3"]);
        assert!(container.has_leftovers());
        container.release_leftovers().unwrap();
        assert_eq!(["10.9.0.2", "10.9.0.3"].map(settings), [0, 2]);

        answer("10.9.0.2");
        assert!(!container.has_leftovers());
        container.release_leftovers().unwrap();
        assert_eq!(settings("10.9.0.2"), 2);
    });
}

#[test]
fn disks_and_device_files_are_mounted() {
    inside("devices::disks_and_device_files_are_mounted", |sandbox| async move {
        let source = sandbox.path("a disk");
        fs::create_dir(&source).unwrap();
        fs::write(source.join("file"), "text").unwrap();
        let container = sandbox.container("1");
        let mut spec = sandbox.spec("1", MAPPED);
        let node = Node {
            path: "/dev/my/zero".into(),
            block: false,
            major: 1,
            minor: 5,
            mode: 0o640,
            uid: 3,
            gid: 4,
        };
        let shifted = Disk { shift: true, ..disk(source.clone(), "/mnt/shifted disk") };
        let plain = Disk { readonly: true, ..disk(source.clone(), "/mnt/plain") };
        spec.devices = named([
            ("a", Device::Disk(shifted)),
            ("b", Device::Disk(plain)),
            ("c", Device::Disk(disk(source.join("file"), "/etc/file"))),
            ("d", Device::Node(node)),
        ]);
        spec.settings = vec![containers::Setting::environment("A", "b").unwrap()];
        spec.nesting = true;
        let running = start(&container, &spec);
        let owners = "cd /mnt; stat -c %u 'shifted disk/file' plain/file; cat /etc/file";
        assert_eq!(sh(&running, owners), "0\n65534\ntext");
        sh(&running, "touch '/mnt/shifted disk/new'; ! touch /mnt/plain/new 2>/dev/null");
        assert_eq!(sh(&running, "stat -c '%a %u %g' /dev/my/zero"), "640 3 4");
        assert_eq!(sh(&running, "head -c 3 /dev/my/zero | wc -c"), "3");
        assert_eq!(sh(&running, "tr '\\0' '\\n' </proc/1/environ | sort"), "A=b\ncontainer=lxc");
    });
}

#[test]
fn routed_interfaces_and_proxies_carry_traffic() {
    inside("devices::routed_interfaces_and_proxies_carry_traffic", |sandbox| async move {
        let container = sandbox.container("1");
        let mut spec = sandbox.spec("1", MAPPED);
        let routes = |address: &str, host: &str| Routes {
            addresses: vec![address.parse().unwrap()],
            host: host.parse().unwrap(),
            is_gateway: true,
            table: Some(77),
        };
        let families = vec![routes("192.0.2.5", "169.254.0.1"), routes("2001:db8::5", "fe80::1")];
        let routed = nic("veth1", "eth0", Link::Routed { parent: None, families });
        let tcp = |address: &str| Address::Tcp(address.parse().unwrap());
        let proxy = Proxy {
            listens_on: Side::Host,
            routes: vec![(tcp("127.0.0.1:8080"), tcp("127.0.0.1:80"))],
            header: false,
            socket: (0, 0, 0o600),
            user: (0, 0),
            interface: None,
        };
        spec.devices = named([("a", Device::Nic(routed)), ("b", Device::Proxy(proxy.clone()))]);
        let running = start(&container, &spec);
        sh(&running, "echo text >/tmp/file; httpd -p 80 -h /tmp; ping -c 1 169.254.0.1");
        assert!(on_host("ip route show table 77").contains("192.0.2.5 dev veth1"));
        on_host("ip addr add 2001:db8::1/128 dev lo; busybox ping -c 1 2001:db8::5");
        let download = "busybox wget -q -O - http://127.0.0.1:8080/file";
        assert_eq!(on_host(download), "text");

        let file = sandbox.path("socket").display().to_string();
        let inside = Proxy {
            listens_on: Side::Container,
            routes: vec![(Address::Unix("/tmp/socket".to_owned()), Address::Unix(file.clone()))],
            ..proxy.clone()
        };
        let files = Proxy { routes: vec![(Address::Unix(file), tcp("127.0.0.1:80"))], ..proxy };
        spec.devices.insert("c/1".to_owned(), Device::Proxy(files));
        spec.devices.insert("c/2".to_owned(), Device::Proxy(inside));
        change(&container, &spec.devices).unwrap();
        let socket = sandbox.path("1/tmp/socket");
        let download = format!("curl -sS --unix-socket {} http://host/file", socket.display());
        assert_eq!(on_host(&download), "text");
        container.kill().unwrap();
        wait_until("its end", || container.running().is_none());
        assert!(!sandbox.path("socket").exists());
        assert_eq!(on_host("ls /sys/class/net"), "lo");
    });
}

/// Devices of running containers change completely or not at all.
#[test]
fn devices_of_running_containers_change() {
    inside("devices::devices_of_running_containers_change", |sandbox| async move {
        let source = sandbox.path("disk");
        fs::create_dir(&source).unwrap();
        for (id, ids) in [("1", Ids::Privileged), ("2", MAPPED)] {
            let (container, running) = sandbox.start(id, ids);
            let zero = Node {
                path: "/dev/zero2".into(),
                block: false,
                major: 1,
                minor: 5,
                mode: 0o666,
                uid: 0,
                gid: 0,
            };
            let mut wanted = named([
                ("disk", Device::Disk(disk(source.clone(), "/srv/a/b"))),
                ("eth0", Device::Nic(nic("veth1", "eth0", Link::PointToPoint))),
                ("zero", Device::Node(zero)),
            ]);
            change(&container, &wanted).unwrap();
            assert_eq!(container.devices(), wanted);
            let check = "stat -c %u /srv/a; grep -c ' /srv/a/b ' /proc/self/mountinfo;
                head -c 3 /dev/zero2 | wc -c; ls /sys/class/net";
            assert_eq!(sh(&running, check), "0\n1\n3\neth0\nlo");

            // Nothing of a change remains if one device fails.
            let missing = Device::Disk(disk("/none".into(), "/srv/z"));
            let mut failing = wanted.clone();
            failing.remove("eth0");
            failing.insert("z".to_owned(), missing);
            let error = change(&container, &failing).unwrap_err();
            assert_eq!(error, "Failed to start device \"z\": Missing source path \"/none\"");
            assert_eq!(sh(&running, check), "0\n1\n3\neth0\nlo");

            wanted.clear();
            change(&container, &wanted).unwrap();
            let gone = "grep /srv /proc/self/mountinfo || :; ls /dev/zero2 || :; ls /sys/class/net";
            assert_eq!(sh(&running, gone), "lo");
            assert!(fs::read_dir("/sys/class/net").unwrap().count() <= 1);
        }
    });
}

#[test]
fn devices_are_created_with_the_rights_of_root() {
    inside("devices::devices_are_created_with_the_rights_of_root", |sandbox| async move {
        let source = sandbox.path("disk");
        on_host(&format!("mkdir -m 755 {0}; echo text >{0}/file", source.display()));

        let container = sandbox.container("1");
        let mut spec = sandbox.spec("1", MAPPED);
        let home = spec.root.join("users/u");
        on_host(&format!("mkdir -p -m 700 {0}; chown 1000:1000 {0}", home.display()));

        let zero = Node {
            path: "/users/u/zero".into(),
            block: false,
            major: 1,
            minor: 5,
            mode: 0o666,
            uid: 0,
            gid: 0,
        };
        let target = Address::Unix(sandbox.path("target").display().to_string());
        let proxy = Proxy {
            listens_on: Side::Container,
            routes: vec![(Address::Unix("/users/u/socket".to_owned()), target)],
            header: false,
            socket: (1000, 100, 0o600),
            user: (0, 0),
            interface: None,
        };
        spec.devices = named([
            ("cold", Device::Disk(disk(source.clone(), "/users/u/cold"))),
            ("socket", Device::Proxy(proxy)),
            ("zero", Device::Node(zero)),
        ]);
        let running = start(&container, &spec);

        spec.devices.insert("hot".to_owned(), Device::Disk(disk(source.clone(), "/users/u/a/hot")));
        change(&container, &spec.devices).unwrap();
        let check = "cd /users/u; cat cold/file a/hot/file; stat -c %u:%g a socket; test -c zero";
        assert_eq!(sh(&running, check), "text\ntext\n0:0\n1000:100");

        // The container's root cannot write to a directory of the host's root.
        sh(&running, "ln -s /users/u/cold /link");
        spec.devices.insert("link".to_owned(), Device::Disk(disk(source.clone(), "/link/new")));
        let error = change(&container, &spec.devices).unwrap_err();
        assert!(error.contains("Permission denied"), "{error}");
        assert!(!source.join("new").exists());

        change(&container, &Devices::new()).unwrap();
        assert_eq!(sh(&running, "ls /users/u"), "a\ncold");
    });
}

/// Returns a loop device for a new file. The kernel removes the device when it is closed.
fn loop_device(file: &Path) -> fs::File {
    fs::write(file, format!("{:4096}", "secret\n")).unwrap();
    let device = on_host(&format!("losetup --find --show {}", file.display()));
    let open = fs::File::open(&device).unwrap();
    on_host(&format!("losetup --detach {device}"));
    open
}

/// Images and backups can contain device files, and root in a container may remount its file systems.
#[test]
fn device_files_in_volumes_are_unusable() {
    inside("devices::device_files_in_volumes_are_unusable", |sandbox| async move {
        let open = loop_device(&sandbox.path("image"));
        let number = open.metadata().unwrap().rdev();
        let major = rustix::fs::major(number);
        let minor = rustix::fs::minor(number);
        let add_node = |folder: &Path| {
            let folder = folder.display();
            on_host(&format!("mkdir -p {folder}; mknod -m 666 {folder}/node b {major} {minor}"))
        };
        let volume = sandbox.path("volume");
        add_node(&volume);
        let mounted = |path, readonly| {
            Device::Disk(Disk { shift: true, readonly, ..disk(volume.clone(), path) })
        };
        let node = Node {
            path: "/dev/given".into(),
            block: true,
            major,
            minor,
            mode: 0o600,
            uid: 0,
            gid: 0,
        };
        for (id, ids) in [("1", MAPPED), ("2", Ids::Shifted { base: 2_000_000, count: 65_536 })] {
            let container = sandbox.container(id);
            let mut spec = sandbox.spec(id, ids);
            add_node(&spec.root);
            if let Ids::Shifted { base, .. } = ids {
                containers::shift(&spec.root, 0, base).unwrap();
            }
            spec.nesting = true;
            spec.devices = named([
                ("cold", mounted("/cold", false)),
                ("given", Device::Node(node.clone())),
                ("zero", Device::Disk(disk("/dev/zero".into(), "/dev/zero2"))),
            ]);
            let running = start(&container, &spec);
            spec.devices.insert("hot".to_owned(), mounted("/hot", true));
            change(&container, &spec.devices).unwrap();
            for path in ["/", "/cold", "/hot"] {
                let script = format!(
                    "test -b {path}/node && {{ mount -o remount,bind,rw,dev {path} || :; head -n 1 {path}/node; }} 2>&1 | tail -n 1"
                );
                let output = sh(&running, &script);
                assert!(output.ends_with("node: Permission denied"), "{ids:?} {path}: {output}");
            }
            sh(&running, "touch /file /cold/file && ! touch /hot/file");
            assert_eq!(
                sh(&running, "head -n 1 /dev/given; head -c 3 /dev/zero2 | wc -c"),
                "secret\n3"
            );
            // A nested container mounts parts of the volumes.
            sh(
                &running,
                "unshare -Urm sh -ec 'mount --bind /cold /tmp; mount -o remount,bind,ro,nodev /tmp; ls /tmp/file'",
            );
            let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
            assert!(!mounts.contains(&spec.root.display().to_string()), "{mounts}");
        }
    });
}
