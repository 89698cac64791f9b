//! The times of backups, in lists and in `--at`.

use anyhow::Context as _;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// The forms without an offset, and the period that each one names.
const FORMS: [(&str, SignedDuration); 3] = [
    ("%Y-%m-%d", SignedDuration::from_hours(24)),
    ("%Y-%m-%d %H:%M", SignedDuration::from_mins(1)),
    ("%Y-%m-%d %H:%M:%S", SignedDuration::from_secs(1)),
];
const NANOSECOND: SignedDuration = SignedDuration::from_nanos(1);

/// Returns a time as lists show it.
pub(crate) fn show(time: Timestamp) -> String {
    time.strftime("%Y/%m/%d %H:%M:%S UTC").to_string()
}

/// Returns the last moment of the day, minute or second that a text names.
pub(crate) fn parse(text: &str) -> anyhow::Result<Timestamp> {
    let text = text.trim();
    let end = match text.strip_suffix("UTC") {
        Some(text) => end_in_zone(text.trim_end(), &TimeZone::UTC),
        None => end_with_offset(text).or_else(|| end_in_zone(text, &TimeZone::system())),
    };
    end.context("write a time such as 2026-12-01, \"2026-12-01 14:00\" or 2026-12-01T14:00:00Z")
}

fn end_with_offset(text: &str) -> Option<Timestamp> {
    let start: Timestamp = text.parse().ok()?;
    let period = match (text.contains('.'), text.as_bytes().get("2026-12-01T14:00".len())) {
        (true, _) => NANOSECOND,
        (false, Some(b':')) => SignedDuration::from_secs(1),
        (false, _) => SignedDuration::from_mins(1),
    };
    start.checked_add(period - NANOSECOND).ok()
}

fn end_in_zone(text: &str, zone: &TimeZone) -> Option<Timestamp> {
    let text = text.replace('/', "-").replace('T', " ");
    let parse = |(form, period)| Some((DateTime::strptime(form, &text).ok()?, period));
    // A short year is rather the day or the month of another notation.
    let (start, period) =
        FORMS.into_iter().find_map(parse).filter(|(start, _)| start.year() >= 1000)?;
    let end = start.checked_add(period - NANOSECOND).ok()?;
    zone.to_ambiguous_timestamp(end).later().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_includes_the_whole_period_that_it_names() {
        for (text, end) in [
            ("2026-12-01T14:00:05Z", "2026-12-01T14:00:05.999999999Z"),
            ("2026-12-01T14:00:05+01:00", "2026-12-01T13:00:05.999999999Z"),
            ("2026-12-01 14:00+01:00", "2026-12-01T13:00:59.999999999Z"),
            ("2026-12-01T14:00:05.25Z", "2026-12-01T14:00:05.25Z"),
            ("2026/12/01 14:00 UTC", "2026-12-01T14:00:59.999999999Z"),
            (" 2026-12-01 UTC ", "2026-12-01T23:59:59.999999999Z"),
        ] {
            assert_eq!(parse(text).unwrap().to_string(), end, "{text}");
        }
    }

    #[test]
    fn local_times_follow_daylight_saving_time() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        for (text, end) in [
            ("2026-12-01", "2026-12-01T22:59:59.999999999Z"),
            ("2026-07-01 14:00", "2026-07-01T12:00:59.999999999Z"),
            ("2026-07-01T14:00:05", "2026-07-01T12:00:05.999999999Z"),
            // This day has 25 hours, and this minute occurs twice.
            ("2026-10-25", "2026-10-25T22:59:59.999999999Z"),
            ("2026-10-25 02:30", "2026-10-25T01:30:59.999999999Z"),
        ] {
            assert_eq!(end_in_zone(text, &berlin).unwrap().to_string(), end, "{text}");
        }
    }

    #[test]
    fn the_time_in_a_list_selects_its_backup() {
        let taken: Timestamp = "2026-12-01T14:00:05.7Z".parse().unwrap();
        let end = parse(&show(taken)).unwrap();
        assert_eq!((end >= taken, end.as_second()), (true, taken.as_second()));
    }

    #[test]
    fn other_texts_are_rejected() {
        for text in ["", "yesterday", "14:00", "01/12/26", "2026-02-30", "2026-12-01 24:30", "UTC"]
        {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains("write a time such as"), "{text}: {error}");
        }
    }
}
