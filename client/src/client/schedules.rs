//! Carries out the SQL statements about schedules, with the same requests as `thalweg schedule`.

use anyhow::{Context as _, Result, bail};
use thalweg_graph::{
    Options, SqlError, lexer, options,
    secret::{MASK, is_secret},
    sql_error::{Position, SqlErrorCode},
};
use thalweg_scheduler::schedules::{Condition, Schedule, is_variable};
use thalweg_schedules::{
    settings,
    status::{Details, date},
};
use thalweg_sql::{
    catalog::Name,
    parser::{
        command::{Setting, ShowFilter},
        schedule::{
            CreateSchedule, IfExists, ScheduleBody, ScheduleChange, ScheduleCommand, show_create_schedule,
        },
    },
    session::{Preamble, Rows},
};

use super::{Client, Execution};
use crate::remote::{Listing, Rest};

/// Options that say how a client reaches its cluster and shows results, and not how a job runs.
const OF_CLIENTS: [&str; 7] =
    ["sql-client.", "table.dml-sync", "execution.target", "rest.", "yarn.", "mesos.", "kubernetes."];

impl Client {
    /// Sets the options from `-D`, which the schedules that this client creates store with those of `SET`.
    #[doc(hidden)]
    pub fn keep_in_schedules(&mut self, options: Options) {
        self.defined = options;
    }

    /// Adds or removes an option as if `-D` had given it, unless `SET` has given it a value.
    #[doc(hidden)]
    pub fn define(&mut self, name: &str, value: Option<&str>) {
        if self.session.options_set().0.contains_key(name) {
            return;
        }
        let mut of_session = self.session.options().clone();
        for given in [&mut of_session, &mut self.defined] {
            match value {
                Some(value) => given.0.insert(name.to_owned(), value.to_owned()),
                None => given.0.remove(name),
            };
        }
        self.session.replace_options(of_session);
    }

    pub(super) async fn run_schedule_command(&self, command: ScheduleCommand) -> Result<Execution> {
        let rest = self.cluster.as_ref().context(
            "schedules are kept by a cluster, and this session has none: connect with `thalweg sql -m HOST:PORT`",
        )?;
        match command {
            ScheduleCommand::Create(create) => self.create_schedule(rest, &create).await,
            ScheduleCommand::List(filter) => list(rest, filter.as_ref()).await,
            ScheduleCommand::ShowCreate(name) => {
                let Details { schedule, .. } = rest.schedule(name.last()).await?;
                let text =
                    show_create_schedule(&schedule.name, &settings::of_schedule(&schedule), &schedule.script);
                listing(Rows::of("result", [text]))
            }
            ScheduleCommand::Change { name, if_exists, change } => {
                if if_exists && rest.find_schedule(name.last()).await?.is_none() {
                    return Ok(Execution::Done(None));
                }
                alter(rest, name.last(), change).await
            }
        }
    }

    async fn create_schedule(&self, rest: &Rest, create: &CreateSchedule) -> Result<Execution> {
        let CreateSchedule { name, if_exists, settings: given, body } = create;
        let mut schedule = to_schedule(name.last(), "", Vec::new(), given)?;
        let taken = self.options_for(&schedule);
        schedule.configuration = taken.overridden_by(&schedule.configuration);
        let dialect = options::SQL_DIALECT.name;
        let mut session = self.session.clone();
        session.replace_options(self.session.options().overridden_by(&schedule.configuration));
        let awaited: Vec<&str> = schedule.when.iter().filter_map(Condition::table).collect();
        let Preamble { script: mut preamble, copied } = session.preamble(body, &awaited);
        if lexer::is_hiveql(session.options()) {
            let name = session.options().get(&options::SQL_DIALECT)?.name();
            // A session without this option may have queries that are valid only as Flink SQL. The runs accept them
            // if they start in the default dialect.
            let may_be_legacy = !session.options().0.contains_key(options::START_IN_METASTORE.name);
            let stored = &mut schedule.configuration.0;
            stored.insert(dialect.to_owned(), if may_be_legacy { "default" } else { name }.to_owned());
            // The preamble goes to the session's catalog.
            stored.entry(options::START_IN_METASTORE.name.to_owned()).or_insert_with(|| false.to_string());
            if may_be_legacy {
                preamble.push_str(&format!("SET '{dialect}' = '{name}';\n"));
            } else if !preamble.is_empty() {
                preamble = format!("SET '{dialect}' = 'default';\n{preamble}SET '{dialect}' = '{name}';\n");
            }
        }
        schedule.script = format!("{}{}", escaped(&preamble), body.text);

        let exists = *if_exists != IfExists::Fail && rest.find_schedule(name.last()).await?.is_some();
        let saved = match (if_exists, exists) {
            (IfExists::Keep, true) => {
                return Ok(info(format!("Schedule {name} exists already, and stays as it is.")));
            }
            (IfExists::Replace, true) => rest.replace_schedule(&schedule, false).await,
            _ => {
                refuse_masks(given)?;
                rest.create_schedule(&schedule, false, false).await
            }
        };
        let details = saved.map_err(|error| place(error, preamble.lines().count() as u64, body, name))?;

        let mut message = format!("[INFO] {}", state(&details));
        let tables = copied.iter().map(|path| &path.table);
        for (what, names) in [("tables and views", quoted(tables)), ("options", quoted(taken.0.keys()))] {
            if !names.is_empty() {
                message.push_str(&format!("\n[INFO] It has its own copy of this session's {what}: {names}."));
            }
        }
        if rest.keeps_state_in_memory().await {
            message.push_str(
                "\n[WARNING] This JobManager keeps its state in memory, and loses it when it stops.",
            );
        }
        Ok(Execution::Done(Some(message)))
    }

