//! The unfinished rotation of the members' authority, and the progress of each member.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use crate::tls::{Authority, RotationStep};
use base::id::MemberId;

/// An unfinished rotation.
pub struct Rotation {
    /// The new authority.
    pub authority: Authority,
    /// The progress of all members, sorted by name.
    pub members: Vec<MemberProgress>,
}

/// The progress of one member.
pub struct MemberProgress {
    /// Its node id.
    pub node: MemberId,
    /// Its name.
    pub name: String,
    /// The last step that it has recorded.
    pub step: RotationStep,
    /// The SHA-256 of its replica's public key, once it has recorded a step.
    pub key_fingerprint: Option<String>,
}

/// Returns the unfinished rotation, if there is one.
pub fn get(tx: &mut Tx<'_>) -> Result<Option<Rotation>> {
    let row = tx.fetch_optional(sqlx::query_as("SELECT certificate, key FROM key_rotation"));
    let Some((certificate, key)) = row.context("read the new authority")? else { return Ok(None) };
    let rows = "SELECT id, name, step, key_fingerprint
        FROM nodes LEFT JOIN key_rotation_members ON node_id = id ORDER BY name";
    let rows: Vec<(MemberId, String, Option<i64>, Option<String>)> =
        tx.fetch_all(sqlx::query_as(rows)).context("read the progress of the key rotation")?;
    let members = rows.into_iter().map(|(node, name, step, key_fingerprint)| {
        let step = match step {
            Some(1) => RotationStep::Trusted,
            Some(2) => RotationStep::Presented,
            Some(3) => RotationStep::Finished,
            _ => RotationStep::Pending,
        };
        MemberProgress { node, name, step, key_fingerprint }
    });
    let authority = Authority::from_pem(certificate, key)?;
    Ok(Some(Rotation { authority, members: members.collect() }))
}

/// Begins a rotation, which replaces an unfinished one.
pub fn begin(tx: &mut Tx<'_>, new: &Authority) -> Result<()> {
    end(tx)?;
    let insert = sqlx::query("INSERT INTO key_rotation (one, certificate, key) VALUES (1, ?, ?)");
    let insert = insert.bind(&new.key_pair().certificate).bind(new.key_pair().secret_key());
    tx.execute(insert).context("store the new authority").map(drop)
}

/// Records a member's step towards the authority `new`, unless another rotation has begun since.
pub fn record(
    tx: &mut Tx<'_>,
    new: &Authority,
    node: MemberId,
    key_fingerprint: &str,
    step: RotationStep,
) -> Result<()> {
    let replace = "REPLACE INTO key_rotation_members (node_id, step, key_fingerprint)
        SELECT ?, ?, ? FROM key_rotation WHERE certificate = ?";
    let replace = sqlx::query(replace)
        .bind(node)
        .bind(step as i64)
        .bind(key_fingerprint)
        .bind(&new.key_pair().certificate);
    tx.execute(replace).context("record the progress of the key rotation").map(drop)
}

/// Deletes the rotation.
pub fn end(tx: &mut Tx<'_>) -> Result<()> {
    for delete in ["DELETE FROM key_rotation_members", "DELETE FROM key_rotation"] {
        tx.execute(delete).context("end the key rotation")?;
    }
    Ok(())
}
