//! `thalweg quorum`: shows the quorum's status, and adds or removes members.

use std::io;

use anyhow::Result;
use thalweg_scheduler::{MemberAddress, QuorumStatus};

use super::cluster::ClusterArgs;

/// Shows the quorum of JobManagers or changes its members
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Shows the members, the leader and each member's log position
    Status {
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Adds a JobManager that was started without a member list; it votes once it has caught up
    Add {
        #[command(flatten)]
        cluster: ClusterArgs,
        /// The member's id and control address
        #[arg(value_name = "NUMBER@HOST:PORT")]
        member: MemberAddress,
    },
    /// Removes a JobManager from the quorum
    Remove {
        #[command(flatten)]
        cluster: ClusterArgs,
        /// Id of the member
        #[arg(value_name = "NUMBER")]
        member: u64,
    },
}

pub async fn run(args: Args) -> Result<()> {
    let status = match args.verb {
        Verb::Status { cluster } => cluster.rest().await?.quorum().await?,
        Verb::Add { cluster, member } => cluster.rest().await?.add_member(&member).await?,
        Verb::Remove { cluster, member } => cluster.rest().await?.remove_member(member).await?,
    };
    print(&mut io::stdout().lock(), &status)
}

fn print(out: &mut impl io::Write, status: &QuorumStatus) -> Result<()> {
    let index = |index: Option<u64>| index.map_or("-".to_owned(), |index| index.to_string());
    writeln!(
        out,
        "Member {}: term {}, log up to {}, applied up to {}, snapshot up to {}",
        status.member,
        status.term,
        index(status.last_log_index),
        index(status.applied_index),
        index(status.snapshot_index)
    )?;
    for member in &status.members {
        let role = match (member.leads, member.votes) {
            (true, _) => "leads",
            (false, true) => "follows",
            (false, false) => "learns",
        };
        let matched =
            member.matched.map_or(String::new(), |matched| format!("  has the log up to {matched}"));
        writeln!(out, "{:>4}  {:<24} {role}{matched}", member.member, member.address)?;
    }
    Ok(())
}
