//! Requests from joiners: acceptance, activation, keepalives and abandoned joins.
//!
//! Until its activation, the joiner is a row in state "joining" that gets a replica and no role. If the joiner dies,
//! the leader cancels the join (see `leader/joiners.rs`).

use super::key_rotation;
use crate::cluster::{self, Accept, Accepted};
use base::failpoint::reached;
use base::id::MemberId;
use base::{clock, limits};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::db::tables::members::{self, Member};
use lxd_member::db::tables::tokens::{self, End, Join};
use lxd_member::db::tables::{certificates, groups};
use lxd_member::db::{self, Tx};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::lookup;
use lxd_member::release;
use lxd_member::tls::Membership;
use lxd_resources::everywhere::ObjectKind;
use lxd_resources::networks::Networks;
use lxd_resources::pools::Pools;
use shared_api::name::MemberName;
use shared_api::paths;
use std::collections::BTreeMap;

/// Assigns a node id to the joiner with this certificate, and returns its replica's certificate and the cluster's keys.
/// A repeated request gets another id.
pub async fn accept(ctx: &Context, fingerprint: &str, request: &Accept) -> Result<Accepted> {
    let name: MemberName = request.name.parse().map_err(Error::invalid)?;
    check_versions(request.schema, request.api)?;
    let key = STANDARD.decode(&request.public_key).context("read the joiner's key")?;

    let until = expiry(clock::now())?;
    let id = db::new_id();
    let write = ctx.db.write_idempotent(|tx| {
        let name = name.as_str();
        let join = current(tx, fingerprint)?;
        if !join.name.is_empty() && join.name != name {
            return Err(Error::forbidden("No matching cluster join operation found"));
        }
        key_rotation::require_finished(tx)?;

        // An earlier request, whose answer may have been lost, has already added a row.
        if let Some(former) = join.node {
            members::remove(tx, former)?;
        }

        let given = match join.token {
            Some(token) => tokens::config(tx, token)?,
            None => BTreeMap::new(),
        };
        let node = insert_joiner(tx, request, name)?;
        if let Some(domain) = given.get(tokens::FAILURE_DOMAIN) {
            members::set_failure_domain(tx, node, domain.as_str(), id)?;
        }
        if given.contains_key(tokens::WITNESS) {
            members::make_witness(tx, node)?;
        } else {
            Pools::RULES.add_member(tx, node, &request.storage_pools)?;
            Networks::RULES.add_member(tx, node, &request.networks)?;
        }
        groups::assign(tx, node, &tokens::groups(&given))?;

        tokens::set_node(tx, fingerprint, node)?;
        tokens::renew(tx, fingerprint, until)?;
        Ok((node, members::list(tx)?))
    });
    let (node, members) = write.await?;
    reached("member: accepted");

    acceptance(ctx, node, &key, members)
}

/// Returns the certificates, keys and addresses for a replica with this id and public key.
pub(in crate::cluster) fn acceptance(
    ctx: &Context,
    node: MemberId,
    key: &[u8],
    members: Vec<members::Member>,
) -> Result<Accepted> {
    let replica = ctx.node.replica();
    let keys = replica.keys();
    let membership = Membership { node, ..replica.membership.clone() };
    let cluster = replica.cluster.as_ref().context("find the cluster's certificate")?;
    let others = members.into_iter().filter(|member| member.state == members::State::Member);

    Ok(Accepted {
        node,
        certificate: keys.authority.sign(key, &membership)?,
        authority_certificate: keys.authority.key_pair().certificate.clone(),
        authority_key: keys.authority.key_pair().secret_key().to_owned(),
        also_trusted: keys.authority.also_trusted().to_owned(),
        cluster_certificate: cluster.certificate.clone(),
        cluster_key: cluster.secret_key().to_owned(),
        members: others
            .map(|member| cluster::MemberAddress { name: member.name, address: member.address })
            .collect(),
    })
}

