//! The rights of each kind of caller.

use std::net::SocketAddr;

use serde_json::{Value, json};
use shared_api::auth::Entitlement;

use super::Action::*;
use super::*;

const EPOCH: &str = "1970-01-01T00:00:00Z";
const ACTIONS: [Action; 10] = [
    Discover,
    Inspect,
    View,
    Operate,
    Administer,
    ReadMetrics,
    Join,
    Coordinate,
    ConfirmRemoval,
    Control,
];

fn address() -> SocketAddr {
    ([10, 0, 0, 1], 1).into()
}

fn client(fingerprint: &str, projects: Option<&[&str]>) -> Caller {
    let projects = projects.map(|names| Vec::from_iter(names.iter().map(ToString::to_string)));
    let rights = projects.map_or_else(Rights::of_admin, |names| Rights::of_operator(&names));
    let principal = Principal::of_certificate(fingerprint, "laptop", rights);
    Caller::client(Proof::Certificate(fingerprint.to_owned()), principal, address())
}

fn certificate(fingerprint: &str) -> Object {
    Object::global(EntityType::Certificate, fingerprint)
}

fn member() -> MemberCaller {
    let name = "n2".to_owned();
    let fingerprint = "m".to_owned();
    MemberCaller {
        name,
        fingerprint,
        address: address(),
        notifies: false,
        sender: None,
        is_read_only: false,
    }
}

/// Returns `+` or `-` for each of [`ACTIONS`].
fn rights(who: &Caller, entity: Entity<'_>) -> String {
    let sign = |action| if authorize(who, action, entity).is_ok() { '+' } else { '-' };
    ACTIONS.into_iter().map(sign).collect()
}

#[test]
fn each_kind_of_caller_has_only_its_rights() {
    let socket = Caller::Socket { uid: 0 };
    let address = address();
    let fingerprint = "f".to_owned();
    let forwarding = MemberCaller { sender: Some(socket.requestor()), ..member() };
    let joiner = Caller::Joiner { fingerprint: fingerprint.clone(), name: String::new(), address };
    for (who, expected) in [
        (socket, "++++++---+"),
        (Caller::Daemon, "++++++----"),
        (Caller::Member(member()), "++++++++--"),
        (Caller::Member(forwarding), "++++++----"),
        (client("a", None), "++++++----"),
        (joiner, "++----+---"),
        (Caller::Metrics { fingerprint: fingerprint.clone(), address }, "+----+----"),
        (Caller::Untrusted { fingerprint: Some(fingerprint), address }, "+-------+-"),
        (Caller::Untrusted { fingerprint: None, address }, "+---------"),
    ] {
        for entity in [Entity::Server, Entity::Project("web"), Entity::Object(&certificate("a"))] {
            assert_eq!(rights(&who, entity), expected, "{who:?} {entity:?}");
        }
    }
}

#[test]
fn restricted_clients_only_have_their_projects_and_their_certificate() {
    let who = client("a", Some(&["web"]));
    for (entity, expected) in [
        (Entity::Server, "+++-------"),
        (Entity::Project("web"), "++++-+----"),
        (Entity::Project("default"), "----------"),
        (Entity::Object(&certificate("a")), "+++-------"),
        (Entity::Object(&certificate("b")), "----------"),
    ] {
        assert_eq!(rights(&who, entity), expected, "{entity:?}");
    }
}

#[test]
fn callers_with_different_permissions_do_not_share_responses() {
    let callers = [
        client("a", None),
        client("a", Some(&[])),
        client("a", Some(&["notification"])),
        client("a", Some(&["a", "b"])),
        client("a", Some(&["a,b"])),
        // This client sees another entry of the trust list.
        client("b", Some(&["a,b"])),
        Caller::Member(member()),
        Caller::Member(MemberCaller { notifies: true, ..member() }),
    ];
    for (index, one) in callers.iter().enumerate() {
        for other in &callers[..index] {
            assert_ne!(one.audience().unwrap(), other.audience().unwrap(), "{one:?} {other:?}");
        }
    }
    assert_eq!(client("a", None).audience(), Caller::Socket { uid: 0 }.audience());
}

#[test]
fn events_name_the_daemon_like_root_on_the_socket() {
    assert_eq!(Caller::Daemon.requestor(), Caller::Socket { uid: 0 }.requestor());
}

fn holder(fingerprint: &str, object: Object, entitlement: &str) -> Caller {
    let entitlement = Entitlement::find(object.kind, entitlement).unwrap();
    let rights = Rights::from_iter([Grant { object, entitlement }]);
    let principal = Principal::of_certificate(fingerprint, "laptop", rights);
    Caller::client(Proof::Certificate(fingerprint.to_owned()), principal, address())
}

/// Returns the metadata of an event of the default project as a caller receives it.
fn received(who: &Caller, kind: &str, metadata: &Value) -> Option<Value> {
    let event =
        json!({"type": kind, "timestamp": EPOCH, "project": "default", "metadata": metadata});
    let event = serde_json::from_value(event).unwrap();
    who.view_of_event(&event).map(|event| event.metadata.clone())
}

#[test]
fn only_the_requestor_receives_the_secrets_of_a_terminal() {
    let web = Object::instance("default", "web");
    let user = holder("a", web.clone(), "can_exec");
    let operation = json!({
        "id": uuid::Uuid::nil(), "class": "websocket", "description": "", "created_at": EPOCH, "updated_at": EPOCH,
        "status": "Running", "status_code": 103, "may_cancel": false, "err": "", "requestor": user.requestor(),
        "metadata": {"fds": {"0": "secret"}, "command": ["sh"]},
    });

    for (who, expected) in [
        (user, Some(operation["metadata"].clone())),
        (client("b", None), Some(json!({"command": ["sh"]}))),
        (client("b", Some(&["default"])), Some(json!({"command": ["sh"]}))),
        (holder("b", Object::server(), "viewer"), Some(json!({}))),
        (holder("b", web, "can_exec"), None),
    ] {
        let shown = received(&who, "operation", &operation);
        assert_eq!(shown.map(|shown| shown["metadata"].clone()), expected, "{who:?}");
    }
}

#[test]
fn changes_only_reach_those_who_see_their_object() {
    let callers = [
        holder("a", Object::instance("default", "web"), "user"),
        holder("a", Object::global(EntityType::Project, "default"), "viewer"),
        client("a", Some(&["default"])),
        holder("a", Object::server(), "viewer"),
    ];
    // A caller receives nothing (`-`), the event (`+`), or the event with its context (`*`).
    for (source, expected) in [
        ("/1.0/instances/web/snapshots/first", "++*+"),
        ("/1.0/instances/other", "-+*+"),
        ("/1.0/cluster/members/n1", "--*+"),
        ("/1.0/auth/groups/ops", "---+"),
        ("/1.0/backup-targets/far/backups/1?project=default", "-+*+"),
        ("/1.0/backup-targets/far/backups/1", "--*+"),
    ] {
        let change = json!({"action": "changed", "source": source, "context": {"command": "sh"}});
        let sign = |who| match received(who, "lifecycle", &change) {
            None => '-',
            Some(shown) if shown["context"]["command"].is_null() => '+',
            Some(_) => '*',
        };
        assert_eq!(String::from_iter(callers.iter().map(sign)), expected, "{source}");
    }
}
