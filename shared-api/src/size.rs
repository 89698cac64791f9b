//! Sizes as LXD writes them, such as `10GiB`, `1kB` or `512`, and as people do, such as `10 gb` or `1.5GiB`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A number of bytes, at most 2⁶³ − 1.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(try_from = "String", into = "String")]
pub struct Size(u64);

/// The error for a text that is not a valid [`Size`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("Invalid value: {0}")]
    Value(String),
    #[error("Invalid value: {0}; write a size such as 10GiB or 1.5GB")]
    Form(String),
    #[error("Invalid value: {text}; write {decimal} or {binary}")]
    Ambiguous { text: String, decimal: String, binary: String },
    #[error("Invalid integer: {0}")]
    Integer(String),
    #[error("Overflow multiplying {number} with {factor}")]
    Overflow { number: u64, factor: u64 },
}

/// The units, largest first. A size is printed with the first unit that divides it.
const UNITS: [(&str, u64); 14] = [
    ("EiB", 1 << 60),
    ("EB", 10_u64.pow(18)),
    ("PiB", 1 << 50),
    ("PB", 10_u64.pow(15)),
    ("TiB", 1 << 40),
    ("TB", 10_u64.pow(12)),
    ("GiB", 1 << 30),
    ("GB", 10_u64.pow(9)),
    ("MiB", 1 << 20),
    ("MB", 10_u64.pow(6)),
    ("KiB", 1 << 10),
    ("kB", 10_u64.pow(3)),
    ("B", 1),
    ("", 1),
];

/// The first letters of the units above a byte.
const PREFIXES: &str = "KMGTPE";

impl Size {
    /// The largest size.
    pub const MAX: Self = Self(i64::MAX as u64);

    /// Returns `None` if the number is greater than [`Size::MAX`].
    pub fn from_bytes(bytes: u64) -> Option<Self> {
        (bytes <= Self::MAX.0).then_some(Self(bytes))
    }

    /// Returns the number of bytes.
    pub fn bytes(self) -> u64 {
        self.0
    }

    /// Formats the size for display, with two decimals and a binary unit, such as `10.00GiB`.
    pub fn human(self) -> String {
        self.rounded(2)
    }

    /// Formats the size for display, with this number of decimals.
    pub fn rounded(self, decimals: u32) -> String {
        let unit = UNITS.iter().filter(|(name, _)| name.ends_with("iB"));
        let Some((name, factor)) = unit.clone().find(|(_, factor)| self.0 >= *factor) else {
            return format!("{}B", self.0);
        };
        let scale = 10_u128.pow(decimals);
        let width = decimals as usize;
        let parts = (u128::from(self.0) * scale + u128::from(*factor) / 2) / u128::from(*factor);
        format!("{}.{:0width$}{name}", parts / scale, parts % scale)
    }
}

impl FromStr for Size {
    type Err = Error;

    /// Parses a size. As in LXD, an empty text means 0.
    fn from_str(text: &str) -> Result<Self, Error> {
        if text.is_empty() {
            return Ok(Self(0));
        }
        let Some(amount) = Amount::parse(text) else { return Err(invalid(text)) };
        let factor = match amount.unit.to_ascii_lowercase().as_str() {
            "bytes" => Some(1),
            // Kubernetes writes binary units without the B.
            unit if unit.ends_with('i') => factor(&UNITS, &format!("{unit}b")),
            unit => factor(&UNITS, unit),
        };
        let factor = factor.ok_or_else(|| invalid(text))?;
        let number = amount.whole.parse::<u64>().ok().filter(|number| *number <= Self::MAX.0);
        let number = number.ok_or_else(|| Error::Integer(amount.whole.to_owned()))?;
        let bytes = amount.times(factor).and_then(Self::from_bytes);
        bytes.ok_or(Error::Overflow { number, factor })
    }
}

/// Parses a number with one of these units. Returns `None` if the text has another form or the result overflows.
pub(crate) fn scaled(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let amount = Amount::parse(text)?;
    amount.times(factor(units, amount.unit)?)
}

/// A decimal number with a unit.
struct Amount<'a> {
    whole: &'a str,
    /// The digits after the point.
    fraction: &'a str,
    unit: &'a str,
}

impl<'a> Amount<'a> {
    /// Splits a text. A fraction needs a unit with a prefix, because it could also be a group of thousands.
    fn parse(text: &'a str) -> Option<Self> {
        let digits = |text: &'a str| {
            let end = text.find(|char: char| !char.is_ascii_digit()).unwrap_or(text.len());
            (end > 0).then(|| text.split_at(end))
        };
        let (whole, rest) = digits(text.trim())?;
        let (fraction, rest) = rest.strip_prefix('.').map_or(Some(("", rest)), digits)?;
        let unit = rest.trim_start();
        let has_prefix =
            unit.starts_with(|char: char| PREFIXES.contains(char.to_ascii_uppercase()));
        (fraction.is_empty() || has_prefix).then_some(Self { whole, fraction, unit })
    }

    /// Multiplies the number, and rounds down.
    fn times(&self, factor: u64) -> Option<u64> {
        let scale = 10_u128.checked_pow(self.fraction.len().try_into().ok()?)?;
        let number: u128 = format!("{}{}", self.whole, self.fraction).parse().ok()?;
        (number.checked_mul(factor.into())? / scale).try_into().ok()
    }
}

