//! Tests of keep rules, including a simulated year.

use jiff::SignedDuration;
use proptest::prelude::*;

use super::*;

/// The formats whose output is the same for all times of a period, in the order of [`PERIODS`].
const FORMATS: [&str; 6] = ["%s", "%F %H", "%F", "%G %V", "%Y %m", "%Y"];

fn berlin() -> TimeZone {
    TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap()
}

fn kept<'a>(rules: &str, times: &[&'a str]) -> Vec<&'a str> {
    let parsed = Vec::from_iter(times.iter().map(|time| time.parse().unwrap()));
    let keeps = rules.parse::<Rules>().unwrap().keeps(&parsed, &berlin());
    times.iter().zip(keeps).filter_map(|(time, stays)| stays.then_some(*time)).collect()
}

/// Applies the definition of the rules to a whole history: the newest time of each of the last periods stays.
fn expected(counts: [usize; 6], history: &[Timestamp]) -> Vec<Timestamp> {
    let mut all = Vec::new();
    let zone = berlin();
    for (format, count) in FORMATS.into_iter().zip(counts) {
        let label = |time: &Timestamp| time.to_zoned(zone.clone()).strftime(format).to_string();
        let newest: BTreeMap<_, _> = history.iter().map(|time| (label(time), *time)).collect();
        all.extend(newest.into_values().rev().take(count));
    }
    all.sort();
    all.dedup();
    all
}

#[test]
fn invalid_rules_are_rejected() {
    let form = "Keep rules must be of the form: last=3,daily=7,monthly=12";
    let unknown =
        "Unknown keep rule \"days\" (not one of [last hourly daily weekly monthly yearly])";
    for (value, problem) in [
        (" last = 3 , daily=7,yearly=0\r\n", ""),
        ("7", form),
        (" ", form),
        ("daily=7,", form),
        ("days=7", unknown),
        ("daily=-1", "Invalid number \"-1\" in keep rule \"daily\""),
        ("daily=7 weekly=4", "Invalid number \"7 weekly=4\" in keep rule \"daily\""),
        ("daily=7,daily=0", "Keep rule \"daily\" is given twice"),
        ("last=0,daily=0", "At least one keep rule must be above 0"),
    ] {
        assert_eq!(check(value).err().unwrap_or_default(), problem, "{value}");
    }
}

#[test]
fn periods_follow_the_local_calendar_in_any_order() {
    // Thursday, Sunday, and Monday in Berlin. The first two are in week 53 of 2026.
    let times @ [monday, thursday, sunday] =
        ["2027-01-03T23:30Z", "2026-12-31T12:00Z", "2027-01-03T22:30Z"];
    assert_eq!(kept("", &times), times);
    assert_eq!(kept("last=1", &times), [monday]);
    assert_eq!(kept("daily=2", &times), [monday, sunday]);
    assert_eq!(kept("weekly=9", &times), [monday, sunday]);
    assert_eq!(kept("yearly=9", &times), [monday, thursday]);
    assert_eq!(kept("last=2", &[monday; 3]).len(), 2);
}

#[test]
fn the_repeated_hour_of_daylight_saving_time_is_one_period() {
    let times @ [before, _, second] =
        ["2026-10-24T23:30Z", "2026-10-25T00:30Z", "2026-10-25T01:30Z"];
    assert_eq!(kept("hourly=2", &times), [before, second]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 6, max_shrink_iters: 0, ..ProptestConfig::default() })]

    /// Pruning after each copy must never delete one that the rules need later.
    #[test]
    fn pruning_throughout_a_year_keeps_what_the_rules_promise(
        counts in [0..4_usize, 0..30, 0..10, 0..6, 0..14, 0..3],
        pauses in prop::collection::vec(
            prop_oneof![60 => 1..90_i64, 39 => 90..2000_i64, 1 => 2000..50_000_i64],
            200,
        ),
    ) {
        prop_assume!(counts.iter().any(|count| *count > 0));
        let rules = PERIODS.iter().zip(counts).map(|((name, _), count)| format!("{name}={count}"));
        let rules: Rules = Vec::from_iter(rules).join(",").parse().unwrap();
        let start = "2026-03-01T00:00Z".parse::<Timestamp>().unwrap();
        let zone = berlin();
        let mut history = vec![start];
        let mut present = vec![start];
        for (step, pause) in pauses.iter().cycle().enumerate() {
            let now = history[step] + SignedDuration::from_mins(*pause);
            history.push(now);
            present.push(now);
            let mut keeps = rules.keeps(&present, &zone).into_iter();
            present.retain(|_| keeps.next().unwrap());
            prop_assert_eq!(present.last(), Some(&now));
            prop_assert!(present.len() <= counts.iter().sum());
            let has_ended = now.duration_since(start) > SignedDuration::from_hours(366 * 24);
            if has_ended || step % 200 == 0 {
                prop_assert_eq!(&present, &expected(counts, &history));
            }
            if has_ended {
                break;
            }
        }
    }
}

#[test]
fn a_minimum_only_adds_copies() {
    for (own, minimum, expected) in [
        ("last=1,daily=9", "daily=7,monthly=2", "last=1,daily=9,monthly=2"),
        ("last=1", "last=100", "last=100"),
        ("last=1", "", "last=1"),
        ("", "daily=7", ""),
    ] {
        let [own, minimum, expected] =
            [own, minimum, expected].map(|text| text.parse::<Rules>().unwrap());
        assert_eq!(own.at_least(&minimum), expected);
    }
}
