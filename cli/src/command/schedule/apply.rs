//! `thalweg schedule apply`: makes a cluster's schedules match their files, in one step.
//!
//! The schedules of a folder make up a *group*, named after the folder. `--prune` removes only from that
//! group, so it never touches schedules that were added by hand or from another folder.

use std::{
    collections::BTreeMap,
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, anyhow, bail};
use thalweg_client::remote::{ApplyOptions, ErrorLocation, Refusal};
use thalweg_graph::{SqlError, sql_error::Position};
use thalweg_schedules::{
    difference,
    folder::{self, Source},
    status::Action,
};

use super::add::warn_if_in_memory;
use crate::command::{cluster::ClusterArgs, warn};

/// Length of the longest name of a group.
const GROUP_CHARS_MAX: usize = 64;

/// Creates and replaces schedules as their files say, all or none, and shows the difference
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// A file `NAME.sql` with settings such as `-- @cron 30 2 * * *` at its head, or a folder of them
    #[arg(short, long, value_name = "PATH")]
    file: PathBuf,
    /// The group that the schedules belong to [default: the folder's name]
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Remove the group's schedules that have no file in the folder
    #[arg(long)]
    prune: bool,
    /// Take over schedules that belong to another group
    #[arg(long)]
    adopt: bool,
    /// Create the new schedules paused
    #[arg(long)]
    paused: bool,
    /// Validate the files and show the difference without changing anything
    #[arg(long)]
    dry_run: bool,
}

/// Applies the files and prints what has changed.
pub async fn run(args: Args, out: &mut impl Write) -> Result<()> {
    let Args { cluster, file: path, group, prune, adopt, paused, dry_run } = args;
    let (sources, is_folder, is_group_named) = (folder::read(&path)?, path.is_dir(), group.is_some());
    if prune && !is_folder {
        bail!("`--prune` needs a folder: with one file it would remove all other schedules of the group");
    }
    // A checkout that went wrong must not empty a group.
    if sources.is_empty() && !(prune && is_group_named) {
        bail!(
            "`{}` has no `.sql` files; to remove a whole group, add `--prune` and name it with `--group`",
            path.display()
        );
    }
    let group = match group {
        None if is_folder => Some(group_of(&path)?),
        group => group,
    };
    let how = ApplyOptions { group, is_group_named, prune, adopt, paused, dry_run };
    let rest = cluster.rest().await?;
    let schedules: Vec<_> = sources.values().map(|source| &source.file.schedule).collect();
    let (mut changes, warnings) =
        rest.apply_schedules(&schedules, &how).await.map_err(|error| in_file(error, &sources))?;
    warn(&warnings);
    // One file says nothing about the rest of its group.
    changes.retain(|change| is_folder || change.action != Action::Leave);
    if !dry_run && changes.iter().any(|change| change.action == Action::Create) {
        warn_if_in_memory(&rest).await;
    }
    changes.iter().try_for_each(|change| write!(out, "{}", difference::describe(change)))?;
    let headline = if dry_run { "Dry run, nothing is changed" } else { "Applied" };
    let group = how.group.map(|group| format!(" (group {group})")).unwrap_or_default();
    Ok(writeln!(out, "{headline}: {}{group}.", difference::totals(&changes))?)
}

/// Names a group after its folder, replacing what a name cannot have.
fn group_of(folder: &Path) -> Result<String> {
    // A link keeps its own name, because `current` may lead to a new release each time.
    let named = match folder.file_name() {
        Some(_) => folder.to_owned(),
        None => folder.canonicalize().with_context(|| format!("cannot read `{}`", folder.display()))?,
    };
    let name = named.file_name().unwrap_or_default().to_string_lossy();
    let allowed = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '_' | '.') { c } else { '-' };
    let group: String = name.trim_start_matches('.').chars().map(allowed).take(GROUP_CHARS_MAX).collect();
    if !group.contains(|c: char| c.is_ascii_alphanumeric()) {
        bail!("no group can be named after `{}`: choose a name with `--group`", named.display());
    }
    Ok(group)
}

/// Turns the JobManager's error about a schedule into one about its file and line.
fn in_file(error: anyhow::Error, sources: &BTreeMap<String, Source>) -> anyhow::Error {
    let text = format!("{}{}", error.root_cause(), advice(&error));
    let Some(location) = error.downcast_ref::<ErrorLocation>() else {
        return if error.is::<Refusal>() { anyhow!(text) } else { error };
    };
    let Some(source) = sources.get(&location.schedule) else { return anyhow!(text) };
    let line = match (location.line, &location.field) {
        (Some(line), _) => source.file.line_of_script(line as usize),
        (None, field) => field.as_ref().and_then(|field| source.file.line_of_field(field)),
    };
    match (error.downcast_ref::<SqlError>(), line) {
        (Some(error @ SqlError { position: Some(Position { column, .. }), .. }), Some(line)) => {
            let position = Some(Position { line: line as u64, column: *column });
            let placed = SqlError { position, ..error.clone() }.with_caret(&source.text);
            let caret = placed.split_once(&error.message).map_or("", |(_, caret)| caret);
            anyhow!("{}:{column}: {}{caret}", source.place(Some(line)), error.message)
        }
        _ => anyhow!("{}: {}", source.place(line), without_line(&text, location.line)),
    }
}

/// Drops the `line 3: ` with which a message may begin. It counts in the script, not in the file.
fn without_line(text: &str, line: Option<u64>) -> &str {
    let rest = line.and_then(|line| text.strip_prefix(&format!("line {line}")));
    rest.and_then(|rest| rest.split_once(": ")).map_or(text, |(_, message)| message)
}

/// Returns the flags that help with a refusal. The JobManager does not know them.
fn advice(error: &anyhow::Error) -> &'static str {
    match error.downcast_ref::<Refusal>().and_then(|refusal| refusal.code.as_deref()) {
        Some("other-group") => ": name that group with `--group`, or take the schedule over with `--adopt`",
        Some("unrelated-group") => {
            ". If it comes from another folder, choose a new name with `--group`; if not, confirm it with `--group`"
        }
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_named_after_its_folder_however_the_path_is_written() {
        for (path, expected) in
            [("etl", "etl"), ("a/etl/", "etl"), ("./etl/.", "etl"), (".my jobs", "my-jobs")]
        {
            assert_eq!(group_of(Path::new(path)).unwrap(), expected);
        }
        assert_eq!(group_of(Path::new(".")).unwrap(), "cli");
        for nameless in ["/", "夜間"] {
            assert!(group_of(Path::new(nameless)).unwrap_err().to_string().contains("`--group`"));
        }
    }
}
