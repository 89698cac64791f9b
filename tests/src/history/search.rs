//! Searches for an order of the operations on one profile that explains every answer: the algorithm of Wing and
//! Gong with Lowe's cache of visited states ("Testing for linearizability", 2017).
//!
//! An operation with an unknown outcome may take effect at any time after its beginning, or never. A value that only
//! one operation can have written is replaced only after all operations that observed it, because it never returns.

use std::{
    collections::{HashMap, HashSet},
    fmt::Write,
    mem::discriminant,
    time::Duration,
};

use super::{
    Action, Answer, Value,
    model::{State, step},
    operation::{Operation, resolve_unknown, sole_writers},
};

/// Limit of visited states, far above the number that any linearizable history has needed.
const TRIED_MAX: usize = 100_000;
/// Number of writes that the explanation of a violation lists.
const EXPLAINED_WRITES: usize = 12;

/// The beginning of a possible order, and the state after it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Prefix {
    /// The operations with a known outcome that it contains, by index.
    required: Bits,
    /// The smallest index that `required` does not contain.
    first: usize,
    /// The size of `required`.
    count: usize,
    /// The operations with an unknown outcome that it contains, by index.
    optional: Bits,
    state: State,
    /// The state before the last optional operation, while no answer has depended on that operation.
    before: Option<State>,
}

/// A set of small numbers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Bits(Box<[u64]>);

impl Bits {
    fn new(count: usize) -> Self {
        Self(vec![0; count.div_ceil(64)].into())
    }

    fn add(&mut self, number: usize) {
        self.0[number / 64] |= 1 << (number % 64);
    }

    fn has(&self, number: usize) -> bool {
        self.0[number / 64] & 1 << (number % 64) != 0
    }
}

pub(super) struct Search<'a> {
    required: Vec<Operation<'a>>,
    optional: Vec<Operation<'a>>,
    /// Required operations that observed a value that only one operation can have written.
    observed: HashMap<Value, Vec<usize>>,
    /// Required operations that were rejected because the profile did not have this value.
    rejected: HashMap<Value, Vec<usize>>,
    /// Values that any operation read or expected.
    expected: HashSet<Value>,
}

impl<'a> Search<'a> {
    pub(super) fn new(mut parts: Vec<Operation<'a>>) -> Self {
        resolve_unknown(&mut parts);
        parts.sort_by_key(|part| part.event.begin);
        let expected = parts.iter().filter_map(Operation::expected_value).collect();
        let sole = sole_writers(&parts);
        let (required, optional): (Vec<_>, Vec<_>) =
            parts.into_iter().partition(|part| part.answer.is_some());
        let mut observed = HashMap::<_, Vec<_>>::new();
        let mut rejected = HashMap::<_, Vec<_>>::new();
        for (index, part) in required.iter().enumerate() {
            if let Some(value) = part.observed_value().filter(|value| sole.contains_key(value)) {
                observed.entry(value).or_default().push(index);
            }
            if let (Some(value), Some(Answer::Changed)) = (part.expected_value(), &part.answer) {
                rejected.entry(value).or_default().push(index);
            }
        }
        Self { required, optional, observed, rejected, expected }
    }

    fn start(&self) -> Prefix {
        let required = Bits::new(self.required.len());
        let optional = Bits::new(self.optional.len());
        Prefix { required, first: 0, count: 0, optional, state: None, before: None }
    }

    /// Searches for an order. If no order exists, returns an explanation of the longest prefix that was found.
    pub(super) fn run(&self) -> Result<(), String> {
        let mut tried = HashSet::new();
        let mut best = self.start();
        let mut open = vec![self.start()];
        while let Some(mut prefix) = open.pop() {
            self.append_reads(&mut prefix);
            if prefix.count == self.required.len() {
                return Ok(());
            }
            if prefix.count >= best.count {
                best = prefix.clone();
            }
            if tried.len() == TRIED_MAX {
                return Err(format!("undecided; {}", self.explanation(&best)));
            }
            if !tried.contains(&prefix) {
                self.branch(&prefix, &mut open);
                tried.insert(prefix);
            }
        }
        Err(self.explanation(&best))
    }

    /// Appends all possible operations that never change the state. Doing this first excludes no order.
    fn append_reads(&self, prefix: &mut Prefix) {
        loop {
            let mut reads = self.possible(prefix);
            reads.retain(|index| {
                let part = &self.required[*index];
                let (_, answer) = step(prefix.state, part.action);
                answer != Answer::Done && part.answer.as_ref() == Some(&answer)
            });
            if reads.is_empty() {
                return;
            }
            for index in reads {
                let action = self.required[index].action;
                let shown = |before| step(before, action).1 != step(prefix.state, action).1;
                if prefix.before.is_some_and(shown) {
                    prefix.before = None;
                }
                self.append(prefix, index);
            }
        }
    }

