//! `thalweg quorum restore`: rewrites one member's directory so that it starts as a quorum of one.

use std::{
    io::{self, Write as _},
    path::PathBuf,
};

use anyhow::{Context as _, Result, bail};
use thalweg_graph::{Options, escape, options};
use thalweg_rpc::Security;
use thalweg_scheduler::{Environment, MemberAddress, quorum::restore::Backup};

use crate::{
    command::{address, warn},
    config::{self, Config, ConfigArgs},
};

/// Turns one member's directory into a quorum of one, after a majority was lost for good
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    config: ConfigArgs,

    /// Id and control address of the restored member [default: as configured, or else as recorded]
    #[arg(long, value_name = "NUMBER@HOST:PORT")]
    member: Option<MemberAddress>,

    /// Confirm that the other members are lost for good; without it nothing is changed
    #[arg(long)]
    yes: bool,

    /// The member's directory, or a copy of it [default: high-availability.raft.dir]
    folder: Option<PathBuf>,
}

pub async fn run(args: Args) -> Result<()> {
    let Config { options, warnings } = config::load(&args.config)?;
    warn(&warnings);
    let folder = args.folder.unwrap_or(options.get(&options::HA_DIR)?.into());
    if folder.as_os_str().is_empty() {
        bail!("no directory is given. Name the member's directory, or set `{}`", options::HA_DIR.name);
    }
    let backup = Backup::open(&folder, &Environment::default())?;
    let only = args.member.map_or_else(|| default_member(&backup, &options), Ok)?;
    backup.check_abandoned(Security::from_options(&options)?).await?;

    let (mut out, folder) = (io::stdout(), folder.display());
    let members: Vec<_> = backup.members.iter().map(ToString::to_string).collect();
    let (members, index) = (members.join(", "), backup.last_log_index());
    writeln!(out, "`{folder}` has the log of {members} up to {index}. None of them answers.")?;
    let tokens = backup.valid_tokens()?.join(", ");
    if !tokens.is_empty() {
        writeln!(out, "It has these tokens: {}", escape::line(&tokens))?;
        writeln!(
            out,
            "Later revocations hold if the quorum's shared directory has them. Check `thalweg token list`."
        )?;
    }
    if !args.yes {
        bail!(
            "nothing was changed, because the restore is not confirmed. Add `--yes` to make {only} the only \
             member: the others are then locked out, and what only they have stored is lost"
        );
    }
    backup.restore_as(&only)?;
    Ok(writeln!(
        out,
        "Restored: {only} is the only member. Start it there with `{}: {}` and `{}: {folder}`, then add \
         others with `thalweg quorum add`.",
        options::HA_MEMBER.name,
        only.member,
        options::HA_DIR.name
    )?)
}

fn default_member(backup: &Backup, options: &Options) -> Result<MemberAddress> {
    let id = match (options.get_optional(&options::HA_MEMBER)?, backup.owner) {
        (None, Some(owner)) => owner,
        _ => options.get(&options::HA_MEMBER)?.into(),
    };
    let mut known = address::members(options)?.into_iter().chain(backup.members.iter().cloned());
    known.find(|known| known.member == id).with_context(|| {
        format!("the address of member {id} is not known. Give it with `--member {id}@HOST:PORT`")
    })
}
