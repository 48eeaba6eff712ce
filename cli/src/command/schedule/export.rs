//! `thalweg schedule export`: writes schedules as the files that `apply` reads.

use std::{
    collections::BTreeMap,
    fs,
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, bail};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_client::remote::Listing;
use thalweg_graph::secret::MASK;
use thalweg_scheduler::schedules::Schedule;
use thalweg_schedules::{file, folder, settings};

use crate::command::{cluster::ClusterArgs, warn};

/// Number of schedules that are fetched at a time.
const REQUESTS_AT_ONCE: usize = 8;

/// Writes schedules as files that `apply` reads; secrets are masked
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Names of the schedules [default: all]
    #[arg(value_name = "NAME", conflicts_with = "group")]
    names: Vec<String>,
    /// Export the schedules of this group
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Folder for the files [default: print one schedule]
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Overwrite files that say something else
    #[arg(long, requires = "output")]
    force: bool,
}

/// Fetches the schedules, and prints or writes them.
pub async fn run(args: Args, out: &mut impl Write) -> Result<()> {
    let Args { cluster, mut names, group, output, force } = args;
    if output.is_none() && names.len() != 1 {
        bail!("each schedule has a file of its own: name one schedule, or a folder with `--output`");
    }
    let rest = cluster.rest().await?;
    if names.is_empty() {
        let listed = rest.schedules(&Listing { group, ..Listing::default() }).await?;
        names.extend(listed.into_iter().map(|schedule| schedule.name));
    }
    let fetched = stream::iter(&names).map(|name| rest.schedule(name)).buffered(REQUESTS_AT_ONCE);
    let schedules: Vec<Schedule> = fetched.map_ok(|details| details.schedule).try_collect().await?;
    if schedules.iter().any(|schedule| schedule.script == MASK) {
        bail!("this token may not read scripts: exporting needs the role `submit`");
    }
    let warnings: Vec<_> = schedules.iter().filter_map(masked_settings).collect();
    warn(&warnings);
    let Some(output) = output else {
        return schedules.iter().try_for_each(|schedule| Ok(write!(out, "{}", file::render(schedule))?));
    };
    let files = files_to_write(&output, &schedules, force)?;
    fs::create_dir_all(&output)
        .with_context(|| format!("cannot create the folder `{}`", output.display()))?;
    for (path, text) in &files {
        folder::write_file(path, text)?;
        writeln!(out, "{}", path.display())?;
    }
    let unchanged = schedules.len() - files.len();
    Ok(writeln!(out, "Exported: {} written, {unchanged} unchanged.", files.len())?)
}

fn masked_settings(schedule: &Schedule) -> Option<String> {
    let masked = settings::of_schedule(schedule).into_iter().filter(|(_, value)| value.ends_with(MASK));
    let keys: Vec<_> = masked.map(|(key, _)| key).collect();
    (!keys.is_empty()).then(|| {
        let (name, keys) = (&schedule.name, keys.join("`, `"));
        format!(
            "`{name}` has `{MASK}` for the secret in `{keys}`. This cluster keeps it; for another, fill it in"
        )
    })
}

/// Returns the text of each file that is missing or differs. A schedule that has a file in a sub-folder
/// keeps its place, because a second file of that name would be an error.
fn files_to_write(output: &Path, schedules: &[Schedule], force: bool) -> Result<BTreeMap<PathBuf, String>> {
    let existing = match fs::metadata(output) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        _ => folder::paths(output)?,
    };
    let existing: BTreeMap<_, _> = existing.into_iter().map(|path| (folder::name_of(&path), path)).collect();
    let mut files = BTreeMap::new();
    for schedule in schedules {
        let text = file::render(schedule);
        let Some(path) = existing.get(&schedule.name) else {
            files.insert(output.join(format!("{}.sql", schedule.name)), text);
            continue;
        };
        if folder::read_file(path.clone()).is_ok_and(|source| file::render(&source.file.schedule) == text) {
            continue;
        }
        if !force {
            bail!("`{}` says something else than the cluster: add `--force` to overwrite it", path.display());
        }
        files.insert(path.clone(), text);
    }
    Ok(files)
}