    /// Returns the options from `-D` and `SET` that concern jobs and that the schedule does not set itself.
    /// Those of the client's configuration file stay behind, as with `thalweg schedule add`.
    fn options_for(&self, schedule: &Schedule) -> Options {
        let mut taken = self.defined.overridden_by(&self.session.options_set()).of_jobs();
        taken.0.remove(options::START_IN_METASTORE.name);
        taken.0.retain(|key, _| {
            let is_overridden = schedule.configuration.0.contains_key(key)
                || (key == options::PARALLELISM_DEFAULT.name && schedule.parallelism.is_some());
            !is_overridden && !OF_CLIENTS.iter().any(|prefix| key.starts_with(prefix))
        });
        taken
    }
}

async fn list(rest: &Rest, filter: Option<&ShowFilter>) -> Result<Execution> {
    let mut rows = Rows::new(&["schedule name", "timing", "time zone", "status", "next time", "newest run"]);
    for summary in rest.schedules(&Listing::default()).await? {
        if filter.is_none_or(|filter| filter.passes(&summary.name)) {
            let status = if summary.paused { "SUSPENDED" } else { "ACTIVE" };
            let (timing, next) = (summary.timing(), summary.next.map(|next| date(next, &summary.time_zone)));
            let newest = summary.newest.map(|run| run.status);
            rows.push([
                Some(summary.name),
                Some(timing),
                Some(summary.time_zone),
                Some(status.to_owned()),
                next,
                newest,
            ]);
        }
    }
    listing(rows)
}

/// How often `ALTER SCHEDULE` starts over after a concurrent change.
const ALTER_ATTEMPTS: u32 = 20;

async fn alter(rest: &Rest, name: &str, change: ScheduleChange) -> Result<Execution> {
    let (removed, given): (Vec<String>, _) = match change {
        ScheduleChange::Drop => return rest.remove_schedule(name).await.map(|()| Execution::Done(None)),
        ScheduleChange::Suspend => return rest.pause_schedule(name).await.map(|()| Execution::Done(None)),
        ScheduleChange::Resume => {
            rest.resume_schedule(name).await?;
            return Ok(info(state(&rest.schedule(name).await?)));
        }
        ScheduleChange::Set(given) => (given.iter().flat_map(replaced_by).collect(), given),
        ScheduleChange::Reset(keys) => {
            let known = |(key, position): (String, Position)| match is_key(&key) {
                true => Ok(canonical(&key, "")),
                false => Err(invalid_option(format!("there is no setting `{key}` to reset"), position)),
            };
            (keys.into_iter().map(known).collect::<Result<_, _>>()?, Vec::new())
        }
    };
    for _ in 0..ALTER_ATTEMPTS {
        let Details { schedule: before, revision, .. } = rest.schedule(name).await?;
        let mut kept = settings::of_schedule(&before);
        kept.retain(|(key, value)| !removed.contains(&canonical(key, value)));
        let after = to_schedule(name, &before.script, kept, &given)?;
        match rest.replace_revision(&after, revision).await {
            Ok(Some(details)) => return Ok(info(state(&details))),
            Ok(None) => {}
            // The error's position is in the stored script. It is dropped, or the caret would point into the user's.
            Err(error) if error.is::<SqlError>() => {
                bail!("the script of schedule `{name}` is not valid: {error}")
            }
            Err(error) => return Err(error),
        }
    }
    bail!("schedule `{name}` was changed by others {ALTER_ATTEMPTS} times during the statement: run it again")
}

