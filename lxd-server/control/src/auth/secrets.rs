//! The texts of the tokens that this server issues. They are recognisable, so they never reach the identity provider.

use jiff::Timestamp;
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{EncodingKey, Header};
use lxd_member::context::Context;
use lxd_member::error::{ErrorContext, Result};
use lxd_resources::model::tokens;
use serde_json::{Value, json};

const SESSION_PREFIX: &str = "lxd_";
/// The claim with the certificate that clients pin.
const FINGERPRINT: &str = "server_cert_fingerprint";

/// Returns whether a token has the form of a session or of a bearer token.
pub fn is_native(secret: &str) -> bool {
    secret.starts_with(SESSION_PREFIX) || unverified_claim(secret, FINGERPRINT).is_some()
}

/// Returns a text in a JWT, which anybody may have written.
pub(super) fn unverified_claim(token: &str, name: &str) -> Option<String> {
    let claims: Value = insecure_decode_claims(token).ok()?;
    claims[name].as_str().map(str::to_owned)
}

/// Returns the secret for a new session.
pub(super) fn session() -> String {
    format!("{SESSION_PREFIX}{}", tokens::secret())
}

/// Returns a new bearer token, which is a JWT because clients read its claims.
///
/// The signing key is random and discarded. The signature is thus 256 secret bits, which the stored hash verifies.
pub(super) fn bearer(
    ctx: &Context,
    subject: &str,
    now: Timestamp,
    end: Timestamp,
) -> Result<String> {
    let claims = json!({
        "iss": "lxd",
        "sub": subject,
        "iat": now.as_second(),
        "exp": end.as_second(),
        FINGERPRINT: tokens::fingerprint(ctx),
    });
    let key = EncodingKey::from_secret(tokens::secret().as_bytes()).context("create a key")?;
    jsonwebtoken::encode(&Header::default(), &claims, &key).context("create the token")
}
