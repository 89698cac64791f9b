//! Cluster links. The site that receives the token connects to the other one, which needs no route back.
//!
//! A link is no identity of the API. Its secret only opens the socket for the calls in `answers.rs`.

use super::calls::{self, Call};
use base::clock;
use base::id::MemberId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::cluster_links::{self as table, StoredLink};
use lxd_member::db::tables::{config, members, projects, replicators};
use lxd_member::db::{Database, Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_member::tls;
use lxd_resources::everywhere::Patch;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::projects::url;
use serde::{Deserialize, Serialize};
use shared_api::config::device::get;
use shared_api::config::sites::{ADDRESSES, CLUSTER, FINGERPRINT, REPLICA_CLUSTER, validate_link};
use shared_api::config::{Effective, Map, setting};
use shared_api::name::LinkName;
use shared_api::paths;
use shared_api::sites::{
    BIDIRECTIONAL, ClusterLink, ClusterLinkMember, ClusterLinkState, ClusterLinksPost, LinkToken,
    SettingsPut,
};

/// A member, as the other site learns about it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Peer {
    pub id: MemberId,
    pub shown: ClusterLinkMember,
}

/// Returns all links.
pub async fn list(db: &Database) -> Result<Vec<ClusterLink>> {
    db.read(|tx| table::list(tx)?.into_iter().map(|link| show(tx, link)).collect()).await
}

/// Returns a link.
pub async fn get_link(db: &Database, name: &str) -> Result<ClusterLink> {
    db.read(|tx| find(tx, name).and_then(|link| show(tx, link))).await
}

/// Asks the other site for its members.
pub async fn state(ctx: &Context, name: &str) -> Result<ClusterLinkState> {
    let link = ctx.db.read(|tx| find(tx, name)).await?;
    let peers: Vec<Peer> = calls::ask(ctx, &link, Call::Members, &()).await?;
    Ok(ClusterLinkState {
        cluster_link_members: peers.into_iter().map(|peer| peer.shown).collect(),
    })
}

/// Creates a link that waits for the other site, and returns the token with which that reaches these `addresses`.
pub async fn invite(
    ctx: &Context,
    who: &Caller,
    request: ClusterLinksPost,
    addresses: Vec<String>,
) -> Result<LinkToken> {
    if get(&request.config, ADDRESSES).is_some() {
        let text = "Only the site that receives the token connects, and has addresses";
        return Err(Error::invalid(text));
    }
    let new = checked(request)?;

    let now = clock::now();
    let stored = ctx.db.write("create", |tx| {
        let settings = config::all(tx)?;
        let expiry = Effective::server(&settings).parsed(setting::server::CORE_REMOTE_TOKEN_EXPIRY);
        check_new_name(tx, &new.name)?;
        table::store(tx, &StoredLink { expires_at: Some(expiry.after(now)), ..new.clone() })
    });
    stored.await?;
    ctx.events.lifecycle("cluster-link-created", paths::cluster_link(&new.name), who, None);

    // A repeated request has another secret than its first run.
    let link = ctx.db.read(|tx| find(tx, &new.name)).await?;
    Ok(LinkToken {
        expires_at: link.expires_at.ok_or_else(|| Error::conflict("The token was already used"))?,
        client_name: link.name,
        fingerprint: ctx.tls.public().fingerprint.clone(),
        addresses,
        secret: link.secret,
        kind: LinkToken::KIND.to_owned(),
    })
}

