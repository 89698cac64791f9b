//! The rules of Go's documentation, with the results that LXD 5.0.2 shows.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::from_request;
use crate::certificates::CertificatesPost;
use crate::cluster::ClusterPut;
use crate::images::ImagesPost;
use crate::instances::{InstanceExecPost, InstancePost, InstanceStatePut, InstancesPost};
use crate::networks::NetworksPost;
use crate::profiles::ProfilesPost;
use crate::projects::ProjectsPost;
use crate::server::ServerPut;
use crate::storage::PoolsPost;

#[test]
fn null_means_absent_in_every_field() {
    null_is_absent::<CertificatesPost>();
    null_is_absent::<ClusterPut>();
    null_is_absent::<ImagesPost>();
    null_is_absent::<InstanceExecPost>();
    null_is_absent::<InstancePost>();
    null_is_absent::<InstanceStatePut>();
    null_is_absent::<InstancesPost>();
    null_is_absent::<NetworksPost>();
    null_is_absent::<PoolsPost>();
    null_is_absent::<ProfilesPost>();
    null_is_absent::<ProjectsPost>();
}

#[test]
fn null_is_the_zero_value_in_lists_and_maps() {
    let body = r#"{"config":{"user.a":null},"devices":{"d":null}}"#;
    let expected = json!({"config": {"user.a": ""}, "devices": {"d": {}}});
    same::<InstancesPost>(body, expected);
    assert_eq!(read::<InstanceExecPost>(r#"{"command":["a",null]}"#).command, ["a", ""]);
    // Serde decodes flattened fields itself. LXD rejects this request too, because no profile has an empty name.
    let error =
        from_request::<InstancesPost>(br#"{"profiles":["a",null]}"#).err().unwrap().to_string();
    assert!(error.contains("invalid type"), "{error}");
    assert_eq!(read::<Vec<u32>>("[null,1]"), [0, 1]);
    assert_eq!(read::<ServerPut>(r#"{"config":{"a":null}}"#).config["a"], Value::Null);
}

#[test]
fn names_of_fields_match_in_any_case_and_keys_stay_as_they_are() {
    let body = r#"{"NAME":"a","Ephemeral":true,"Config":{"user.A":"1","user.a":"2"},
        "Source":{"TYPE":"none"},"unknown":[1]}"#;
    let expected = json!({"name": "a", "ephemeral": true, "source": {"type": "none"},
        "config": {"user.A": "1", "user.a": "2"}});
    same::<InstancesPost>(body, expected);
}

#[test]
fn last_repetition_counts_and_objects_of_a_field_are_merged() {
    let body = r#"{"name":"a","Name":"b","description":"d","description":null,
        "config":{"user.a":"1","user.a":"2"},"config":{"user.b":"3"},
        "devices":{"d":{"type":"none","x":"y"}},"devices":{"d":{"type":"none"},"e":{}},
        "source":{"type":"copy"},"source":{"source":"c"},"profiles":["a","b"],"profiles":["c"]}"#;
    let expected = json!({"name": "b", "description": "d", "config": {"user.a": "2", "user.b": "3"},
        "devices": {"d": {"type": "none"}, "e": {}}, "source": {"type": "copy", "source": "c"},
        "profiles": ["c"]});
    same::<InstancesPost>(body, expected);
}

#[test]
fn invalid_characters_are_replaced() {
    let body = b"\"\\ud800a\xff \\udc00 \\ud83d\\ude00 \\\\ud800 \\n\"";
    let expected = "\u{fffd}a\u{fffd} \u{fffd} \u{1f600} \\ud800 \n";
    assert_eq!(from_request::<String>(body).unwrap(), expected);
}

#[test]
fn text_around_the_document_is_ignored() {
    for body in ["{\"name\":\"a\"} junk", "{\"name\":\"a\"}{\"x\"", "\u{feff}{\"name\":\"a\"}\r\n"]
    {
        assert_eq!(read::<ProfilesPost>(body).name, "a", "{body}");
    }
}

#[test]
fn errors_name_the_field() {
    for (body, expected) in [
        (r#"{"width":1.0}"#, "width: invalid type: floating point `1.0`, expected i64"),
        (r#"{"user":"0"}"#, "user: invalid type: string \"0\", expected u32"),
        (r#"{"user":-1}"#, "user: invalid value: integer `-1`, expected u32"),
        (r#"{"command":["a",1]}"#, "command[1]: invalid type: integer `1`, expected a string"),
        (
            r#"{"environment":{"A":1}}"#,
            "environment.A: invalid type: integer `1`, expected a string",
        ),
        ("[]", "invalid type: sequence, expected an object"),
        ("", "EOF while parsing a value at line 1 column 0"),
        ("{\"cwd\":\"\\", "EOF while parsing a string at line 1 column 9"),
        (&"[".repeat(100_000), "recursion limit exceeded at line 1 column 128"),
    ] {
        let error = from_request::<InstanceExecPost>(body.as_bytes()).unwrap_err();
        assert_eq!(error.to_string(), expected);
    }
}

#[test]
fn messages_of_members_keep_their_enums_and_numeric_keys() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Message {
        Unit,
        Pair(u8, Option<String>),
        Map(BTreeMap<i64, bool>),
        Fields { limit: Option<u64> },
    }
    let map = Message::Map([(-1, true), (2, false)].into());
    let sent = vec![Message::Unit, Message::Pair(1, None), map, Message::Fields { limit: None }];
    assert_eq!(read::<Vec<Message>>(&json!(sent).to_string()), sent);
}

/// With the feature `raw_value`, which axum enables, serde_json parses the text under this name as another document.
#[test]
fn documents_within_texts_do_not_escape_the_limit_of_depth() {
    let wrap = |inner: String, _| {
        let text = format!("{}{inner}{}", "[".repeat(120), "]".repeat(120));
        json!({ "$serde_json::private::RawValue": text }).to_string()
    };
    let body = (0..3).fold("1".to_owned(), wrap);

    assert!(!matches!(from_request(body.as_bytes()), Ok(Value::Array(_))));
}

fn read<T: DeserializeOwned>(body: &str) -> T {
    from_request(body.as_bytes()).unwrap()
}

fn same<T: DeserializeOwned + Debug + PartialEq>(body: &str, expected: Value) {
    assert_eq!(read::<T>(body), serde_json::from_value(expected).unwrap());
}

/// Checks a request that is `null` itself, and one in which all fields at any depth are `null`.
fn null_is_absent<T: DeserializeOwned + Serialize + Debug + Default + PartialEq>() {
    assert_eq!(read::<T>("null"), T::default());
    assert_eq!(read::<T>(&nulls(&json!(T::default())).to_string()), T::default());
}

fn nulls(value: &Value) -> Value {
    let fields = value.as_object().into_iter().flatten();
    let fields: serde_json::Map<_, _> =
        fields.map(|(name, value)| (name.clone(), nulls(value))).collect();
    if fields.is_empty() { Value::Null } else { fields.into() }
}
