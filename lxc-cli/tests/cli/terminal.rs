//! Control characters in the data of a server.

use serde_json::{Value, json};

use crate::program::{self, Terminal};
use crate::stub::{self, Stub};

/// Text that changes the title of a window, overwrites its line, and clears the screen with a single character.
const TEXT: &str = "a\u{1b}]0;title\u{7}\r\u{9b}2J\u{7f}z";

#[test]
fn terminals_receive_no_control_characters() {
    let stub = prepare();
    for command in [
        "profile list",
        "profile list --format compact",
        "profile list --format csv",
        "profile list --format json",
        "profile list --format yaml",
        "profile show web",
        "profile get web user.a",
        "profile show broken",
        "query /1.0/profiles/web",
        "config template show web a",
    ] {
        let line = format!("sh -c '{} {command}; echo END'", env!("CARGO_BIN_EXE_lxc"));
        let mut terminal = Terminal::start(&line, &program::lxc(&stub.socket(), &[]));
        let screen = terminal.wait_for("END").replace("\r\n", "\n");
        assert!(screen.contains("]0;title") && is_harmless(&screen), "{command}: {screen:?}");
    }
}

#[test]
fn pipes_receive_exact_data_and_harmless_tables() {
    let stub = prepare();
    let run = |command: &str| {
        let arguments = Vec::from_iter(command.split(' ').map(str::to_owned));
        let output = program::output(&mut program::lxc(&stub.socket(), &arguments), "");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    assert_eq!(run("profile get web user.a"), format!("{TEXT}\n"));
    assert_eq!(run("config template show web a"), TEXT);
    assert!(run("profile list --format csv").contains(&format!("web,\"{TEXT}\",")));
    let json = run("profile list --format json");
    let yaml = run("profile list --format yaml");
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()[0]["description"], TEXT);
    assert_eq!(shared_api::yaml::from_str::<Value>(&yaml).unwrap()[0]["description"], TEXT);
    let names = run("__complete lxc profile show w");
    assert_eq!(names.lines().count(), 1, "{names:?}");
    for text in [json, yaml, names, run("profile list"), run("profile show broken")] {
        assert!(is_harmless(&text), "{text:?}");
    }
}

fn is_harmless(text: &str) -> bool {
    !text.contains(|char: char| char.is_control() && !"\n\t".contains(char))
}

fn prepare() -> Stub {
    let stub = Stub::start();
    let profile = |name: &str| json!({"name": name, "description": TEXT, "config": {"user.a": TEXT}, "used_by": []});
    let respond = |path: &str, value: Value| {
        stub.response(&format!("GET /1.0/{path}"), "200", &stub::success(&value.to_string()));
    };
    respond("profiles?recursion=1", json!([profile("web"), profile(&format!("w{TEXT}"))]));
    respond("profiles", json!(["/1.0/profiles/web", "/1.0/profiles/w%1B%5B2J"]));
    respond("profiles/web", profile("web"));
    let error = stub::failure("400", &json!(TEXT).to_string());
    stub.response("GET /1.0/profiles/broken", "400", &error);
    stub.response("GET /1.0/instances/web/metadata/templates?path=a", "200", TEXT);
    stub
}
