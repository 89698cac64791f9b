//! Addresses of network interfaces and members, and the other identities of instances, which are stored as configuration keys.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::InstanceId;
use shared_api::instances::identity::Kind;
use sqlx::{AssertSqlSafe, Row};
use std::collections::HashSet;
use std::net::IpAddr;

/// The key with the address of a member in a network.
pub const MEMBER_KEY: &str = "volatile.network.ipv4.address";

/// An instance or a member that has addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    Instance(InstanceId),
    Member(u64),
}

/// Returns all addresses of a family (`ipv4` or `ipv6`) that are assigned automatically or fixed, except those of `owner`.
pub fn used(tx: &mut Tx<'_>, family: &'static str, owner: Owner) -> Result<HashSet<IpAddr>> {
    let (instance, member) = match owner {
        Owner::Instance(id) => (id.get(), 0),
        Owner::Member(id) => (0, id.cast_signed()),
    };
    // SQLite only uses the index of the addresses if the pattern is a literal.
    let select = sqlx::query(AssertSqlSafe(format!(
        "SELECT value FROM instances_config
            WHERE key GLOB 'volatile.*.{family}.address' AND instance_id <> ?1
        UNION ALL SELECT value FROM instances_devices_config
            JOIN instances_devices ON id = instance_device_id
            WHERE key = '{family}.address' AND instance_id <> ?1
        UNION ALL SELECT value FROM profiles_devices_config WHERE key = '{family}.address'
        UNION ALL SELECT value FROM networks_config WHERE key = ?3 AND node_id <> ?2",
    )));
    let rows = tx.fetch_all(select.bind(instance).bind(member).bind(MEMBER_KEY));
    let rows = rows.context("read the addresses")?;
    Ok(rows.iter().filter_map(|row| row.get::<&str, _>(0).parse().ok()).collect())
}

/// Deletes the addresses of members in networks.
pub fn delete_of_members(tx: &mut Tx<'_>) -> Result<()> {
    let delete = sqlx::query("DELETE FROM networks_config WHERE key = ?").bind(MEMBER_KEY);
    tx.execute(delete).map(drop).context("delete the addresses of members")
}

/// Returns whether another instance has an address on the same network.
pub fn is_used(
    tx: &mut Tx<'_>,
    instance: InstanceId,
    address: &str,
    network: &str,
) -> Result<bool> {
    let select = sqlx::query(
        "SELECT 1 FROM instances_config
            WHERE key GLOB 'volatile.*.ipv4.address' AND value = ?2 AND instance_id <> ?1
                AND EXISTS (SELECT 1 FROM networks WHERE name = ?3)
        UNION ALL SELECT 1 FROM instances_devices_config AS own
            JOIN instances_devices ON id = instance_device_id
            WHERE key = 'ipv4.address' AND value = ?2 AND instance_id <> ?1
                AND EXISTS (SELECT 1 FROM instances_devices_config
                    WHERE instance_device_id = own.instance_device_id
                        AND key IN ('network', 'parent') AND value = ?3)",
    );
    let found = tx.fetch_optional(select.bind(instance).bind(address).bind(network));
    Ok(found.context("look for an address")?.is_some())
}

/// Returns the ids of the other instances that have an identity in a volatile key, in a device or in a profile.
pub fn holders(
    tx: &mut Tx<'_>,
    instance: InstanceId,
    kind: Kind,
    value: &str,
) -> Result<Vec<InstanceId>> {
    let devices = |key: &str| {
        format!(
            "SELECT instance_id FROM instances_config
                WHERE key GLOB 'volatile.*.{key}' AND value IN (?2, lower(?2), upper(?2))
            UNION SELECT instance_id FROM instances_devices_config
                JOIN instances_devices ON id = instance_device_id
                WHERE key = '{key}' AND lower(value) = lower(?2)
            UNION SELECT instance_id FROM profiles_devices_config
                JOIN profiles_devices ON id = profile_device_id JOIN instances_profiles USING (profile_id)
                WHERE key = '{key}' AND lower(value) = lower(?2)"
        )
    };
    let all = match kind {
        Kind::Mac => devices("hwaddr"),
        Kind::Ip => format!("{} UNION {}", devices("ipv4.address"), devices("ipv6.address")),
        Kind::Interface => devices("host_name"),
        Kind::Uuid => "SELECT instance_id FROM instances CROSS JOIN instances_config
            ON instance_id = id AND key = 'volatile.uuid' WHERE value = ?2"
            .to_owned(),
    };
    let select = AssertSqlSafe(format!("SELECT instance_id FROM ({all}) WHERE instance_id <> ?1"));
    tx.fetch_all(sqlx::query_scalar(select).bind(instance).bind(value))
        .context("look for instances with the same identity")
}