fn is_key(key: &str) -> bool {
    key.contains('.') || (key != "set" && settings::KEYS.contains(&key))
}

/// Returns one name for each setting, however it is spelled.
fn canonical(key: &str, value: &str) -> String {
    match key {
        "queue" => options::JOB_QUEUE.name,
        "priority" => options::JOB_PRIORITY.name,
        "set" => value.split('=').next().unwrap_or_default().trim(),
        _ => key,
    }
    .to_owned()
}

/// Returns the settings that `ALTER ... SET` removes for a new one. A schedule has `cron` or `every`.
fn replaced_by(setting: &Setting) -> Vec<String> {
    match setting.key.as_str() {
        "cron" | "every" => vec!["cron".to_owned(), "every".to_owned()],
        key => vec![canonical(key, &setting.value)],
    }
}

/// Builds a schedule from the settings that it keeps and those of the statement.
fn to_schedule(
    name: &str,
    script: &str,
    mut all: Vec<settings::Setting>,
    given: &[Setting],
) -> Result<Schedule> {
    let kept = all.len();
    all.extend(given.iter().map(|setting| (setting.key.clone(), setting.value.clone())));
    settings::to_schedule(name, script, &all).map_err(|error| match error.index.checked_sub(kept) {
        Some(index) => invalid_option(error.message, given[index].position).into(),
        None => error.into(),
    })
}

/// Refuses a secret that `SHOW CREATE SCHEDULE` has masked. The JobManager would too, but not with a position.
fn refuse_masks(given: &[Setting]) -> Result<(), SqlError> {
    match given.iter().find(|setting| setting.value == MASK && is_secret(&setting.key)) {
        Some(Setting { key, position, .. }) => {
            Err(invalid_option(format!("`{key}` is masked: a new schedule needs its value"), *position))
        }
        None => Ok(()),
    }
}

fn invalid_option(message: String, position: Position) -> SqlError {
    SqlError::new(SqlErrorCode::InvalidOption, message).at(position)
}

/// Escapes each `${` of copied declarations that does not start a schedule's variable, as in a password.
fn escaped(preamble: &str) -> String {
    let mut parts = preamble.split("${");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        text.extend([if is_variable(part) { "${" } else { "$${" }, part]);
    }
    text
}

/// Moves an error from its line in the schedule's script to that in the user's own.
fn place(error: anyhow::Error, preamble_lines: u64, body: &ScheduleBody, name: &Name) -> anyhow::Error {
    let Some(sql) = error.downcast_ref::<SqlError>().cloned().or_else(|| with_line(&error.to_string()))
    else {
        return error;
    };
    let moved = |Position { line, column }| match line.saturating_sub(preamble_lines) {
        0 => name.position,
        1 => Position { line: body.start.line, column: body.start.column + column.saturating_sub(1) },
        line => Position { line: body.start.line + line - 1, column },
    };
    SqlError { position: sql.position.map(moved), ..sql }.into()
}

/// Parses a refusal such as `line 2 of the script: there is no ...`.
fn with_line(refusal: &str) -> Option<SqlError> {
    let (line, message) = refusal.strip_prefix("line ")?.split_once(": ")?;
    let line = line.trim_end_matches(" of the script").parse().ok()?;
    Some(SqlError::new(SqlErrorCode::Invalid, message).at(Position { line, column: 1 }))
}

fn state(details: &Details) -> String {
    let Details { schedule, paused, next, .. } = details;
    let name = &schedule.name;
    let state = match (paused, next.first()) {
        (true, _) => format!("Schedule {name} is stored. It is suspended."),
        (false, Some(next)) => {
            format!("Schedule {name} is stored. Its next time is {}.", date(*next, details.zone()))
        }
        (false, None) => format!("Schedule {name} is stored."),
    };
    details.warnings.iter().fold(state, |text, warning| format!("{text}\n[WARNING] {warning}"))
}

fn quoted<'a>(names: impl Iterator<Item = &'a String>) -> String {
    names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

fn info(message: String) -> Execution {
    Execution::Done(Some(format!("[INFO] {message}")))
}

fn listing(rows: Rows) -> Result<Execution> {
    let (schema, batches) = rows.batches()?;
    Ok(Execution::Listing { schema, batches })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_variables_of_a_schedule_stay_unescaped() {
        let variables = "${schedule.name} ${scheduled-1d.date} ${next.hour} ${arrival.path}";
        assert_eq!(escaped(variables), variables);
        assert_eq!(
            escaped("${HOME} ${next_id} ${previously.x} ${next"),
            "$${HOME} $${next_id} $${previously.x} $${next"
        );
    }
}