/// Adds the row of a joiner, and returns its new node id.
fn insert_joiner(tx: &mut Tx<'_>, request: &Accept, name: &str) -> Result<MemberId> {
    let joiner = members::Joiner {
        name: name.to_owned(),
        address: request.address.clone(),
        architecture: request.architecture,
    };
    members::accept(tx, &joiner)
}

/// Turns the joiner into a member. Its certificate becomes trusted, and its token is used up. Repeating the call
/// changes nothing.
pub async fn activate(ctx: &Context, joiner: &Caller, node: MemberId) -> Result<()> {
    let fingerprint = joiner.fingerprint().context("identify the server")?;
    let now = clock::now();
    let id = db::new_id();
    let write = ctx.db.write("activate", |tx| {
        let Some(member) = members::get(tx, node)? else {
            return Err(Error::not_found("Cluster member not found"));
        };

        // A joiner repeats its request after a lost answer or a crash, when its join has already ended.
        if member.state == members::State::Member {
            let own = certificates::get(tx, fingerprint)?;
            let same = own.is_some_and(|own| own.name == member.name);
            return if same { Ok(()) } else { Err(Error::forbidden("not authorized")) };
        }

        let join = current(tx, fingerprint)?;
        if join.node != Some(node) {
            return Err(Error::forbidden("not authorized"));
        }

        members::activate(tx, node)?;
        let trusted = certificates::Certificate::joined(&join, &member.name);
        certificates::insert(tx, id, &trusted)?;

        if let Some(token) = join.token {
            let Member { name, address, .. } = member;
            tokens::end_token(tx, token, &End { name, address, at: now })?;
        }
        tokens::end(tx, fingerprint)
    });
    write.await?;
    reached("member: activated");

    // If the request is repeated, its sender is a member already.
    if !joiner.may(Action::Coordinate, Entity::Server)
        && let Ok(new) = lookup::existing(ctx, node).await
    {
        ctx.events.lifecycle("cluster-member-added", paths::cluster_member(new.name), joiner, None);
    }
    Ok(())
}

/// Extends the join of the joiner with this certificate, which is still alive.
pub async fn renew(ctx: &Context, fingerprint: &str) -> Result<()> {
    let until = expiry(clock::now())?;
    let write = ctx.db.write_idempotent(|tx| {
        current(tx, fingerprint)?;
        tokens::renew(tx, fingerprint, until)
    });
    write.await
}

/// Returns the time at which a join expires without further keepalives.
pub(super) fn expiry(now: Timestamp) -> Result<Timestamp> {
    now.saturating_add(limits::JOIN_TIMEOUT).map_err(Error::internal)
}

/// Cancels the join of this certificate, unless it is already a member. Its token can be used again.
pub async fn abandon(ctx: &Context, fingerprint: &str) -> Result<()> {
    let write = ctx.db.write("abandon", |tx| match tokens::join_of(tx, fingerprint)? {
        Some(join) => delete_join(tx, &join),
        None => Ok(()),
    });
    write.await?;
    reached("member: join cancelled");
    Ok(())
}

/// Removes the rows of a join and of its node.
pub(in crate::cluster) fn delete_join(tx: &mut Tx<'_>, join: &Join) -> Result<()> {
    if let Some(node) = join.node {
        members::remove(tx, node)?;
    }
    tokens::end(tx, &join.fingerprint)
}

/// Returns the join of this certificate.
pub(super) fn current(tx: &mut Tx<'_>, fingerprint: &str) -> Result<Join> {
    tokens::join_of(tx, fingerprint)?
        .ok_or_else(|| Error::forbidden("No matching cluster join operation found"))
}

/// Rejects a server of another version, by its schema and its number of API extensions.
pub(in crate::cluster) fn check_versions(schema: u64, api: usize) -> Result<()> {
    let same = schema == release::schema_version() && api == release::extensions().count();
    if same {
        return Ok(());
    }
    Err(Error::conflict(
        "The joining server version doesn't match (expected a server of the same version)",
    ))
}
