//! Images of applications that need no registry, and checks of their instances.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::{cluster::Cluster, flavour::Flavour, host::Host, rack::Rack, wait::wait_until};

use crate::import::script;
use crate::instances::state;

const LIMIT: Duration = Duration::from_secs(60);

/// Creates the files of an image with BusyBox, the user `app`, and its directory `/data`.
const FILES: &str = r#"rm -rf image; mkdir -p image/rootfs; cd image/rootfs
    mkdir -p bin etc data/sub tmp; chmod 1777 tmp
    cp /bin/busybox bin; chroot . /bin/busybox --install -s /bin
    printf 'root:x:0:0::/root:/bin/sh\napp:x:70:71::/srv/app:/bin/sh\n' >etc/passwd
    printf 'root:x:0:\napp:x:71:\nssl:x:101:app\n' >etc/group
    ln -s ../run/missing etc/resolv.conf
    echo seed >data/sub/seed; ln -s sub data/link; chown -hR 70:71 data; chmod 750 data
    printf 'architecture: %s\ncreation_date: 1\nproperties: {type: oci}\n' $(uname -m) >../metadata.yaml"#;

/// Runs a test on a single member with the image `app`, which has the configuration of [`server`].
pub(super) fn on_one_host(name: &str, test: impl FnOnce(&Host) -> Result<()>) -> Result<()> {
    let rack = Rack::new(name, Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;

    import(&rack.hosts[0], "app", &server())?;
    test(&rack.hosts[0])?;
    rack.finish()
}

/// Returns the configuration of a web server that runs as `app`, and ends with code 0 at SIGQUIT.
pub(super) fn server() -> Value {
    let serve =
        "trap 'echo bye; exit 0' QUIT; id >/tmp/id; env >/tmp/env; ip -4 -o address >/tmp/ip
        echo \"hello from $PWD\" >/dev/stdout; httpd -f -p 80 -h /data & wait";
    json!({
        "User": "app", "Env": ["PATH=/bin", "A=image", "B=image"], "WorkingDir": "/data",
        "Entrypoint": ["sh", "-c"], "Cmd": [serve], "StopSignal": "SIGQUIT", "Volumes": {"/data": {}},
    })
}

/// Imports an image whose file `/version` has its alias.
pub(crate) fn import(host: &Host, alias: &str, config: &Value) -> Result<()> {
    std::fs::write(host.folder.join("oci.json"), json!({"config": config}).to_string())?;
    let pack = "cd ..; cp ../oci.json .; tar -cf ../image.tar metadata.yaml oci.json rootfs";
    let import = format!("lxc image import ../image.tar --alias {alias}");
    script(host, &format!("{FILES}\necho {alias} >version\n{pack}\n{import}")).map(drop)
}

/// Checks the output of a shell script in an instance, whatever spaces separate its words.
pub(super) fn prints(host: &Host, name: &str, script: &str, wanted: &str) -> Result<()> {
    let found = host.lxc(&["exec", name, "--", "sh", "-ec", script])?;
    ensure!(found.split_whitespace().eq(wanted.split_whitespace()), "{script}: {found}");
    Ok(())
}

/// Waits until a shell script on the host succeeds.
pub(super) fn wait_for(host: &Host, script: &str) -> Result<()> {
    wait_until(script, LIMIT, || host.sh(script).ok().map(drop))
}

/// Waits until the field at a JSON pointer in the state of an instance has a value.
pub(super) fn wait_state(
    host: &Host,
    name: &str,
    field: &str,
    wanted: impl Into<Value>,
) -> Result<()> {
    let wanted = wanted.into();
    wait_until(&format!("{field} of {name} is {wanted}"), LIMIT, || {
        (state(host, name).ok()?.pointer(field) == Some(&wanted)).then_some(())
    })
}

/// Waits until an instance of the image `app` listens, and so handles its stop signal.
pub(super) fn wait_serving(host: &Host, name: &str) -> Result<()> {
    wait_for(host, &format!("lxc exec {name} -- sh -c 'netstat -ltn | grep -q :80'"))
}