/// Returns the factor of a unit in any case.
fn factor(units: &[(&str, u64)], unit: &str) -> Option<u64> {
    units.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit)).map(|(_, factor)| *factor)
}

/// Returns the error for a text that is no size. A text without a number gets that of LXD.
fn invalid(text: &str) -> Error {
    let number = text.trim().trim_end_matches(|char: char| char.is_alphabetic()).trim_end();
    let prefix = Amount::parse(text).map(|amount| amount.unit.to_ascii_uppercase());
    match prefix.filter(|prefix| prefix.len() == 1 && PREFIXES.contains(prefix.as_str())) {
        Some(prefix) => Error::Ambiguous {
            text: text.to_owned(),
            decimal: format!("{number}{}B", prefix.replace('K', "k")),
            binary: format!("{number}{prefix}iB"),
        },
        None if text.contains(char::is_numeric) => Error::Form(text.to_owned()),
        None => Error::Value(text.to_owned()),
    }
}

impl TryFrom<String> for Size {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<Size> for String {
    fn from(size: Size) -> Self {
        size.to_string()
    }
}

/// Formats the exact size with the largest unit that divides it.
impl fmt::Display for Size {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        let unit = UNITS.iter().find(|(_, factor)| self.0 != 0 && self.0.is_multiple_of(*factor));
        match unit {
            Some((name, factor)) if *factor > 1 => write!(formatter, "{}{name}", self.0 / factor),
            _ => write!(formatter, "{}B", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn units_are_those_of_lxd() {
        for (text, bytes) in [
            ("", 0),
            ("0", 0),
            ("10", 10),
            ("10B", 10),
            ("10 bytes", 10),
            ("1kB", 1000),
            ("1KiB", 1024),
            ("01GiB", 1 << 30),
            ("1PB", 1_000_000_000_000_000),
            ("7EiB", 7 << 60),
            ("9223372036854775807", (1 << 63) - 1),
        ] {
            assert_eq!(text.parse::<Size>().map(Size::bytes), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn sizes_are_read_as_people_write_them() {
        for (text, bytes) in [
            ("10 GB", 10_000_000_000),
            ("10gb", 10_000_000_000),
            ("10\u{a0}gib ", 10 << 30),
            ("1.5GiB", 3 << 29),
            ("0.1KiB", 102),
            ("512Mi", 512 << 20),
            ("1KB", 1000),
        ] {
            assert_eq!(text.parse::<Size>().map(Size::bytes), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn errors_show_a_valid_form() {
        for text in ["1,5GiB", "1.500", "1.5B", "1.GB", "-1", "+1", "1ZB", "50%", "1 G B"] {
            assert_eq!(text.parse::<Size>(), Err(Error::Form(text.to_owned())));
        }
        for (text, message) in [
            ("10G", "Invalid value: 10G; write 10GB or 10GiB"),
            ("1.5 k", "Invalid value: 1.5 k; write 1.5kB or 1.5KiB"),
            ("GiB", "Invalid value: GiB"),
            ("9223372036854775808", "Invalid integer: 9223372036854775808"),
            ("8EiB", "Overflow multiplying 8 with 1152921504606846976"),
            ("16EiB", "Overflow multiplying 16 with 1152921504606846976"),
        ] {
            assert_eq!(text.parse::<Size>().unwrap_err().to_string(), message);
        }
    }

    #[test]
    fn human_sizes_have_two_decimals() {
        for (bytes, text) in [
            (0, "0B"),
            (1023, "1023B"),
            (1024, "1.00KiB"),
            (10 << 30, "10.00GiB"),
            (3 << 29, "1.50GiB"),
            ((1 << 63) - 1, "8.00EiB"),
        ] {
            assert_eq!(Size(bytes).human(), text);
        }
    }

    proptest! {
        #[test]
        fn printed_sizes_can_be_parsed(bytes in 0..=Size::MAX.0, shift in 0..60_u32) {
            for size in [Size(bytes), Size(bytes >> shift), Size(bytes >> shift << shift)] {
                prop_assert_eq!(size.to_string().parse(), Ok(size));
            }
        }

        #[test]
        fn no_text_causes_a_panic(text in ".*") {
            let _ = text.parse::<Size>();
        }
    }
}
