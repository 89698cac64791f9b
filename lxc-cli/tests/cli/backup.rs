//! The parts of `lxc backup` that transcripts cannot show: secrets, terminals and downloaded files.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::process::Output;

use serde_json::{Value, json};
use shared_api::backups::{Secrets, TargetsPost};

use crate::program::{self, Terminal};
use crate::stub::{self, Stub};

const TARGET: &str = "/1.0/backup-targets/offsite";
const OPERATION: &str = "718cda06-9e8f-4b6d-a25d-37e966cd4437";

#[test]
fn password_files_are_read_as_restic_reads_them() {
    let stub = prepare();
    let utf16 = Vec::from_iter("\u{feff}pass wörd\r\n".encode_utf16().flat_map(u16::to_le_bytes));
    let texts = ["pass wörd", "pass wörd\n", "\u{feff}pass wörd\r\n", "\n \tpass wörd \n\n"];
    for bytes in texts.map(str::as_bytes).into_iter().chain([&utf16[..]]) {
        fs::write(stub.folder().join("password"), bytes).unwrap();
        succeed(&stub, "target add offsite /srv --password-file password", "");
        assert_eq!(sent_secrets(&stub).password, "pass wörd", "{bytes:?}");
    }
    fs::write(stub.folder().join("password"), b"pass w\xf6rd").unwrap();
    let error = fail(&stub, "target add offsite /srv --password-file password", "");
    assert!(error.contains("save the file as UTF-8"), "{error}");
}

#[test]
fn standard_input_has_the_secrets_without_a_file_in_order() {
    let stub = prepare();
    fs::write(stub.folder().join("key"), "id\n").unwrap();
    for (arguments, input, expected) in [
        ("s3:host/bucket", "\u{feff}one\r\ntwo\r\nthree\r\n", ["one", "two", "three", ""]),
        ("s3:host/bucket --access-key-file key", "one\nthree", ["one", "id", "three", ""]),
        ("rest:http://anna@host", "one\nthree\n", ["one", "anna", "three", ""]),
        ("rest:http://host --access-key-file key", "one\nthree\n", ["one", "id", "three", ""]),
        ("sftp:host:/lxd --ssh-key-file -", "one\r\nA\r\nB", ["one", "", "", "A\nB\n"]),
    ] {
        let output = succeed(&stub, &format!("target add offsite {arguments} --debug"), input);
        let Secrets { password, access_key, secret_key, ssh_key } = sent_secrets(&stub);
        assert_eq!([password, access_key, secret_key, ssh_key], expected, "{arguments}");
        let shown = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(shown.contains("DEBUG: POST"), "{shown}");
        assert!(["one", "two", "three"].iter().all(|secret| !shown.contains(secret)), "{shown}");
    }
    let error = fail(&stub, "target add offsite /srv", "one\ntwo\n");
    assert!(error.contains("more lines"), "{error}");
}

#[test]
fn prompts_hide_secrets_and_ask_twice_for_the_password() {
    let stub = prepare();
    let mut terminal = on_terminal(&stub, "target add offsite s3:host/bucket");
    terminal.wait_for("Enter the password of the repository: ");
    for (secret, next) in
        [("one", "again: "), ("one", "access key: "), ("two", "secret key: "), ("three", "added")]
    {
        terminal.press(&format!("{secret}\n"));
        assert!(!terminal.wait_for(next).contains(secret));
    }
    assert_eq!(terminal.wait_end(), Some(0));
    let Secrets { password, access_key, secret_key, .. } = sent_secrets(&stub);
    assert_eq!([password, access_key, secret_key], ["one", "two", "three"]);

    let mut terminal = on_terminal(&stub, "target add offsite /srv");
    terminal.wait_for("repository: ");
    terminal.press("one\n");
    terminal.wait_for("again: ");
    terminal.press("other\n");
    terminal.wait_for("The passwords differ");
    assert_eq!(terminal.wait_end(), Some(1));
    assert_eq!(stub.sent(), ["GET /1.0"]);
}

#[test]
fn a_backup_shows_a_bar_and_is_cancelled_by_ctrl_c() {
    let stub = prepare();
    let running = |metadata: Value| {
        json!({"id": OPERATION, "class": "task", "description": "", "status": "Running", "status_code": 103,
            "created_at": "2026-12-01T14:00:00Z", "updated_at": "2026-12-01T14:00:00Z", "may_cancel": true, "err": "",
            "metadata": metadata})
    };
    let operation = format!("/1.0/operations/{OPERATION}");
    let waiting = running(json!({"backup_progress": "Waiting"}));
    respond(&stub, &format!("POST {TARGET}/backups"), &waiting);
    respond(&stub, &format!("GET {operation}"), &waiting);
    respond(&stub, &format!("DELETE {operation}"), &json!({}));
    stub.response(&format!("GET {operation}/wait"), "hang", "");
    let mut terminal = on_terminal(&stub, "create offsite web db");
    terminal.wait_for("Backing up instance \"web\": Waiting");
    let transfer = json!({"transfer": {"done": 1 << 20, "total": 4 << 20}});
    respond(&stub, &format!("GET {operation}"), &running(transfer));
    assert!(terminal.wait_for("] 25% of 4.00 MiB").contains("=>"));
    terminal.press("\x03");
    assert_eq!(terminal.wait_end(), Some(130));
    let changes = stub.sent().into_iter().filter(|sent| !sent.starts_with("GET"));
    assert_eq!(Vec::from_iter(changes.skip(1)), [format!("DELETE {operation}")]);
}

