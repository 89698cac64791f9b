//! The signatures of an identity provider. The tests of whole clusters include this file, too.

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::Value;

/// A random signing key.
pub(crate) struct Signer(EncodingKey);

impl Default for Signer {
    fn default() -> Self {
        Self(EncodingKey::from_ec_der(&rcgen::KeyPair::generate().unwrap().serialize_der()))
    }
}

impl Signer {
    pub(crate) fn sign(&self, claims: &Value) -> String {
        jsonwebtoken::encode(&Header::new(Algorithm::ES256), claims, &self.0).unwrap()
    }

    pub(crate) fn public(&self) -> Jwk {
        Jwk::from_encoding_key(&self.0, Algorithm::ES256).unwrap()
    }
}
