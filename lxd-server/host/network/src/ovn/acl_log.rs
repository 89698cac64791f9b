//! The packets that ACLs have logged on this host, from the log of `ovn-controller`.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};

use base::limits::{ACL_LOG_BYTES_MAX, ACL_LOG_ENTRIES_MAX};
use shared_api::networks::NetworkAclLogEntry;

use super::acl_log_prefix;

/// The file that OVN's services choose, and the default of Debian's `ovn-controller --log-file`.
const FILES: [&str; 2] =
    ["/var/log/ovn/ovn-controller.log", "/var/log/openvswitch/ovn-controller.log"];

/// Longer lines describe no packets, and are read in pieces.
const LINE_BYTES_MAX: u64 = 4096;

/// Returns the latest entries of the ACL with this id, oldest first. A host without the log has none. It blocks.
pub fn read(acl: i64) -> io::Result<Vec<NetworkAclLogEntry>> {
    for path in FILES {
        let mut file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            opened => opened?,
        };
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(ACL_LOG_BYTES_MAX)))?;
        return latest(BufReader::new(file.take(ACL_LOG_BYTES_MAX)), acl);
    }
    Ok(Vec::new())
}

fn latest(mut log: impl BufRead, acl: i64) -> io::Result<Vec<NetworkAclLogEntry>> {
    let prefix = format!("name=\"{}", acl_log_prefix(acl));
    let mut entries = VecDeque::new();
    let mut line = Vec::new();
    while log.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
        // The last line can be incomplete.
        let complete = str::from_utf8(&line).ok().and_then(|text| text.strip_suffix('\n'));
        entries.extend(complete.and_then(|text| parse(text, &prefix)));
        if entries.len() > ACL_LOG_ENTRIES_MAX {
            entries.pop_front();
        }
        line.clear();
    }
    Ok(entries.into())
}

/// Parses `TIME|NUMBER|acl_log(THREAD)|LEVEL|name="NAME", verdict=ACTION, …: PROTOCOL,KEY=VALUE,…`, if the
/// part from `name` on begins with `prefix`.
fn parse(line: &str, prefix: &str) -> Option<NetworkAclLogEntry> {
    let mut columns = line.splitn(5, '|');
    let time = columns.next()?;
    let module = columns.nth(1)?;
    let text = columns.nth(1)?;
    if time.is_empty() || !module.starts_with("acl_log") || !text.starts_with(prefix) {
        return None;
    }
    let (rule, packet) = text.split_once(": ")?;
    let of_packet = |keys: &[&str]| keys.iter().find_map(|key| value(packet, key));
    Some(NetworkAclLogEntry {
        time: time.to_owned(),
        proto: packet.split(',').next()?.to_owned(),
        src: of_packet(&["nw_src", "ipv6_src"])?,
        dst: of_packet(&["nw_dst", "ipv6_dst"])?,
        src_port: value(packet, "tp_src").unwrap_or_default(),
        dst_port: value(packet, "tp_dst").unwrap_or_default(),
        icmp_type: value(packet, "icmp_type").unwrap_or_default(),
        icmp_code: value(packet, "icmp_code").unwrap_or_default(),
        action: value(rule, "verdict")?,
    })
}

/// Returns a value in a list of `KEY=VALUE`.
fn value(list: &str, key: &str) -> Option<String> {
    let mut pairs = list.split(',').filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(found, _)| *found == key).map(|(_, value)| value.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TCP: &str = "tcp,vlan_tci=0x0000,dl_src=00:16:3e:00:00:11,dl_dst=00:16:3e:00:00:13,nw_src=10.88.0.11,\
        nw_dst=10.88.0.13,nw_tos=0,nw_ecn=0,nw_ttl=64,nw_frag=no,tp_src=41262,tp_dst=80,tcp_flags=syn";
    const PING: &str = "icmp6,vlan_tci=0x0000,dl_src=00:16:3e:00:00:11,dl_dst=00:16:3e:00:00:13,ipv6_src=fd88::11,\
        ipv6_dst=fd88::13,ipv6_label=0x4c1d2,nw_tos=0,nw_ecn=0,nw_ttl=64,nw_frag=no,icmp_type=128,icmp_code=0";

    fn line(time: &str, name: &str, packet: &str) -> String {
        format!(
            "{time}|00031|acl_log(ovn_pinctrl0)|INFO|name=\"{name}\", verdict=reject, severity=info, \
             direction=to-lport: {packet}\n"
        )
    }

    #[test]
    fn only_complete_entries_of_the_acl_are_returned() {
        let lines = [
            line("1", "lxd_acl7-ingress-0", TCP),
            line("2", "lxd_acl77-ingress-0", TCP),
            line("3", "lxd_acl7-egress-1", "arp,arp_op=1"),
            line("4", "lxd_acl7-egress-1", TCP).replace("acl_log", "binding"),
            "x".repeat(3 * 4096 + 1) + "\n",
            line("5", "lxd_acl7-egress-1", PING),
            line("6", "lxd_acl7-egress-1", TCP).replace("0,tcp_flags=syn\n", ""),
        ];
        let log = [&b"\xff\n"[..], lines.concat().as_bytes()].concat();
        let expected = serde_json::json!([
            {"time": "1", "proto": "tcp", "src": "10.88.0.11", "dst": "10.88.0.13", "src_port": "41262",
                "dst_port": "80", "action": "reject"},
            {"time": "5", "proto": "icmp6", "src": "fd88::11", "dst": "fd88::13", "icmp_type": "128",
                "icmp_code": "0", "action": "reject"},
        ]);
        assert_eq!(serde_json::json!(latest(&log[..], 7).unwrap()), expected);
    }

    #[test]
    fn oldest_entries_are_dropped() {
        let entry = |number: usize| line(&number.to_string(), "lxd_acl7-ingress-0", TCP);
        let log = String::from_iter((0..ACL_LOG_ENTRIES_MAX + 2).map(entry));
        let entries = latest(log.as_bytes(), 7).unwrap();
        assert_eq!((entries.len(), entries[0].time.as_str()), (ACL_LOG_ENTRIES_MAX, "2"));
    }
}