    /// Adds all possible continuations. The most promising ones are added last and tried first.
    fn branch(&self, prefix: &Prefix, open: &mut Vec<Prefix>) {
        let until = self.earliest_end(prefix);
        for (index, part) in self.optional.iter().enumerate() {
            let late = part.event.begin > until || prefix.optional.has(index);
            let (state, _) = step(prefix.state, part.action);
            let same = late || state == prefix.state;
            if same || self.must_stay(prefix, None) || self.can_skip(prefix, state, part.action) {
                continue;
            }
            let mut next = Prefix { state, before: Some(prefix.state), ..prefix.clone() };
            next.optional.add(index);
            open.push(next);
        }
        for index in self.distinct(prefix).into_iter().rev() {
            let part = &self.required[index];
            let (state, answer) = step(prefix.state, part.action);
            let is_explained =
                part.answer.as_ref() == Some(&answer) && !self.must_stay(prefix, Some(index));
            if is_explained && !has_no_effect(prefix, part.action) {
                let mut next = Prefix { state, before: None, ..prefix.clone() };
                self.append(&mut next, index);
                open.push(next);
            }
        }
    }

    /// Returns the possible operations by their end. Of successful writes that no answer can distinguish, only the first
    /// remains, because in any order it can swap places with the others.
    fn distinct(&self, prefix: &Prefix) -> Vec<usize> {
        let mut possible = self.possible(prefix);
        possible.sort_by_key(|index| self.required[*index].end);

        let mut kinds = HashSet::new();
        possible.retain(|index| {
            let part = &self.required[*index];
            !self.is_anonymous(part) || kinds.insert(discriminant(&part.action))
        });
        possible
    }

    /// Returns whether an operation is a successful write that leaves no value which any operation expects.
    fn is_anonymous(&self, part: &Operation<'_>) -> bool {
        let is_unexpected = match part.action {
            Action::Create(value) | Action::Set(value) => !self.expected.contains(&value),
            Action::Delete => true,
            Action::Swap { .. } | Action::Get | Action::List => false,
        };
        is_unexpected && part.answer == Some(Answer::Done)
    }

    /// Returns whether a remaining operation observed the current value, which must therefore not be replaced yet.
    fn must_stay(&self, prefix: &Prefix, except: Option<usize>) -> bool {
        let observed = prefix.state.and_then(|value| self.observed.get(&value));
        observed.is_some_and(|observed| {
            observed.iter().any(|index| Some(*index) != except && !prefix.required.has(*index))
        })
    }

    /// Returns whether an optional operation can be skipped here: it hides the effect of the previous optional one, or
    /// it writes a value that no operation expects while no remaining operation was rejected because of the current
    /// one.
    fn can_skip(&self, prefix: &Prefix, next: State, action: Action) -> bool {
        let (Some(now), Some(next)) = (prefix.state, next) else {
            return has_no_effect(prefix, action);
        };
        let rejected = self.rejected.get(&now);
        let rejected =
            rejected.is_some_and(|all| all.iter().any(|index| !prefix.required.has(*index)));
        has_no_effect(prefix, action) || !self.expected.contains(&next) && !rejected
    }

    fn append(&self, prefix: &mut Prefix, index: usize) {
        prefix.required.add(index);
        prefix.count += 1;
        while prefix.first < self.required.len() && prefix.required.has(prefix.first) {
            prefix.first += 1;
        }
    }

    /// Returns the required operations that may come next: those that began before any remaining one ended.
    fn possible(&self, prefix: &Prefix) -> Vec<usize> {
        let until = self.earliest_end(prefix);
        self.remaining(prefix)
            .take_while(|index| self.required[*index].event.begin <= until)
            .collect()
    }

    fn earliest_end(&self, prefix: &Prefix) -> Duration {
        let mut earliest = Duration::MAX;
        for index in self.remaining(prefix) {
            let part = &self.required[index];
            if part.event.begin > earliest {
                break;
            }
            earliest = earliest.min(part.end);
        }
        earliest
    }

    fn remaining(&self, prefix: &Prefix) -> impl Iterator<Item = usize> {
        (prefix.first..self.required.len()).filter(|index| !prefix.required.has(*index))
    }

    fn explanation(&self, best: &Prefix) -> String {
        let until = self.earliest_end(best);
        let mut text = format!("with the profile {:?} no order fits these:", best.state);
        for index in self.possible(best) {
            let part = &self.required[index];
            let _ = write!(text, "\n  {:?} {:?} in {}", part.action, part.answer, part.event);
        }
        let before =
            |part: &&Operation<'_>| part.event.begin <= until && part.action != Action::Get;
        let _ = write!(text, "\nafter these writes:");
        let mut writes: Vec<_> =
            self.required.iter().chain(&self.optional).filter(before).collect();
        writes.sort_by_key(|part| part.event.begin);
        for part in writes.iter().rev().take(EXPLAINED_WRITES).rev() {
            let _ = write!(text, "\n  {}", part.event);
        }
        text
    }
}

/// Returns whether the last optional operation would have no visible effect if `action` came next. The order without it
/// is tried, too, and excludes fewer continuations.
fn has_no_effect(prefix: &Prefix, action: Action) -> bool {
    prefix.before.is_some_and(|before| step(before, action) == step(prefix.state, action))
}
