//! Parser of preseed files. Errors are worded like LXD's.

use lxd_member::error::{Error, Result};
use serde::de::IgnoredAny;
use shared_api::cluster::JoinToken;
use shared_api::init::{ClusterPreseed, Preseed};
use std::fs;
use std::io::ErrorKind;

/// Parses a preseed. An empty text gives an empty preseed.
///
/// # Errors
/// The YAML is invalid, a key is unknown, the certificate file cannot be read, or the token is invalid.
pub(super) fn parse(yaml: impl AsRef<[u8]>) -> Result<Preseed> {
    let yaml = yaml.as_ref();
    let prefix = |error: Error| error.prefix("Failed to parse the preseed");
    let checked = shared_api::yaml::from_file::<IgnoredAny>(yaml);
    checked.map_err(|error| prefix(syntax_error(&error)))?;
    let preseed = shared_api::yaml::from_file::<Preseed>(yaml);
    let mut preseed = preseed.map_err(|error| prefix(type_error(&error)))?.unwrap_or_default();
    if let Some(cluster) = &mut preseed.cluster {
        complete(cluster)?;
    }
    Ok(preseed)
}

/// Reads the certificate file, and takes the member's name and the cluster's address from the token.
fn complete(cluster: &mut ClusterPreseed) -> Result<()> {
    if !cluster.cluster_certificate_path.is_empty() {
        cluster.cluster_certificate = read_certificate(&cluster.cluster_certificate_path)?;
    }
    cluster.cluster_certificate = without_blank_lines(&cluster.cluster_certificate);
    if !cluster.cluster_token.is_empty() {
        let token = JoinToken::decode(&cluster.cluster_token);
        let token = token
            .map_err(|error| Error::invalid(format_args!("Invalid cluster join token: {error}")))?;
        let name = std::mem::replace(&mut cluster.server_name, token.server_name);
        if !name.is_empty() && name != cluster.server_name {
            let token_name = &cluster.server_name;
            crate::print_notice(format_args!(
                "The server_name \"{name}\" in the preseed is ignored: the token is for a member named \"{token_name}\""
            ));
        }
        cluster.cluster_address = token.addresses.into_iter().next().unwrap_or_default();
        // The daemon accepts a token as the password.
        cluster.cluster_password = cluster.cluster_token.trim().to_owned();
    }
    Ok(())
}

fn read_certificate(path: &str) -> Result<String> {
    fs::read_to_string(path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => Error::invalid(format_args!("Path {path} doesn't exist")),
        _ => Error::invalid(format_args!("Failed to read {path}: {error}")),
    })
}

/// Removes blank lines, which LXD's documentation adds to certificates so that YAML keeps their line breaks.
fn without_blank_lines(pem: &str) -> String {
    let lines = pem.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| format!("{line}\n")).collect()
}

fn syntax_error(error: &serde_yaml::Error) -> Error {
    Error::invalid(match split_position(error) {
        (Some(line), text) => format!("yaml: line {line}: {text}"),
        (None, text) => format!("yaml: {text}"),
    })
}

/// Rewrites an error about a key or a value to resemble LXD's message.
fn type_error(error: &serde_yaml::Error) -> Error {
    let (line, text) = split_position(error);
    let (position, message) = text.split_once(": ").unwrap_or(("", &text));
    let field = message.strip_prefix("unknown field `").or(text.strip_prefix("unknown field `"));
    let reason = match (field.and_then(|field| field.split_once('`')), text.find("struct ")) {
        (Some((field, _)), _) => {
            format!("field {field} not found in type api.{}", type_name(position))
        }
        (None, Some(name)) => format!("{}a map", &text[..name]),
        (None, None) => text,
    };
    let line = line.unwrap_or(1);
    Error::invalid(format_args!("yaml: unmarshal errors:\n  line {line}: {reason}"))
}

/// Returns the line of an error, and the error's text without its position.
fn split_position(error: &serde_yaml::Error) -> (Option<usize>, String) {
    let text = error.to_string();
    let Some(location) = error.location() else { return (None, text) };
    let line = location.line();
    let column = location.column();
    (Some(line), text.replace(&format!(" at line {line} column {column}"), ""))
}

