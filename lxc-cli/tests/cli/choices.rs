//! Commands that ask or check before they replace data.

use serde_json::{Value, json};

use crate::program::{self, Terminal};
use crate::stub::{self, Stub};

const WEB: &str = "/1.0/instances/web";

#[test]
fn a_restore_asks_at_a_terminal_whether_it_overwrites_volumes() {
    let stub = prepare();
    for (answer, mode) in [("yes", Some("all-exclusive")), ("n", Some("root")), ("", None)] {
        let line = format!("{} restore web first", env!("CARGO_BIN_EXE_lxc"));
        let mut terminal = Terminal::start(&line, &program::lxc(&stub.socket(), &[]));
        terminal.wait_for("Also restore the attached volumes (data), which overwrites them?");
        terminal.press(&format!("{answer}\n"));
        assert_eq!(terminal.wait_end(), Some(i32::from(mode.is_none())), "{answer}");

        let modes = bodies(&stub, &format!("PUT {WEB} "), "/restore_disk_volumes_mode");
        assert_eq!(modes, Vec::from_iter(mode), "{answer}");
    }
}

#[test]
fn a_restore_without_a_terminal_names_the_flag() {
    let stub = prepare();
    let error = run(&stub, "restore web first").unwrap_err();
    assert!(error.contains("--disk-volumes all-exclusive overwrites them"), "{error}");
    assert_eq!(changes(&stub), [""; 0]);
}

#[test]
fn the_copy_of_a_snapshot_demands_the_volumes_of_that_moment() {
    let stub = prepare();
    run(&stub, "copy web/first old").unwrap();
    let modes = bodies(&stub, "POST /1.0/instances ", "/source/disk_volumes_mode");
    assert_eq!(modes, ["all-exclusive"]);
}

#[test]
fn a_rebuild_only_stops_its_instance_after_the_check() {
    let stub = prepare();
    run(&stub, "rebuild --empty --force web").unwrap();
    assert_eq!(changes(&stub), ["/rebuild-check", "/state", "/rebuild"]);

    let full = stub::failure("400", r#""No space left""#);
    stub.response(&format!("POST {WEB}/rebuild-check"), "400", &full);
    let error = run(&stub, "rebuild --empty --force web").unwrap_err();
    assert_eq!(error, "Error: The instance was not stopped: No space left\n");
    assert_eq!(changes(&stub), ["/rebuild-check"]);
}

/// Returns a server with the running instance `web`, whose snapshot `first` includes the volume `data`.
fn prepare() -> Stub {
    let stub = Stub::start();
    let respond = |line: &str, metadata: Value| {
        stub.response(line, "200", &stub::success(&metadata.to_string()));
    };
    respond("GET /1.0", json!({"api_extensions": shared_api::extensions::ALL}));
    respond("GET /1.0/storage-pools/local/volumes/custom/data", json!({}));

    let disk = json!({"type": "disk", "pool": "local", "source": "data", "path": "/srv"});
    let keys = json!({"volatile.attached_volumes": r#"{"srv":"first"}"#});
    let recorded = include_str!("../../../shared-api/tests/recorded/instance.json");
    let mut instance = serde_json::from_str::<Value>(recorded).expect("JSON")["metadata"].take();
    instance["status_code"] = 103.into();
    respond(&format!("GET {WEB}"), instance.clone());

    let mut snapshot = instance;
    snapshot["expires_at"] = snapshot["created_at"].clone();
    snapshot["size"] = 0.into();
    snapshot["config"] = keys;
    snapshot["expanded_devices"] = json!({"srv": disk});
    respond(&format!("GET {WEB}/snapshots/first"), snapshot);

    let started = include_str!("../../../shared-api/tests/recorded/operation-instance.json");
    for line in
        ["POST ", "PUT /web", "PUT /web/state", "POST /web/rebuild", "POST /web/rebuild-check"]
    {
        stub.response(&line.replace(' ', " /1.0/instances"), "202", started);
    }
    let ended = include_str!("../../../shared-api/tests/recorded/operation-success.json");
    stub.response("GET /1.0/operations/90822aeb-b570-489f-9532-05648a4de362/wait", "200", ended);
    stub
}

/// Runs a command without a terminal, and returns its error if it fails.
fn run(stub: &Stub, line: &str) -> Result<(), String> {
    let arguments = Vec::from_iter(line.split(' ').map(str::to_owned));
    let output = program::output(&mut program::lxc(&stub.socket(), &arguments), "");
    if output.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into())
    }
}

/// Returns the paths of the requests other than GET, below that of the instance.
fn changes(stub: &Stub) -> Vec<String> {
    let changes = stub.sent().into_iter().filter(|sent| !sent.starts_with("GET "));
    changes.filter_map(|sent| Some(sent.split(' ').nth(1)?.replace(WEB, ""))).collect()
}

/// Returns a field of the bodies of the requests that begin with a text.
fn bodies(stub: &Stub, start: &str, pointer: &str) -> Vec<Value> {
    let field = |body: &str| serde_json::from_str::<Value>(body).ok()?.pointer(pointer).cloned();
    stub.sent().iter().filter_map(|sent| field(sent.strip_prefix(start)?)).collect()
}
