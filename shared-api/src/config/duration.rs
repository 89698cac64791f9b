//! Durations such as `30s`. Keys that count seconds, hours or days accept them besides plain numbers.
//!
//! Values are stored as they were written, because tools such as Terraform compare them with their own.

use std::borrow::Cow;
use std::time::Duration;

/// The unit of a plain number in a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unit {
    name: &'static str,
    seconds: u64,
}

pub(super) const SECONDS: Unit = Unit { name: "seconds", seconds: 1 };
pub(super) const MINUTES: Unit = Unit { name: "minutes", seconds: 60 };
pub(super) const HOURS: Unit = Unit { name: "hours", seconds: 3600 };
pub(super) const DAYS: Unit = Unit { name: "days", seconds: 24 * 3600 };

impl Unit {
    /// Converts a duration to a plain number of this unit, and returns any other text unchanged.
    pub(super) fn count(self, value: &str) -> Result<Cow<'_, str>, String> {
        let Some(duration) = with_unit(value) else { return Ok(value.into()) };
        if !duration.as_secs().is_multiple_of(self.seconds) {
            return Err(format!("Value must be a whole number of {}", self.name));
        }

        Ok((duration.as_secs() / self.seconds).to_string().into())
    }
}

/// Parses a number with a unit. A number alone means seconds.
pub fn parse_interval(value: &str) -> Option<Duration> {
    let value = value.trim();
    let (number, unit) = value.split_at(value.bytes().take_while(u8::is_ascii_digit).count());
    let seconds = match unit.trim_start().to_ascii_lowercase().as_str() {
        "" | "s" => 1,
        "m" | "min" => 60,
        "h" => 3600,
        "d" => 24 * 3600,
        _ => return None,
    };
    Some(Duration::from_secs(number.parse::<u64>().ok()?.saturating_mul(seconds)))
}

fn with_unit(value: &str) -> Option<Duration> {
    parse_interval(value).filter(|_| value.ends_with(char::is_alphabetic))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Effective, Map, setting, tables};

    #[test]
    fn every_key_that_counts_time_has_its_unit() {
        for key in tables().into_iter().flat_map(|table| table.keys) {
            let words = key.description.to_lowercase();
            let is_named = |unit: &Unit| words.split(' ').any(|word| word == unit.name);
            let named = [SECONDS, MINUTES, HOURS, DAYS].into_iter().find(is_named);

            assert_eq!(key.unit, named, "{}", key.name);
        }
    }

    #[test]
    fn durations_are_read_in_the_unit_of_their_key() {
        let pairs = [("delay", "5m"), ("images.auto_update_interval", "2d")];
        let config = Map::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));

        assert_eq!(Effective::notification(&config).parsed(setting::notification::DELAY), 300);
        let hours = Effective::server(&config).parsed(setting::server::IMAGES_AUTO_UPDATE_INTERVAL);
        assert_eq!(hours, 48);
    }
}
