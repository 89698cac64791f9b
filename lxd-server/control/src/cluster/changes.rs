//! Logs how the cluster changes: its members, whether they respond, their roles and the leader. Each member logs what
//! it observes, so the logs of any member explain an outage.

use super::listing;
use base::clock;
use base::id::MemberId;
use lxd_member::context::Context;
use lxd_member::db::tables::members::{self, State};
use lxd_member::error::Result;
use lxd_member::tasks::Task;
use lxd_resources::model::cache;
use std::collections::BTreeMap;
use std::time::Duration;

/// The cluster as this member observes it. Empty on a standalone server.
#[derive(Clone, Debug, Default, PartialEq)]
struct View {
    leader: Option<String>,
    members: BTreeMap<String, Member>,
}

#[derive(Clone, Debug)]
struct Member {
    /// The node id, which stays the same if the member is renamed.
    id: MemberId,
    online: bool,
    /// The reason why the member is offline, as in `lxc cluster list`.
    message: String,
    /// `database`, `database-standby` or nothing.
    role: Option<String>,
}

/// The message is ignored, because it contains the time since the last contact.
impl PartialEq for Member {
    fn eq(&self, other: &Self) -> bool {
        (self.online, &self.role) == (other.online, &other.role)
    }
}

/// The task that logs changes of the cluster. A state is only logged if the next observation confirms it, so an election
/// does not look like an outage.
#[derive(Default)]
pub struct ChangeLog {
    logged: View,
    previous: View,
}

impl Task<Context> for ChangeLog {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(1));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let view = observe(ctx).await;
        if view == self.previous && view != self.logged {
            for change in changes(&self.logged, &view) {
                tracing::info!("{change}");
            }
            self.logged = view.clone();
        }
        self.previous = view;
        Ok(())
    }
}

async fn observe(ctx: &Context) -> View {
    let mut view = View::default();
    if !lxd_resources::model::member::is_clustered(ctx) {
        return view;
    }
    let members = cache::list(ctx, |tx, _| members::list(tx)).await.unwrap_or_default();
    let status = ctx.db.status();
    let now = clock::now();
    for member in members.iter().filter(|member| member.state != State::Joining).cloned() {
        let id = member.id;
        let mut shown = listing::show(member, &status, now);
        if let Some(place) = shown.roles.iter().position(|role| role == "database-leader") {
            shown.roles.remove(place);
            view.leader = Some(shown.server_name.clone());
        }
        let role = shown.roles.into_iter().find(|role| role.starts_with("database"));
        let online = shown.status != "Offline";
        let member = Member { id, online, message: shown.message, role };
        view.members.insert(shown.server_name, member);
    }
    view
}

/// Describes the differences between two views.
fn changes(before: &View, after: &View) -> Vec<String> {
    let mut changes = Vec::new();
    if before.members.is_empty() && !after.members.is_empty() {
        let names: Vec<&str> = after.members.keys().map(String::as_str).collect();
        changes.push(format!("The members of the cluster are {}", names.join(", ")));
    }
    for (name, member) in &after.members {
        let renamed = before.members.iter().find(|(_, former)| former.id == member.id);
        let former = before.members.get(name).or(renamed.map(|(_, former)| former));
        match renamed {
            Some((old, _)) if old != name => changes.push(format!("{old} is now called {name}")),
            None if former.is_none() && !before.members.is_empty() => {
                changes.push(format!("{name} has joined the cluster"));
            }
            _ => {}
        }
        match (former.is_none_or(|former| former.online), member.online) {
            (true, false) => changes.push(format!("{name} is offline: {}", member.message)),
            (false, true) => changes.push(format!("{name} is online again")),
            _ => {}
        }
        if former.is_some_and(|former| former.role != member.role) {
            let role = member.role.as_deref().unwrap_or("none");
            changes.push(format!("The database role of {name} is now: {role}"));
        }
    }
    let remains = |name: &String, id: MemberId| {
        after.members.contains_key(name) || after.members.values().any(|member| member.id == id)
    };
    let removed = before.members.iter().filter(|(name, member)| !remains(name, member.id));
    if !after.members.is_empty() {
        changes.extend(removed.map(|(name, _)| format!("{name} was removed from the cluster")));
    }
    match &after.leader {
        leader if *leader == before.leader => {}
        Some(leader) => changes.push(format!("{leader} is now the database leader")),
        None if after.members.is_empty() => {}
        None => changes.push("No majority of the members is reachable".to_owned()),
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(leader: Option<&str>, members: &[(&str, bool, Option<&str>)]) -> View {
        let member = |(name, online, role): &(&str, bool, Option<&str>)| {
            let role = role.map(str::to_owned);
            let message = "No heartbeat for 9s".to_owned();
            // The digit in the name.
            let id = name.trim_matches(char::is_alphabetic).parse().unwrap();
            ((*name).to_owned(), Member { id, online: *online, message, role })
        };
        let members = members.iter().map(member).collect();
        View { leader: leader.map(str::to_owned), members }
    }

    #[test]
    fn changes_are_described_with_the_names_of_members() {
        let database = Some("database");
        let three = [("n1", true, database), ("n2", true, database), ("n3", true, database)];
        let three = view(Some("n1"), &three);
        let one_lost = [("n1", false, database), ("n2", true, database), ("n3", true, database)];
        let one_lost = view(Some("n2"), &one_lost);
        let replaced = [("n2", true, database), ("n3", true, None), ("n4", true, None)];
        let replaced = view(Some("n2"), &replaced);
        let alone = [("n1", true, database), ("n2", false, database), ("n3", false, database)];
        let alone = view(None, &alone);
        let renamed = [("rack1", true, database), ("n2", true, database), ("n3", true, database)];
        let renamed = view(Some("n2"), &renamed);
        for (before, after, expected) in [
            (&three, &three, &[][..]),
            (&three, &renamed, &["n1 is now called rack1", "n2 is now the database leader"]),
            (
                &View::default(),
                &three,
                &["The members of the cluster are n1, n2, n3", "n1 is now the database leader"],
            ),
            (
                &three,
                &one_lost,
                &["n1 is offline: No heartbeat for 9s", "n2 is now the database leader"],
            ),
            (&one_lost, &three, &["n1 is online again", "n1 is now the database leader"]),
            (
                &one_lost,
                &replaced,
                &[
                    "The database role of n3 is now: none",
                    "n4 has joined the cluster",
                    "n1 was removed from the cluster",
                ],
            ),
            (
                &three,
                &alone,
                &[
                    "n2 is offline: No heartbeat for 9s",
                    "n3 is offline: No heartbeat for 9s",
                    "No majority of the members is reachable",
                ],
            ),
            (&three, &View::default(), &[]),
        ] {
            assert_eq!(changes(before, after), expected);
        }
    }
}
