//! The secrets with which other servers read private images.
//!
//! A secret is not stored. It has the form `EXPIRY-SIGNATURE`, followed by `-PROOF` if a client on the network has created it.

use super::find;
use crate::model::tokens;
use base::clock;
use lxd_member::access::{Caller, Proof};
use lxd_member::context::Context;
use lxd_member::error::Result;
use serde_json::json;
use sha2::{Digest, Sha256};
use shared_api::operations::Operation;
use subtle::ConstantTimeEq;
use uuid::Uuid;

/// Time for which a secret is valid, in seconds.
const LIFETIME: i64 = 3600;

/// The contents of a secret.
pub struct Secret {
    /// Seconds since 1970.
    expires: i64,
    /// The client whose rights the secret passes on, or `None` for root.
    pub creator: Option<Proof>,
}

/// Creates a secret for an image, with which other servers can read it from every member.
pub async fn create_secret(
    ctx: &Context,
    who: &Caller,
    project: &str,
    fingerprint: &str,
) -> Result<Operation> {
    let selector = find::Selector::Fingerprint(fingerprint.to_owned());
    let image = ctx.db.read(|tx| find::find(tx, project, &selector)).await?;

    let now = clock::now();
    let secret = Secret { expires: now.as_second() + LIFETIME, creator: who.proof().cloned() };
    let shown = json!({"secret": secret.encode(ctx, &image.fingerprint)});
    let description = "Image download token".to_owned();
    Ok(Operation { description, ..tokens::operation(ctx, Uuid::new_v4(), now, &shown) })
}

impl Secret {
    /// Reads a secret, if this cluster has created it for the image and it has not expired.
    pub fn verify(ctx: &Context, fingerprint: &str, text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '-');
        let expires = parts.next()?.parse().ok()?;
        let creator = match parts.nth(1).map(|proof| proof.split_once('-')) {
            None => None,
            Some(Some(("token", id))) => Some(Proof::Token(id.parse().ok()?)),
            Some(certificate) => Some(Proof::Certificate(certificate?.1.to_owned())),
        };

        let secret = Self { expires, creator };
        let is_signed = secret.encode(ctx, fingerprint).as_bytes().ct_eq(text.as_bytes());
        (bool::from(is_signed) && expires > clock::now().as_second()).then_some(secret)
    }

    /// Signs the secret with the key that all members share.
    fn encode(&self, ctx: &Context, fingerprint: &str) -> String {
        let expires = self.expires;
        let creator = match &self.creator {
            None => String::new(),
            Some(Proof::Token(id)) => format!("-token-{id}"),
            Some(Proof::Certificate(certificate)) => format!("-certificate-{certificate}"),
        };

        let public = ctx.tls.public();
        let inner = format!("image {fingerprint} until {expires}{creator}");
        let inner = Sha256::new().chain_update(public.secret_key()).chain_update(inner).finalize();
        // The second hash prevents that a signature is extended.
        let outer = Sha256::new().chain_update(public.secret_key()).chain_update(inner).finalize();
        format!("{expires}-{outer:x}{creator}")
    }
}
