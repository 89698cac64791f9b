//! The read-only links and sessions that a member issues while it cannot store them.

use base::limits;
use lxd_member::db::tables::auth_tokens::{self, Token};
use parking_lot::Mutex;

/// Tokens that only this daemon knows, with the oldest first. Each belongs to the holder of its parent, or to root.
#[derive(Default)]
pub(super) struct Memory(Mutex<Vec<Token>>);

impl Memory {
    /// Adds a token, and forgets expired ones. If its holder has too many, it replaces the oldest.
    pub(super) fn insert(&self, new: Token) {
        let mut tokens = self.0.lock();
        tokens.retain(|token| token.expires_at > new.created_at);

        let siblings = tokens.iter().filter(|token| token.holder == new.holder);
        let surplus =
            siblings.rev().nth(usize::from(limits::SESSIONS_MAX - 1)).map(|token| token.id);
        tokens.retain(|token| Some(token.id) != surplus);
        tokens.push(new);
    }

    pub(super) fn get(&self, id: i64) -> Option<Token> {
        self.0.lock().iter().find(|token| token.id == id).cloned()
    }

    pub(super) fn find(&self, secret: &str) -> Option<Token> {
        let hash = auth_tokens::hash(secret);
        self.0.lock().iter().find(|token| token.hash == hash).cloned()
    }

    /// Removes a token, and returns it if it existed.
    pub(super) fn remove(&self, id: i64) -> Option<Token> {
        let mut tokens = self.0.lock();
        let index = tokens.iter().position(|token| token.id == id)?;
        Some(tokens.remove(index))
    }
}