/// Returns LXD's name for the type at a place such as `networks[0]`.
fn type_name(position: &str) -> &'static str {
    let section = position.split(['[', '.']).next().unwrap_or_default();
    match section {
        "networks" => "InitNetworksProjectPost",
        "storage_pools" => "StoragePoolsPost",
        "storage_volumes" => "InitStorageVolumesProjectPost",
        "profiles" => "ProfilesPost",
        "projects" => "ProjectsPost",
        "cluster" if position.contains("member_config") => "ClusterMemberConfigKey",
        "cluster" => "InitClusterPreseed",
        _ => "InitPreseed",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(yaml: &str) -> String {
        parse(yaml).unwrap_err().message
    }

    #[test]
    fn empty_texts_are_empty_preseeds() {
        for yaml in ["", "\n", "# comment\n", "---\n", "{}", "null", "storage_pools: null"] {
            assert_eq!(parse(yaml).unwrap(), Preseed::default(), "{yaml}");
        }
    }

    #[test]
    fn unknown_keys_are_rejected_with_lxds_message() {
        for (yaml, line, key, kind) in [
            ("foo: 1", 1, "foo", "InitPreseed"),
            ("config: {}\nnetworks:\n- name: a\n  foo: 1\n", 4, "foo", "InitNetworksProjectPost"),
            ("storage_pools:\n- foo: 1", 2, "foo", "StoragePoolsPost"),
            ("profiles: [{foo: 1}]", 1, "foo", "ProfilesPost"),
            ("projects:\n\n- foo: 1", 3, "foo", "ProjectsPost"),
            ("cluster:\n  enabled: true\n  foo: 1", 3, "foo", "InitClusterPreseed"),
            ("cluster:\n  member_config:\n  - foo: 1", 3, "foo", "ClusterMemberConfigKey"),
        ] {
            let expected = format!(
                "Failed to parse the preseed: yaml: unmarshal errors:\n  \
                 line {line}: field {key} not found in type api.{kind}"
            );
            assert_eq!(error(yaml), expected, "{yaml}");
        }
    }

    #[test]
    fn wrong_types_and_duplicate_keys_are_reported_with_their_line() {
        let mismatch = "yaml: unmarshal errors:\n  ";
        for (yaml, expected) in [
            ("profiles: {}", "line 1: profiles: invalid type: map, expected a sequence"),
            ("- a", "line 1: invalid type: sequence, expected a map"),
            ("config:\n  a: 1\n  a: 2", "line 2: config: key \"a\" already set in map"),
            ("config: {}\nconfig: {}", "line 1: duplicate field `config`"),
            (
                "cluster:\n  enabled: maybe",
                "line 2: cluster.enabled: invalid value: string \"maybe\", expected true or false",
            ),
        ] {
            let expected = format!("Failed to parse the preseed: {mismatch}{expected}");
            assert_eq!(error(yaml), expected);
        }
    }

    #[test]
    fn syntax_errors_are_reported_with_their_line() {
        for (yaml, expected) in [
            ("config: {", "line 2: did not find expected node content, while parsing a flow node"),
            ("config:\n\ta: b", "line 2: the indentation contains a tab; indent with spaces"),
            ("a: b: c", "line 1: mapping values are not allowed in this context"),
            (
                "config: {}\n---\nconfig: {}",
                "deserializing from YAML containing more than one document is not supported",
            ),
        ] {
            assert_eq!(error(yaml), format!("Failed to parse the preseed: yaml: {expected}"));
        }
    }

    #[test]
    fn indentation_errors_are_reported_with_their_line() {
        for (yaml, line) in [
            ("storage_pools:\n- name: a\n  driver: dir\n - name: b\n", 4),
            ("storage_pools:\n  - name: a\n    driver: dir\n - name: b\n", 4),
            ("storage_pools:\n  - name: a\n - name: b\n", 3),
            ("cluster:\n  member_config:\n  - entity: network\n   name: x\n", 4),
            ("cluster:\n  member_config:\n  - entity: network\n      name: x\n", 4),
            ("cluster:\n  member_config:\n   - entity: network\n  - entity: network\n", 4),
            ("cluster:\n  enabled: true\n  member_config:\n - entity: network\n", 4),
            ("networks:\n- name: a\n  config:\n   x: 1\n    y: 2\n", 5),
            ("networks:\n- name: a\n  config:\n    x: 1\n   y: 2\n", 5),
        ] {
            let error = error(yaml);
            assert!(error.contains(&format!("line {line}: ")), "{yaml}{error}");
        }
    }

    #[test]
    fn certificates_may_contain_blank_lines_or_be_read_from_a_file() {
        let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        let yaml = "cluster:\n  cluster_certificate: \"-----BEGIN CERTIFICATE-----\n\n    AAAA\n\n    -----END CERTIFICATE-----\n\n    \"\n";
        assert_eq!(parse(yaml).unwrap().cluster.unwrap().cluster_certificate, pem);
        // LXD's documentation formats certificates with sed ':a;N;$!ba;s/\n/\n\n/g'.
        let yaml = format!(
            "cluster:\n  enabled: true\n  cluster_certificate: \"{}\"\n  server_name: n2\n",
            pem.trim_end().replace('\n', "\n\n")
        );
        let cluster = parse(&yaml).unwrap().cluster.unwrap();
        assert_eq!((cluster.cluster_certificate.as_str(), &*cluster.server_name), (pem, "n2"));
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cluster.crt");
        fs::write(&path, pem).unwrap();
        let yaml = format!("cluster: {{cluster_certificate_path: {}}}", path.display());
        assert_eq!(parse(&yaml).unwrap().cluster.unwrap().cluster_certificate, pem);
        let missing = error("cluster: {cluster_certificate_path: /nonexistent}");
        assert_eq!(missing, "Path /nonexistent doesn't exist");
    }

    #[test]
    fn invalid_tokens_are_rejected() {
        let bad = error("cluster: {enabled: true, cluster_token: \"!\"}");
        assert_eq!(bad, "Invalid cluster join token: illegal base64 data at input byte 0");
    }
}
