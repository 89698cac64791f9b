//! Operations on one profile, and conclusions about those with an unknown outcome.

use std::{collections::HashMap, time::Duration};

use super::{Action, Answer, Event, Value};

/// A request on the profile, or the part of a list that concerns it.
#[derive(Debug)]
pub(super) struct Operation<'a> {
    pub(super) event: &'a Event,
    pub(super) action: Action,
    /// `None` if the outcome is unknown.
    pub(super) answer: Option<Answer>,
    /// The latest time at which the operation can have taken effect.
    pub(super) end: Duration,
}

impl<'a> Operation<'a> {
    pub(super) fn required(event: &'a Event, action: Action, answer: &Answer) -> Self {
        Self { event, action, answer: Some(answer.clone()), end: event.end }
    }

    pub(super) fn optional(event: &'a Event) -> Self {
        Self { event, action: event.action, answer: None, end: Duration::MAX }
    }

    /// Returns the value that the profile had when this operation took effect, if known.
    pub(super) fn observed_value(&self) -> Option<Value> {
        match (self.action, &self.answer) {
            (Action::Get, Some(Answer::Found(value))) => Some(*value),
            (Action::Swap { from, .. }, Some(Answer::Done)) => Some(from),
            _ => None,
        }
    }

    /// Returns the value that the operation read or expected.
    pub(super) fn expected_value(&self) -> Option<Value> {
        match self.action {
            Action::Swap { from, .. } => Some(from),
            _ => self.observed_value(),
        }
    }

    /// Returns the value that the operation wrote, unless it was rejected.
    fn wrote(&self) -> Option<Value> {
        let (Action::Create(value) | Action::Set(value) | Action::Swap { to: value, .. }) =
            self.action
        else {
            return None;
        };
        matches!(self.answer, None | Some(Answer::Done)).then_some(value)
    }
}

/// Returns the values that only one operation can have written, with the index of that operation.
pub(super) fn sole_writers(parts: &[Operation<'_>]) -> HashMap<Value, usize> {
    let mut writers: HashMap<Value, Option<usize>> = HashMap::new();
    for (index, part) in parts.iter().enumerate() {
        let Some(value) = part.wrote() else { continue };
        writers.entry(value).and_modify(|sole| *sole = None).or_insert(Some(index));
    }
    writers.into_iter().filter_map(|(value, index)| Some((value, index?))).collect()
}

/// Marks operations with an unknown outcome as successful if their value was read. They took effect before that read
/// was answered.
pub(super) fn resolve_unknown(parts: &mut [Operation<'_>]) {
    let writers = sole_writers(parts);
    loop {
        let mut done = true;
        for index in 0..parts.len() {
            let Some(writer) = parts[index].observed_value().and_then(|value| writers.get(&value))
            else {
                continue;
            };
            let seen = parts[index].end;
            let writer = &mut parts[*writer];
            if writer.answer.is_none() || writer.end > seen {
                (writer.answer, writer.end) = (Some(Answer::Done), writer.end.min(seen));
                done = false;
            }
        }
        if done {
            return;
        }
    }
}
