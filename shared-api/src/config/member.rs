//! The keys of cluster members.

use super::check::any;
use super::keys::{Key, Problem, Type, key, row, validate as check_keys};
use super::{Invalid, Map, setting};

/// The keys of cluster members.
pub const KEYS: &[Key] = &[
    row(
        setting::member::SCHEDULER_INSTANCE,
        Type::OneOf(&["all", "group", "manual"]),
        "Instances that are placed on it automatically",
    ),
    key("user.*", Type::Text(any), "", "Free text"),
];

/// Checks the configuration of a member.
pub fn validate(config: &Map) -> Result<(), Invalid> {
    check_keys(&[KEYS], config).map_err(|problem| match problem {
        Problem::Unknown(key, suggestion) => {
            Invalid::new(format_args!("Invalid cluster configuration key \"{key}\"{suggestion}"))
        }
        Problem::Invalid(key, reason) => Invalid::new(format_args!(
            "Invalid cluster configuration key \"{key}\" value: {reason}"
        )),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_keys_and_values_are_rejected() {
        let check = |key: &str, value: &str| {
            let config = Map::from([(key.to_owned(), value.to_owned())]);
            validate(&config).map_err(|error| error.to_string())
        };
        assert_eq!(check("user.rack", "7"), Ok(()));
        assert_eq!(check("scheduler.instance", "manual"), Ok(()));
        for (key, text) in [
            ("bogus", "Invalid cluster configuration key \"bogus\""),
            (
                "scheduler.instance",
                "Invalid cluster configuration key \"scheduler.instance\" value: Invalid value \"some\" (not one of [all group manual])",
            ),
        ] {
            assert_eq!(check(key, "some"), Err(text.to_owned()));
        }
    }
}
