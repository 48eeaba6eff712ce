//! `thalweg schedule import`: writes the files of schedules for a crontab or an Oozie coordinator, and reports
//! what it could not carry over. It needs no cluster.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
};

use anyhow::{Result, bail, ensure};
use chrono_tz::Tz;
use thalweg_import::{Imported, Source, crontab, oozie};
use thalweg_scheduler::clock::Timestamp;
use thalweg_schedules::folder;

/// The folder for schedules that need work. `apply` skips it because of its `_`.
const TODO_FOLDER: &str = "_todo";

/// Writes schedule files for a crontab or an Oozie coordinator, and says what it could not carry over
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A crontab, or the XML file of a coordinator or a bundle
    file: PathBuf,
    /// Folder for the schedule files
    #[arg(short, long, value_name = "DIR")]
    output: PathBuf,
    /// Replace files that exist
    #[arg(long)]
    force: bool,
    /// Crontab: time zone of its host, such as `Europe/Berlin` [default: UTC]
    #[arg(long, value_name = "ZONE", value_parser = zone)]
    time_zone: Option<Tz>,
    /// Crontab: each line names a user, as in /etc/crontab and /etc/cron.d
    #[arg(long)]
    system: bool,
    /// Oozie: the job's properties [default: job.properties beside the XML file, or the file of the same name]
    #[arg(long, value_name = "FILE")]
    properties: Option<PathBuf>,
    /// Oozie: a property that overrides those of the file
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    property: Vec<(String, String)>,
    /// Oozie: the workflow's XML file [default: found by the end of the coordinator's app-path]
    #[arg(long, value_name = "FILE")]
    workflow: Option<PathBuf>,
}

fn zone(name: &str) -> Result<Tz, &'static str> {
    name.parse().map_err(|_| "expected a name such as `Europe/Berlin`")
}

fn key_and_value(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or("expected `key=value`")
}

/// Imports the file, writes the schedules and reports on each.
pub fn run(args: &Args, out: &mut impl Write) -> Result<()> {
    let schedules = import(args)?;
    let files: Vec<_> =
        schedules.iter().map(|schedule| (path_of(schedule, &args.output), schedule)).collect();
    // All files are looked at before one is written, so that a refusal changes nothing.
    for (path, schedule) in files.iter().filter(|_| !args.force) {
        let is_free = !path.exists() || fs::read(path).is_ok_and(|bytes| bytes == schedule.text.as_bytes());
        ensure!(
            is_free,
            "`{}` exists with other contents, so nothing was written; `--force` replaces it",
            path.display()
        );
    }
    for (path, schedule) in &files {
        folder::write_file(path, &schedule.text)?;
    }
    for (path, schedule) in &files {
        writeln!(out, "{}", path.display())?;
        schedule.notes.iter().try_for_each(|note| writeln!(out, "  {note}"))?;
    }
    let ready = schedules.iter().filter(|schedule| schedule.is_ready()).count();
    write!(out, "{ready} of {} ready for `thalweg schedule apply`.", schedules.len())?;
    if ready < schedules.len() {
        write!(out, " Mend each TODO, and then move the file out of `{TODO_FOLDER}`.")?;
    }
    Ok(writeln!(out)?)
}

fn import(args: &Args) -> Result<Vec<Imported>> {
    let (source, now) = (Source::read(&args.file)?, Timestamp::wall());
    let file = args.file.display();
    if args.file.extension().is_some_and(|extension| extension == "properties") {
        bail!("name the coordinator's XML file, and give `{file}` with `--properties`");
    }
    if !source.text.trim_start().starts_with('<') {
        let has_oozie_flags =
            args.properties.is_some() || !args.property.is_empty() || args.workflow.is_some();
        ensure!(!has_oozie_flags, "`{file}` is not XML, and a crontab has no properties or workflow");
        let time_zone = args.time_zone.map(|zone| zone.name().to_owned());
        return crontab::import(&source, &crontab::Host { time_zone, has_users: args.system }, now);
    }
    ensure!(
        args.time_zone.is_none() && !args.system,
        "`--time-zone` and `--system` are for a crontab, but `{file}` is XML"
    );
    let beside = [source.folder().join("job.properties"), args.file.with_extension("properties")];
    let beside = beside.into_iter().find(|path| path.is_file());
    let properties = args.properties.clone().or(beside).map(|path| Source::read(&path)).transpose()?;
    // A mistyped flag is an error, not a gap in the schedule.
    args.workflow.as_deref().map(Source::read).transpose()?;
    let job = oozie::Job { properties, overrides: args.property.clone(), workflow: args.workflow.clone() };
    oozie::import(&source, &job, now)
}

fn path_of(schedule: &Imported, output: &Path) -> PathBuf {
    let folder = if schedule.is_ready() { output.to_owned() } else { output.join(TODO_FOLDER) };
    folder.join(format!("{}.sql", schedule.name))
}
