//! The paths of identities, groups and sessions.

use super::fill;

pub const AUTH_GROUPS: &str = "/1.0/auth/groups";
pub const AUTH_GROUP: &str = "/1.0/auth/groups/{name}";
pub const IDENTITIES: &str = "/1.0/auth/identities";
pub const BEARER_IDENTITIES: &str = "/1.0/auth/identities/bearer";
pub const CURRENT_IDENTITY: &str = "/1.0/auth/identities/current";
pub const OIDC_IDENTITIES: &str = "/1.0/auth/identities/oidc";
pub const TLS_IDENTITIES: &str = "/1.0/auth/identities/tls";
pub const IDENTITY: &str = "/1.0/auth/identities/{method}/{name}";
pub const IDENTITY_RESET: &str = "/1.0/auth/identities/{method}/{name}/reset";
pub const IDENTITY_TOKEN: &str = "/1.0/auth/identities/{method}/{name}/token";
pub const PROVIDER_GROUPS: &str = "/1.0/auth/identity-provider-groups";
pub const PROVIDER_GROUP: &str = "/1.0/auth/identity-provider-groups/{name}";
pub const INVITATIONS: &str = "/1.0/auth/invitations";
pub const INVITATION_CHECK: &str = "/1.0/auth/invitations/check";
pub const LOGIN_LINKS: &str = "/1.0/auth/login-links";
pub const OIDC_SESSIONS: &str = "/1.0/auth/oidc-sessions";
pub const OIDC_SESSION: &str = "/1.0/auth/oidc-sessions/{id}";
pub const PASSWORD: &str = "/1.0/auth/password";
pub const PERMISSIONS: &str = "/1.0/auth/permissions";
pub const RECOVERY_CODES: &str = "/1.0/auth/recovery-codes";
pub const SESSIONS: &str = "/1.0/auth/sessions";
pub const CURRENT_SESSION: &str = "/1.0/auth/sessions/current";
pub const TOTP: &str = "/1.0/auth/totp";

pub fn auth_group(name: impl AsRef<str>) -> String {
    fill(AUTH_GROUP, name.as_ref())
}

/// Returns the path of an identity by its name or id.
pub fn identity(method: &str, name: &str) -> String {
    fill(&fill(IDENTITY, method), name)
}

pub fn identity_reset(method: &str, name: &str) -> String {
    fill(&fill(IDENTITY_RESET, method), name)
}

pub fn identity_token(method: &str, name: &str) -> String {
    fill(&fill(IDENTITY_TOKEN, method), name)
}

pub fn provider_group(name: impl AsRef<str>) -> String {
    fill(PROVIDER_GROUP, name.as_ref())
}

pub fn oidc_session(id: impl AsRef<str>) -> String {
    fill(OIDC_SESSION, id.as_ref())
}
