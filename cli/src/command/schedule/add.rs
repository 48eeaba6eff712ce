//! `thalweg schedule add`: creates or replaces one schedule from flags. The flags are the keys of
//! `schedules::settings`.

use std::io::Write;

use anyhow::Result;
use clap::ArgGroup;
use thalweg_client::remote::Rest;
use thalweg_graph::{SqlError, options, unknown_options};
use thalweg_program::Program;
use thalweg_schedules::{
    file,
    settings::{self, Setting},
};

use super::{
    NamedArgs,
    conditions::{CAUSE, Conditions, WAITING},
    print,
};
use crate::command::{
    parameters::ScriptSettings,
    source::{Source, SourceArgs},
    warn,
};

const SCRIPT: &str = "Path of the SQL script, which may use variables such as `${scheduled.date}`";
const NOTICES: &str = "Notices (a TARGET is https://…, mailto:ADDRESS or command:NAME)";

/// Adds a schedule and prints its next run times; set job options with `-D`
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new(CAUSE).required(true).multiple(true))]
#[command(mut_arg("script", |script| script.help(SCRIPT)))]
pub struct Args {
    #[command(flatten)]
    named: NamedArgs,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    parameters: ScriptSettings,
    /// Cron expression (minute, hour, day of month, month, day of week) or a shorthand such as `@daily`
    #[arg(long, value_name = "LINE", group = CAUSE, conflicts_with = "every")]
    cron: Option<String>,
    /// Interval between runs, such as `15 min`
    #[arg(long, value_name = "TIME", group = CAUSE)]
    every: Option<String>,
    /// Time zone of the schedule, such as `Europe/Berlin` [default: UTC]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// First day or time at which the schedule may run
    #[arg(long, value_name = "TIME")]
    start: Option<String>,
    /// Last day or time at which the schedule may run
    #[arg(long, value_name = "TIME")]
    end: Option<String>,
    /// Which missed times to run after a pause or a period without a leader [default: last]
    #[arg(long, value_name = "RULE", value_parser = ["none", "last", "all"])]
    catch_up: Option<String>,
    /// Maximum number of missed times to run with `--catch-up all` [default: 100]
    #[arg(long, value_name = "N")]
    catch_up_max: Option<u32>,
    /// What to do when a run is due and the previous one is still active [default: skip]
    #[arg(long, value_name = "RULE", value_parser = ["skip", "queue", "cancel-running", "allow"])]
    overlap: Option<String>,
    /// Number of retries of a failed run [default: 0]
    #[arg(long, value_name = "N")]
    retries: Option<u32>,
    /// Delay before each retry [default: 1 min]
    #[arg(long, value_name = "TIME")]
    retry_delay: Option<String>,
    /// Time limit for a run, including its retries
    #[arg(long, value_name = "TIME")]
    deadline: Option<String>,
    /// Queue for the schedule's jobs
    #[arg(long, value_name = "QUEUE")]
    queue: Option<String>,
    /// Priority of the schedule's jobs
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    priority: Option<i32>,
    /// Number of subtasks per vertex
    #[arg(short, long, value_name = "N")]
    parallelism: Option<u32>,
    /// Create the schedule paused
    #[arg(long, conflicts_with = "replace")]
    paused: bool,
    /// Replace an existing schedule of the same name
    #[arg(long)]
    replace: bool,
    /// Validate the schedule and print its next run times without saving it
    #[arg(long)]
    dry_run: bool,

    /// Wait for the runs of other schedules, such as `orders,stock@-1d`
    #[arg(long, value_name = "NAMES", group = CAUSE, help_heading = WAITING)]
    after: Vec<String>,
    #[command(flatten)]
    conditions: Conditions,
    /// Time limit for the wait, such as `6 h` [default: none]
    #[arg(long, value_name = "TIME", help_heading = WAITING)]
    wait_at_most: Option<String>,
    /// What becomes of a run that has waited that long [default: fail]
    #[arg(long, value_name = "RULE", value_parser = ["fail", "run", "skip"], help_heading = WAITING)]
    on_timeout: Option<String>,

    /// A run is late if it has not ended this long after its scheduled time
    #[arg(long, value_name = "TIME", help_heading = NOTICES)]
    late_after: Option<String>,
    /// Whom to tell when a run has failed and no retry is left
    #[arg(long, value_name = "TARGET", help_heading = NOTICES)]
    on_failure: Vec<String>,
    /// Whom to tell when a run is late
    #[arg(long, value_name = "TARGET", help_heading = NOTICES)]
    on_late: Vec<String>,
    /// Whom to tell when a run succeeds after a failure
    #[arg(long, value_name = "TARGET", help_heading = NOTICES)]
    on_recovery: Vec<String>,
    /// Whom to tell of every run that succeeds
    #[arg(long, value_name = "TARGET", help_heading = NOTICES)]
    on_success: Vec<String>,
}

