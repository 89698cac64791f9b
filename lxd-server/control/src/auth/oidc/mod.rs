//! Single sign-on with OpenID Connect. Only a login contacts the identity provider, and its result is a session in the
//! database. The start of the daemon and existing sessions therefore never wait for the provider.

pub mod browser;
mod claims;
mod login;
mod provider;
mod settings;

pub use login::accept_access_token;
pub(super) use login::open_session;
pub(super) use provider::ProviderCache;
pub use settings::Settings;

#[cfg(test)]
mod tests {
    pub(super) mod signer;
}