/// Completes a link with the token of the other site, and replaces the secret in it.
pub async fn join(ctx: &Context, who: &Caller, mut request: ClusterLinksPost) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let token = LinkToken::decode(&request.trust_token).ok();
    let token = token.filter(|token| token.kind == LinkToken::KIND);
    let token = token.ok_or_else(|| Error::invalid("This is not the token of a cluster link"))?;
    request.config.entry(ADDRESSES.to_owned()).or_insert(token.addresses.join(","));
    request.config.entry(FINGERPRINT.to_owned()).or_insert(token.fingerprint);
    let new = checked(request)?;

    let is_own = ctx.db.read(|tx| {
        check_new_name(tx, &new.name)?;
        Ok(table::list(tx)?.iter().any(|link| link.secret == token.secret))
    });
    if is_own.await? {
        return Err(Error::invalid("This site has issued the token; use it at the other one"));
    }

    let invited = StoredLink { secret: token.secret, ..new.clone() };
    let joined: Result<()> = calls::ask(ctx, &invited, Call::Join, &new.secret).await;
    joined.map_err(|error| error.prefix("Failed to use the token"))?;

    let stored = ctx.db.finish_request(Ok(()), |tx| {
        check_new_name(tx, &new.name)?;
        table::store(tx, &new)
    });
    stored.await?;
    ctx.events.lifecycle("cluster-link-created", paths::cluster_link(&new.name), who, None);
    Ok(())
}

/// Changes a link. `unchanged` fails if the client has seen another version.
pub async fn update(
    ctx: &Context,
    who: &Caller,
    name: &str,
    unchanged: impl Fn(&SettingsPut) -> Result<()> + Sync,
    edit: Edit<SettingsPut, Patch>,
) -> Result<()> {
    let write = ctx.db.write("change", |tx| {
        let link = find(tx, name)?;
        let old = SettingsPut { description: link.description.clone(), config: link.config.clone() };
        unchanged(&old)?;

        let SettingsPut { description, config } = apply(&edit, old);
        validate_link(&config).map_err(Error::invalid)?;
        let is_set = |config: &Map| [ADDRESSES, FINGERPRINT].map(|key| config.contains_key(key));
        if is_set(&config) != is_set(&link.config) {
            return Err(Error::invalid(format_args!(
                "\"{ADDRESSES}\" and \"{FINGERPRINT}\" are set at the site that has used the token, and only there"
            )));
        }
        table::store(tx, &StoredLink { description, config, ..link })
    });
    write.await?;

    ctx.events.lifecycle("cluster-link-updated", paths::cluster_link(name), who, None);
    Ok(())
}

/// Renames a link that nothing uses.
pub async fn rename(ctx: &Context, who: &Caller, name: &str, new: &str) -> Result<()> {
    let write = ctx.db.write("rename", |tx| {
        let link = find(tx, name)?;
        check_new_name(tx, new)?;
        if let Some(user) = users(tx, name)?.first() {
            return Err(Error::invalid(format_args!(
                "Cluster link \"{name}\" is in use by {user}"
            )));
        }
        table::store(tx, &StoredLink { name: new.to_owned(), ..link })
    });
    write.await?;

    let source = paths::cluster_link(new);
    ctx.events.lifecycle("cluster-link-renamed", source, who, Some(old_name(name)));
    Ok(())
}

/// Deletes a link, also one in use, because that revokes its secret. Its users continue with a new link of its name.
pub async fn delete(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    let write = ctx.db.write("delete", |tx| {
        let link = find(tx, name)?;
        table::delete(tx, link.id)
    });
    write.await?;

    ctx.events.lifecycle("cluster-link-deleted", paths::cluster_link(name), who, None);
    Ok(())
}

/// Returns the link with a secret. That of a token only counts until the token expires.
pub async fn authenticate(ctx: &Context, secret: &str) -> Result<StoredLink> {
    let now = clock::now();
    // The time of a comparison of digests reveals nothing about the secret.
    let wanted = tls::fingerprint(secret.as_bytes());
    let read = |tx: &mut Tx<'_>| {
        let mut all = table::list(tx)?;
        all.retain(|link| link.expires_at.is_none_or(|end| now < end));
        Ok(all.into_iter().find(|link| tls::fingerprint(link.secret.as_bytes()) == wanted))
    };

    let mut found = ctx.db.read_local(read).await?;
    if found.is_none() {
        // Another member may just have stored the secret.
        found = ctx.db.read(read).await?;
    }
    found.ok_or_else(|| Error::forbidden("not authorized"))
}

