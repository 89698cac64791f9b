//! The tables that statements use, as their texts name them.
//!
//! SQLite's authorizer cannot provide them, because it is not called for a statement that is kept prepared.

use std::collections::BTreeSet;

/// The tables that some statements name.
///
/// Every word of a statement counts, so a column with the name of a table adds that table. The tables behind a view are
/// missing.
#[derive(Clone, Debug, Default)]
pub struct Tables {
    /// The words in lower case.
    words: BTreeSet<String>,
}

impl Tables {
    /// Returns whether one of the statements names a table.
    #[must_use]
    pub fn contains(&self, table: &str) -> bool {
        words(&table.to_ascii_lowercase()).all(|word| self.words.contains(word))
    }

    /// Returns whether there were no statements.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// Adds the tables of other statements.
    pub fn include(&mut self, other: &Self) {
        other.words.iter().for_each(|word| self.add_word(word));
    }

    pub(super) fn add_statement(&mut self, sql: &str) {
        words(&sql.to_ascii_lowercase()).for_each(|word| self.add_word(word));
    }

    fn add_word(&mut self, word: &str) {
        // A known word needs no copy.
        if !self.words.contains(word) {
            self.words.insert(word.to_owned());
        }
    }
}

/// Returns the keywords, names and other words of a statement.
pub(super) fn words(sql: &str) -> impl Iterator<Item = &str> {
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    sql.split(is_separator).filter(|word| !word.is_empty())
}