#[test]
fn a_file_gets_its_mode_and_is_placed_in_a_directory() {
    let stub = prepare();
    let folder = stub.folder();
    offer(&stub, "X-LXD-type: file\r\nX-LXD-mode: 4775", "data");
    fs::create_dir(folder.join("out")).unwrap();
    for (destination, path) in [("copy", "copy"), ("copy", "copy"), ("out", "out/su")] {
        succeed(&stub, &format!("restore offsite web --file /bin/su {destination}"), "");
        assert_eq!(fs::read_to_string(folder.join(path)).unwrap(), "data");
        assert_eq!(fs::metadata(folder.join(path)).unwrap().mode() & 0o7777, 0o775);
    }
    assert_eq!(succeed(&stub, "restore offsite web --file /bin/su -", "").stdout, b"data");
    succeed(&stub, "restore offsite --database cluster.db", "");
    assert_eq!(fs::metadata(folder.join("cluster.db")).unwrap().mode() & 0o7777, 0o600);

    symlink("../other", folder.join("out/link")).unwrap();
    let error = fail(&stub, "restore offsite web --file /bin/link out", "");
    assert!(error.contains("symbolic link") && !folder.join("other").exists(), "{error}");
}

#[test]
fn a_directory_is_unpacked_without_its_prefix_and_special_files() {
    let stub = prepare();
    let mut tarball = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_ustar();
    header.set_size(4);
    header.set_mode(0o644);
    tarball.append_data(&mut header, "instance/rootfs/my files/a", &b"data"[..]).unwrap();
    header.set_size(0);
    tarball.append_data(&mut header, "instance/rootfs/my files/fifo", &b""[..]).unwrap();
    let files = json!([{"path": "/etc/a"}, {"path": "/etc/fifo", "type": "special"}]);
    respond(&stub, &format!("POST {TARGET}/files"), &files);
    let headers =
        "X-LXD-type: directory\r\nX-LXD-mode: 0750\r\nX-LXD-prefix: instance/rootfs/my%20files";
    offer(&stub, headers, &String::from_utf8(tarball.into_inner().unwrap()).unwrap());
    for (arguments, name) in [("/etc new", "new"), ("/etc/ .", "etc"), ("/ .", "web")] {
        let output = succeed(&stub, &format!("restore offsite web --file {arguments}"), "");
        assert_eq!(output.stderr, b"Warning: Left out the special file \"fifo\"\n");
        let directory = stub.folder().join(name);
        assert_eq!(fs::read_to_string(directory.join("a")).unwrap(), "data");
        assert!(!directory.join("fifo").exists());
    }
    let error = fail(&stub, "restore offsite web --file /etc .", "");
    assert_eq!(error, "Error: ./etc already exists\n");
}

fn prepare() -> Stub {
    let stub = Stub::start();
    respond(&stub, "GET /1.0", &json!({"api_extensions": ["backup_targets"]}));
    respond(&stub, "POST /1.0/backup-targets", &json!({}));
    respond(&stub, &format!("GET {TARGET}/state"), &json!([]));
    stub
}

fn respond(stub: &Stub, line: &str, metadata: &Value) {
    stub.response(line, "200", &stub::success(&metadata.to_string()));
}

/// Sets the response to downloads.
fn offer(stub: &Stub, headers: &str, body: &str) {
    stub.response(&format!("POST {TARGET}/download"), &format!("200 OK\r\n{headers}"), body);
}

/// Runs `lxc backup` in the folder of the stub.
fn run(stub: &Stub, line: &str, input: &str) -> Output {
    let arguments = Vec::from_iter(format!("backup {line}").split(' ').map(str::to_owned));
    program::output(program::lxc(&stub.socket(), &arguments).current_dir(stub.folder()), input)
}

fn succeed(stub: &Stub, line: &str, input: &str) -> Output {
    let output = run(stub, line, input);
    assert!(output.status.success(), "{line}: {output:?}");
    output
}

/// Returns the error of a command that must fail.
fn fail(stub: &Stub, line: &str, input: &str) -> String {
    let output = run(stub, line, input);
    assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn on_terminal(stub: &Stub, line: &str) -> Terminal {
    let mut program = program::lxc(&stub.socket(), &[]);
    Terminal::start(
        &format!("{} backup {line}", env!("CARGO_BIN_EXE_lxc")),
        program.env("TERM", "xterm"),
    )
}

/// Returns the secrets of the target that the last command has added.
fn sent_secrets(stub: &Stub) -> Secrets {
    let sent = stub.sent();
    let body = sent.iter().find_map(|sent| sent.strip_prefix("POST /1.0/backup-targets "));
    let request: TargetsPost = serde_json::from_str(body.expect("a request")).expect("JSON");
    request.settings.secrets
}