/// Waits until the link with an id was deleted.
pub async fn revoked(ctx: Context, id: i64) {
    let mut changes = ctx.db.changes();
    loop {
        let all = changes.follow(Box::pin(ctx.db.read_local(table::list))).await;
        if all.is_ok_and(|all| all.iter().all(|link| link.id != id)) {
            return;
        }
        changes.next().await;
    }
}

/// Replaces the secret of an unused token.
pub(super) async fn activate(ctx: &Context, link: &StoredLink, secret: String) -> Result<()> {
    if secret.len() != link.secret.len() {
        return Err(Error::invalid("The new secret has a wrong length"));
    }

    let write = ctx.db.write_idempotent(|tx| {
        let present = find(tx, &link.name)?;
        if present.expires_at.is_none() || present.secret != link.secret {
            return Err(Error::forbidden("The token was already used"));
        }
        table::store(tx, &StoredLink { secret: secret.clone(), expires_at: None, ..present })
    });
    write.await
}

/// Returns the members of this site that can have data.
pub(super) fn peers(tx: &mut Tx<'_>) -> Result<Vec<Peer>> {
    let peer = |member: members::Member| {
        let status = if member.online { "Active" } else { "Unreachable" }.to_owned();
        let shown = ClusterLinkMember { server_name: member.name, address: member.address, status };
        Peer { id: member.id, shown }
    };
    Ok(members::list(tx)?.into_iter().map(peer).collect())
}

/// Returns the link with a name.
pub(super) fn find(tx: &mut Tx<'_>, name: &str) -> Result<StoredLink> {
    let missing = || Error::not_found(format_args!("Cluster link \"{name}\" not found"));
    table::by_name(tx, name)?.ok_or_else(missing)
}

/// Returns the settings of a link or a replicator after a change, without empty values.
pub(super) fn apply(edit: &Edit<SettingsPut, Patch>, old: SettingsPut) -> SettingsPut {
    let mut new = edit.apply(old, |mut present, patch| {
        present.config.extend(patch.config);
        SettingsPut { description: patch.description.unwrap_or(present.description), ..present }
    });
    new.config.retain(|_, value| !value.is_empty());
    new
}

fn checked(request: ClusterLinksPost) -> Result<StoredLink> {
    let ClusterLinksPost { name, description, kind, mut config, .. } = request;
    if !["", BIDIRECTIONAL].contains(&kind.as_str()) {
        return Err(Error::invalid(format_args!(
            "Only links of type \"{BIDIRECTIONAL}\" are supported; one of the sites need not be reachable"
        )));
    }
    config.retain(|_, value| !value.is_empty());
    validate_link(&config).map_err(Error::invalid)?;

    let secret = tls::fingerprint(&rand::random::<[u8; 32]>());
    Ok(StoredLink { id: new_id(), name, description, config, secret, expires_at: None })
}

fn check_new_name(tx: &mut Tx<'_>, name: &str) -> Result<()> {
    let _: LinkName = name.parse().map_err(Error::invalid)?;
    match table::by_name(tx, name)? {
        Some(_) => Err(Error::conflict(format_args!("Cluster link \"{name}\" already exists"))),
        None => Ok(()),
    }
}

fn users(tx: &mut Tx<'_>, name: &str) -> Result<Vec<String>> {
    let mut senders = replicators::list(tx)?;
    senders.retain(|replicator| get(&replicator.config, CLUSTER) == Some(name));
    let mut receivers = projects::list(tx)?;
    receivers.retain(|project| get(&project.config, REPLICA_CLUSTER) == Some(name));

    let senders = senders.iter().map(|user| url(paths::replicator(&user.name), &user.project));
    Ok(receivers.iter().map(|user| paths::project(&user.name)).chain(senders).collect())
}

fn show(tx: &mut Tx<'_>, link: StoredLink) -> Result<ClusterLink> {
    Ok(ClusterLink {
        used_by: users(tx, &link.name)?,
        name: link.name,
        description: link.description,
        kind: BIDIRECTIONAL.to_owned(),
        config: link.config,
        pending: link.expires_at.is_some(),
    })
}
