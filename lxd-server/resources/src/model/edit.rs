//! The two ways in which a client changes an object.

/// A change of an object whose writable part is `T`.
#[derive(Clone, Debug)]
pub enum Edit<T, P> {
    /// Replaces the whole writable part.
    Replace(T),
    /// Changes some fields, and keeps the others.
    Patch(P),
}

impl<T: Clone, P: Clone> Edit<T, P> {
    /// Returns the writable part after the change. `merge` applies a patch to the present object.
    pub fn apply<S>(&self, present: S, merge: fn(S, P) -> T) -> T {
        match self.clone() {
            Self::Replace(new) => new,
            Self::Patch(patch) => merge(present, patch),
        }
    }
}
