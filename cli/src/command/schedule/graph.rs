//! `thalweg schedule graph`: prints who waits for whom, from a cluster or from files.

use std::{
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::{Result, anyhow};
use thalweg_client::remote::Listing;
use thalweg_schedules::{
    folder,
    status::Summary,
    tree::{self, Cycle, upstream_name},
};

use crate::command::{cluster::ClusterArgs, warn};

/// Shows schedules as a tree of who waits for whom, with the state of each newest run
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Show only this schedule, what it waits for and what waits for it [default: all]
    #[arg(value_name = "NAME", conflicts_with_all = ["group", "file"])]
    name: Option<String>,
    /// Show only the schedules of this group
    #[arg(long, value_name = "GROUP", conflicts_with = "file")]
    group: Option<String>,
    /// Show the schedule files in this folder and check them for cycles, without a cluster
    #[arg(short, long, value_name = "PATH")]
    file: Option<PathBuf>,
}

/// Prints the tree.
pub async fn run(Args { cluster, name, group, file }: Args, out: &mut impl Write) -> Result<()> {
    let lines = match file {
        Some(path) => of_files(&path)?,
        None => {
            let rest = cluster.rest().await?;
            let schedules = match name {
                Some(name) => rest.schedule_graph(&name).await?,
                None => rest.schedules(&Listing { group, ..Listing::default() }).await?,
            };
            // Pages are read one after another, and the dependencies may be turned around between two.
            tree::draw(&schedules)
                .map_err(|_| anyhow!("the schedules changed while they were read: try again"))?
        }
    };
    lines.iter().try_for_each(|line| Ok(writeln!(out, "{line}")?))
}

fn of_files(path: &Path) -> Result<Vec<String>> {
    let sources = folder::read(path)?;
    let place = |name: &str, index: usize| {
        sources[name].place(sources[name].file.line_of_field(&format!("after[{index}]")))
    };
    let schedules: Vec<_> = sources.values().map(|source| Summary::of(&source.file.schedule)).collect();
    for Summary { name, after, .. } in &schedules {
        for (index, upstream) in after.iter().map(|after| upstream_name(after)).enumerate() {
            if !sources.contains_key(upstream) {
                warn(&[format!(
                    "{}: `{upstream}` has no file here, so the cluster must have it",
                    place(name, index)
                )]);
            }
        }
    }
    tree::draw(&schedules).map_err(|Cycle(names)| {
        let (first, second) = (&names[0], &names[1 % names.len()]);
        let index =
            sources[first].file.schedule.after.iter().position(|after| upstream_name(after) == second);
        let place = place(first, index.unwrap_or_default());
        anyhow!(
            "{place}: schedules cannot wait for each other: `{}` after `{first}`",
            names.join("` after `")
        )
    })
}
