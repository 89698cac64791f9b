//! The rule of placement groups, as a function of plain values.

use base::id::MemberId;
use shared_api::config::placement::{Policy, Rule};
use std::collections::BTreeMap;

/// A placement group with the places of its instances.
#[derive(Clone, Debug)]
pub struct Group {
    pub project: String,
    pub name: String,
    pub rule: Rule,
    /// The unit of each member in the scope of the rule: its name or its failure domain.
    pub units: BTreeMap<MemberId, String>,
    /// The member of each instance, by its name. In a plan of replicas, an instance counts on all its holders.
    pub instances: BTreeMap<String, Vec<MemberId>>,
}

/// The distance of a member from the policy of a group, for one instance. The least is the best.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Misfit {
    /// For `spread`, the other instances in its unit. For `compact`, the lead of the unit that has the most.
    unit: usize,
    /// For `spread`, the other instances on the member, which decide between equally full failure domains.
    member: usize,
}

/// The misfits of all members for one instance.
#[derive(Clone, Debug, Default)]
pub struct Ratings {
    misfits: BTreeMap<MemberId, Misfit>,
    /// The reason why a strict group rejects the members with a misfit, as the rest of a sentence.
    objection: Option<String>,
}

impl Group {
    /// Rates each member as the place of an instance, whose present place does not count.
    pub fn rate(&self, instance: &str) -> Ratings {
        let mut on_member: BTreeMap<MemberId, usize> = BTreeMap::new();
        let mut in_unit: BTreeMap<&String, usize> = BTreeMap::new();
        let others = self.instances.iter().filter(|(name, _)| *name != instance);
        for node in others.flat_map(|(_, nodes)| nodes) {
            let Some(unit) = self.units.get(node) else { continue };
            *on_member.entry(*node).or_default() += 1;
            *in_unit.entry(unit).or_default() += 1;
        }
        let most = in_unit.values().copied().max().unwrap_or_default();

        let mut misfits = BTreeMap::new();
        for (node, unit) in &self.units {
            let unit = in_unit.get(unit).copied().unwrap_or_default();
            let member = on_member.get(node).copied().unwrap_or_default();
            let misfit = match self.rule.policy {
                Policy::Spread => Misfit { unit, member },
                Policy::Compact => Misfit { unit: most - unit, member: 0 },
            };
            misfits.insert(*node, misfit);
        }

        let objection = self
            .rule
            .is_strict
            .then(|| format!("violates placement group \"{}\" ({})", self.name, self.demand()));
        Ratings { misfits, objection }
    }

    /// Records the planned member of an instance.
    pub fn place(&mut self, instance: &str, node: MemberId) {
        self.instances.insert(instance.to_owned(), vec![node]);
    }

    /// Describes the instances that violate a strict group, if there are any.
    pub fn violation(&self) -> Option<String> {
        let mut misplaced: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, nodes) in self.instances.iter().filter(|_| self.rule.is_strict) {
            let ratings = self.rate(name);
            for node in nodes.iter().filter(|node| ratings.objection(**node).is_some()) {
                misplaced.entry(&self.units[node]).or_default().push(name);
            }
        }
        if misplaced.is_empty() {
            return None;
        }

        let places =
            misplaced.iter().map(|(unit, names)| format!("\"{unit}\" has {}", names.join(", ")));
        Some(format!(
            "Placement group \"{}\" requires {}, but {}",
            self.name,
            self.demand(),
            Vec::from_iter(places).join(" and ")
        ))
    }

    fn demand(&self) -> String {
        let unit = self.rule.scope.noun();
        match self.rule.policy {
            Policy::Spread => format!("one instance per {unit}"),
            Policy::Compact => format!("one {unit} for all instances"),
        }
    }
}

impl Ratings {
    /// Returns the misfit of a member.
    pub fn of(&self, node: MemberId) -> Misfit {
        self.misfits.get(&node).copied().unwrap_or_default()
    }

    /// Returns the reason why a strict group rejects a member, as the rest of a sentence.
    pub fn objection(&self, node: MemberId) -> Option<&str> {
        self.objection.as_deref().filter(|_| self.of(node).unit > 0)
    }

    /// Returns ratings that reject no member, for an instance that has to leave its present one.
    #[must_use]
    pub fn permissive(self) -> Self {
        Self { objection: None, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::placement::Scope;

    /// Returns a strict group with the instances `c0`, `c1`, … on these members. Each letter is the domain of a member.
    fn group(policy: Policy, domains: &str, places: &[u64]) -> Group {
        let names = (0..).map(|number| format!("c{number}"));
        Group {
            project: "default".to_owned(),
            name: "g".to_owned(),
            rule: Rule { policy, scope: Scope::FailureDomain, is_strict: true },
            units: (1..).map(MemberId::new).zip(domains.chars().map(String::from)).collect(),
            instances: names.zip(places.iter().map(|node| vec![MemberId::new(*node)])).collect(),
        }
    }

    /// Lists the members from the best to the worst, with the rejected ones in brackets.
    fn order(group: &Group, instance: &str) -> String {
        let ratings = group.rate(instance);
        let mut nodes = Vec::from_iter(group.units.keys().copied());
        nodes.sort_by_key(|node| ratings.of(*node));

        let show = |node: MemberId| match ratings.objection(node) {
            Some(_) => format!("({})", node.get()),
            None => node.get().to_string(),
        };
        Vec::from_iter(nodes.into_iter().map(show)).join(" ")
    }

    #[test]
    fn spread_prefers_empty_domains_and_then_empty_members() {
        let spread = group(Policy::Spread, "aabc", &[1, 3, 3]);
        assert_eq!(order(&spread, "new"), "4 (2) (1) (3)");
        assert_eq!(order(&spread, "c0"), "1 2 4 (3)");
    }

    #[test]
    fn compact_follows_the_majority() {
        assert_eq!(order(&group(Policy::Compact, "aabc", &[]), "new"), "1 2 3 4");
        assert_eq!(order(&group(Policy::Compact, "aabc", &[2, 2, 4]), "new"), "1 2 (4) (3)");
    }

    #[test]
    fn a_reservation_on_a_removed_member_does_not_count() {
        assert_eq!(order(&group(Policy::Compact, "ab", &[9]), "new"), "1 2");
    }

    #[test]
    fn only_strict_groups_have_violations() {
        assert_eq!(group(Policy::Spread, "aab", &[1, 3]).violation(), None);
        assert_eq!(group(Policy::Compact, "aab", &[1, 2]).violation(), None);

        let split = group(Policy::Compact, "aab", &[1, 2, 3]).violation().unwrap();
        assert!(split.ends_with("for all instances, but \"b\" has c2"), "{split}");

        let mut crowded = group(Policy::Spread, "aab", &[1, 2, 3]);
        assert!(crowded.violation().unwrap().ends_with("but \"a\" has c0, c1"));
        crowded.rule.is_strict = false;
        assert_eq!(crowded.violation(), None);
    }
}
