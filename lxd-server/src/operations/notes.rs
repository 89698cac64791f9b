//! Warnings that an operation passes to its client.

use super::Progress;
use shared_api::offsite::WARNINGS;
use std::sync::{Arc, Mutex, PoisonError};

/// The warnings of an operation, which its metadata lists. Clones share them.
#[derive(Clone)]
pub struct Notes {
    progress: Progress,
    texts: Arc<Mutex<Vec<String>>>,
}

impl Notes {
    pub fn new(progress: &Progress) -> Self {
        Self { progress: progress.clone(), texts: Arc::default() }
    }

    pub fn add(&self, text: String) {
        let mut texts = self.texts.lock().unwrap_or_else(PoisonError::into_inner);
        texts.push(text);
        self.progress.add_metadata(WARNINGS, texts.clone().into());
    }
}