/// Saves the schedule, or only validates it, and prints its next times.
pub async fn run(args: Args, program: Option<&Program>, out: &mut impl Write) -> Result<()> {
    let (source, NamedArgs { cluster, name }) = (args.source.open(program)?, &args.named);
    let mut schedule = settings::to_schedule(name, "", &args.settings())?;
    schedule.configuration =
        args.parameters.added_to(&cluster.defined()).overridden_by(&schedule.configuration);
    // A program does not set the options that it is given.
    let mut given = schedule.configuration.clone();
    given.0.extend(
        args.parallelism.map(|subtasks| (options::PARALLELISM_DEFAULT.name.to_owned(), subtasks.to_string())),
    );
    let (script, _) = source.script(&given)?;
    let script = script.strip_prefix('\u{feff}').unwrap_or(&script);
    if let (Source::File { path, .. }, Some((line, key))) = (&source, file::first_setting(script)) {
        let path = path.display();
        warn(&[format!(
            "{path}:{line}: `add` takes `@{key}` for a comment; `schedule apply -f` reads such settings"
        )]);
    }
    let rest = cluster.rest().await?;
    schedule.script = match program.is_some() && !args.dry_run {
        true => source.script_for(&rest, &given).await?,
        false => script.to_owned(),
    };
    let saved = match args.replace && rest.find_schedule(name).await?.is_some() {
        true => rest.replace_schedule(&schedule, args.dry_run).await,
        false => rest.create_schedule(&schedule, args.paused, args.dry_run).await,
    };
    let mut details = match saved {
        Err(error) if error.is::<SqlError>() => return Err(source.report(&error, &schedule.script)),
        saved => saved?,
    };
    // Loading the configuration has already warned of these.
    let shown = unknown_options::warnings(cluster.defined().0.keys());
    details.warnings.retain(|warning| !shown.iter().any(|text| warning.ends_with(text)));
    warn(&details.warnings);
    let happened = match args.dry_run {
        true => "is valid, and is not stored",
        false if warn_if_in_memory(&rest).await => "is stored until the JobManager stops",
        false => "is stored",
    };
    print::outlook(out, happened, &details)
}

/// Warns if the JobManager loses its schedules when it stops, and returns whether it does.
pub async fn warn_if_in_memory(rest: &Rest) -> bool {
    let is_in_memory = rest.keeps_state_in_memory().await;
    if is_in_memory {
        warn(&[format!(
            "this JobManager keeps its state in memory, so the schedule is lost at its next restart. To keep \
             schedules, give it `{}` and do not set `{}` to `none`",
            options::HA_DIR.name,
            options::HA_TYPE.name
        )]);
    }
    is_in_memory
}

impl Args {
    fn settings(&self) -> Vec<Setting> {
        fn all<T: ToString>(values: impl IntoIterator<Item = T>) -> Vec<String> {
            values.into_iter().map(|value| value.to_string()).collect()
        }
        let flags = [
            ("cron", all(&self.cron)),
            ("every", all(&self.every)),
            ("time-zone", all(&self.time_zone)),
            ("start", all(&self.start)),
            ("end", all(&self.end)),
            ("after", all(&self.after)),
            ("wait-at-most", all(&self.wait_at_most)),
            ("on-timeout", all(&self.on_timeout)),
            ("catch-up", all(&self.catch_up)),
            ("catch-up-max", all(self.catch_up_max)),
            ("overlap", all(&self.overlap)),
            ("retries", all(self.retries)),
            ("retry-delay", all(&self.retry_delay)),
            ("deadline", all(&self.deadline)),
            ("late-after", all(&self.late_after)),
            ("on-failure", all(&self.on_failure)),
            ("on-late", all(&self.on_late)),
            ("on-recovery", all(&self.on_recovery)),
            ("on-success", all(&self.on_success)),
            ("parallelism", all(self.parallelism)),
            ("queue", all(&self.queue)),
            ("priority", all(self.priority)),
        ];
        let pairs =
            |(key, values): (&'static str, Vec<_>)| values.into_iter().map(|value| (key.to_owned(), value));
        flags.into_iter().flat_map(pairs).chain(self.conditions.0.iter().cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;

    fn settings_of(flags: &[&str]) -> Vec<Setting> {
        let words = [&["add", "etl", "etl.sql"], flags].concat();
        let matches = Args::augment_args(Command::new("add")).try_get_matches_from(words).unwrap();
        Args::from_arg_matches(&matches).unwrap().settings()
    }

    #[test]
    fn conditions_keep_their_order() {
        let settings = settings_of(&["--when-topic=a", "--when-exists", "b", "--when-topic", "c"]);
        assert_eq!(settings.into_iter().map(|(_, value)| value).collect::<String>(), "abc");
    }

    #[test]
    fn every_setting_has_a_flag_that_gives_it() {
        // Session options are set with `-D`.
        for key in settings::KEYS.into_iter().filter(|key| *key != "set") {
            let value = match key {
                "catch-up" => "all",
                "overlap" | "on-timeout" => "skip",
                _ => "7",
            };
            let settings = settings_of(&["--after=up", &format!("--{key}"), value]);
            assert!(
                settings.len() == 2 && settings.contains(&(key.to_owned(), value.to_owned())),
                "{settings:?}"
            );
        }
    }
}
