//! Warnings that an operation passes to its client.

use super::Progress;

/// The warnings of an operation, which its metadata lists.
#[derive(Clone)]
pub struct Notes {
    progress: Progress,
}

impl Notes {
    pub fn new(progress: &Progress) -> Self {
        Self { progress: progress.clone() }
    }

    pub fn add(&self, text: String) {
        self.progress.add_warning(text);
    }
}
