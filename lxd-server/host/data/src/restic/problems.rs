//! The list of files that were not stored or restored exactly.

/// The texts in a list, including the one that counts the rest.
const TEXTS_MAX: usize = 20;

/// Texts for the user, of which only the first are kept.
#[derive(Debug, Default)]
pub(crate) struct Problems {
    first: Vec<String>,
    further: usize,
}

impl Problems {
    pub(crate) fn push(&mut self, text: String) {
        if self.first.len() + 1 < TEXTS_MAX {
            self.first.push(text);
        } else {
            self.further += 1;
        }
    }

    pub(crate) fn append(&mut self, other: Self) {
        other.first.into_iter().for_each(|text| self.push(text));
        self.further += other.further;
    }

    pub(crate) fn into_texts(mut self) -> Vec<String> {
        if self.further > 0 {
            self.first.push(format!("Further problems: {}", self.further));
        }
        self.first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_beyond_the_limit_are_counted() {
        let mut all = Problems::default();
        let mut other = Problems::default();
        all.push("first".to_owned());
        (0..30).for_each(|number| other.push(number.to_string()));
        all.append(other);
        let texts = all.into_texts();
        assert_eq!((texts.len(), &*texts[0], &*texts[19]), (20, "first", "Further problems: 12"));
    }
}
