//! The authorization code flow of browsers, with PKCE.
//!
//! The state, the nonce and the verifier are derived from one secret, which only the browser stores. Any member can
//! therefore complete a login, but only for the browser that began it.

use super::Settings;
use super::claims::Purpose;
use super::login::Login;
use super::provider::{self, Provider};
use crate::auth::sessions::Visitor;
use base::{clock, limits};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use lxd_member::context::Context;
use lxd_member::db::tables::auth_tokens::Kind;
use lxd_member::error::{Error, Result};
use lxd_resources::model::tokens;
use sha2::{Digest, Sha256};
use shared_api::paths::escape;
use subtle::ConstantTimeEq;

/// One login of a browser.
pub struct Flow {
    secret: String,
    /// The URL to which the provider sends the browser back.
    callback: String,
}

impl Flow {
    /// Begins a login.
    pub fn new(callback: String) -> Self {
        Self { secret: tokens::secret(), callback }
    }

    /// Continues the login whose secret a browser has stored, if the provider has returned its state.
    pub fn resume(callback: String, secret: Option<&str>, state: &str) -> Result<Self> {
        let flow = secret.map(|secret| Self { secret: secret.to_owned(), callback });
        let is_own = |flow: &Self| flow.derive("state").as_bytes().ct_eq(state.as_bytes()).into();
        flow.filter(is_own).ok_or_else(|| {
            Error::forbidden("The login has expired or was started in another browser; try again")
        })
    }

    /// Returns the secret that the browser has to store.
    pub fn secret(&self) -> &str {
        &self.secret
    }

    /// Returns the URL at which the user logs in.
    pub async fn login_url(&self, ctx: &Context) -> Result<String> {
        let settings = ctx.db.read_local(Settings::require).await?;
        let provider = Provider::get(ctx, &settings).await?;

        // The session replaces a refresh token.
        let mut scopes = settings.scopes;
        scopes.retain(|scope| scope != "offline_access");

        let mut query = vec![
            ("response_type", "code".to_owned()),
            ("client_id", settings.client),
            ("redirect_uri", self.callback.clone()),
            ("scope", scopes.join(" ")),
            ("state", self.derive("state")),
            ("nonce", self.derive("nonce")),
            ("code_challenge", digest(&self.derive("verifier"))),
            ("code_challenge_method", "S256".to_owned()),
        ];
        query.extend(settings.audience.map(|audience| ("audience", audience)));

        let page = provider.login_page();
        let separator = if page.contains('?') { '&' } else { '?' };
        let query = query.iter().map(|(name, value)| format!("{name}={}", escape(value)));
        Ok(format!("{page}{separator}{}", Vec::from_iter(query).join("&")))
    }

    /// Completes the login with the provider's code, and returns the secret of a login link.
    pub async fn complete(&self, ctx: &Context, visitor: &Visitor, code: &str) -> Result<String> {
        let login = visitor.attempt(ctx, "authorization code", self.exchange(ctx, code)).await?;

        let secret = tokens::secret();
        let end = clock::now() + limits::LOGIN_LINK_LIFETIME;
        login.store(ctx, visitor, Kind::OidcLink, &secret, end).await?;
        Ok(secret)
    }

    async fn exchange(&self, ctx: &Context, code: &str) -> Result<Login> {
        let settings = ctx.db.read(Settings::require).await?;
        let verifier = self.derive("verifier");
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &self.callback),
            ("code_verifier", &verifier),
        ];
        let tokens = Provider::get(ctx, &settings).await?.tokens(&settings, &form).await?;

        let claims = provider::verify(ctx, &settings, &tokens.id_token).await?;
        claims.check(&settings, Purpose::Id, clock::now())?;
        if claims.text("nonce") != Some(&self.derive("nonce")) {
            return Err(Error::forbidden("The ID token belongs to another login"));
        }
        Login::new(ctx, &settings, claims, &tokens.access_token).await
    }

    fn derive(&self, purpose: &str) -> String {
        digest(&format!("{purpose} {}", self.secret))
    }
}

fn digest(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(text))
}
