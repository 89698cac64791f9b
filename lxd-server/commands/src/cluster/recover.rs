//! `lxd cluster recover-from-quorum-loss`.

use super::{StoppedMember, confirm, print_next_steps};
use crate::args::Recover;
use crate::print;
use lxd_member::db::tables::members::Member;
use lxd_member::error::{Error, Kind, Result};

/// Makes this server the only voter of its cluster.
pub(super) async fn run(arguments: &Recover) -> Result<()> {
    let member = StoppedMember::open().await?;
    let answers = member.ask_others().await;
    let (available, voters) = member.available_voters(&answers);
    if 2 * available > voters {
        return Err(Error::conflict(
            "A majority of the voters is available. Start lxd here instead",
        ));
    }
    let mut question = format!(
        "{} becomes the only member with a current database. Continue only if a majority of the \
         members is lost for good.\n\n",
        member.own.name
    );
    for (Member { name, address, .. }, is_older) in member.others.iter().zip(answers) {
        let state = match is_older {
            Ok(true) => {
                return Err(Error::conflict(format_args!(
                    "{name} ({address}) has newer data. Run this command there"
                )));
            }
            Err(error) if error.kind == Kind::Forbidden => {
                return Err(Error::conflict(format_args!(
                    "{name} ({address}) does not accept this server as a member, so a recovery would create a second \
                     cluster. Run \"lxd cluster doctor\""
                )));
            }
            Ok(false) => "responds, and has no newer data",
            Err(_) => "does not respond; changes that only this member has are lost",
        };
        question += &format!("  {name} ({address}): {state}\n");
    }
    if arguments.dry_run {
        return print(&question);
    }
    if !arguments.quiet {
        confirm(&question)?;
    }
    let copy = member.replica.recover(&member.own.address).await?;
    print_next_steps(Some(&copy))
}
