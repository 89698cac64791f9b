//! Compares the search with an exhaustive search on small histories.

use std::time::Duration;

use super::{
    Action, Answer, Event, Failure, Outcome, Value, check,
    model::{State, step},
    random::Random,
};

/// Number of compared histories.
const HISTORIES: u64 = 30_000;

/// Generates small histories.
struct Generator {
    random: Random,
    /// Number of distinct values. If it is small, some are written twice.
    values: u64,
}

impl Generator {
    fn value(&mut self) -> Value {
        Value { count: 0, write: self.random.below(self.values) }
    }

    fn action(&mut self) -> Action {
        match self.random.below(8) {
            0 | 1 => Action::Create(self.value()),
            2 => Action::Set(self.value()),
            3 | 4 => Action::Swap { from: self.value(), to: self.value() },
            5 => Action::Delete,
            _ => Action::Get,
        }
    }

    fn answer(&mut self) -> Answer {
        match self.random.below(5) {
            0 => Answer::Done,
            1 => Answer::Absent,
            2 => Answer::Exists,
            3 => Answer::Changed,
            _ => Answer::Found(self.value()),
        }
    }

    /// Returns the requests to a correct server and their answers, some of which are replaced or missing.
    fn history(&mut self) -> Vec<Event> {
        let failure = || Failure { status: None, text: String::new() };
        let count = 3 + self.random.below(6);
        let mut state: State = None;
        let mut events = Vec::new();
        for at in 0..count {
            let action = self.action();
            let (next, answer) = step(state, action);
            let outcome = match self.random.below(12) {
                0 => Outcome::Answered(self.answer()),
                1..=3 => Outcome::Unknown(failure()),
                4 => Outcome::NotApplied(failure()),
                _ => Outcome::Answered(answer),
            };
            // A request without an answer may have taken effect.
            let happens = match outcome {
                Outcome::Unknown(_) => self.random.below(2) == 0,
                _ => !matches!(outcome, Outcome::NotApplied(_)),
            };
            state = if happens { next } else { state };
            let begin = Duration::from_secs((10 * at).saturating_sub(self.random.below(25)));
            let end = Duration::from_secs(10 * at + self.random.below(25));
            events.push(Event { member: 0, name: "x".to_owned(), action, outcome, begin, end });
        }
        events
    }
}

/// Returns whether some order of the remaining requests explains their answers.
fn explained(remaining: &[&Event], state: State) -> bool {
    let answered = |event: &&Event| matches!(event.outcome, Outcome::Answered(_));
    if !remaining.iter().any(answered) {
        return true;
    }
    remaining.iter().enumerate().any(|(index, event)| {
        let others = [&remaining[..index], &remaining[index + 1..]].concat();
        if others.iter().filter(|other| answered(other)).any(|other| other.end < event.begin) {
            return false;
        }
        let (next, answer) = step(state, event.action);
        match &event.outcome {
            Outcome::Answered(given) => *given == answer && explained(&others, next),
            Outcome::Unknown(_) => explained(&others, next),
            Outcome::NotApplied(_) => false,
        }
    })
}

#[test]
fn the_search_agrees_with_an_exhaustive_search() {
    let mut generator = Generator { random: Random(1), values: 0 };
    let mut linearizable = 0;
    for number in 0..HISTORIES {
        generator.values = if number % 2 == 0 { 3 } else { 12 };
        let events = generator.history();
        let all: Vec<&Event> = events.iter().collect();
        let expected = explained(&all, None);
        assert_eq!(check(&events).is_ok(), expected, "{number}: {events:#?}");
        linearizable += u64::from(expected);
    }
    assert!(
        (HISTORIES / 4..HISTORIES * 3 / 4).contains(&linearizable),
        "{linearizable} are linearizable"
    );
}
