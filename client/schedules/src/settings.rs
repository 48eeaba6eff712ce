//! The one vocabulary of schedules. `--retries 2`, `-- @retries 2` and `'retries' = '2'` are the same setting.
//!
//! Only the form of a value is checked here. The JobManager validates the schedule.

use std::{collections::BTreeSet, str::FromStr};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use thalweg_graph::{options, table::nearest};
use thalweg_scheduler::schedules::{Condition, Event, Moment, Notify, Schedule};

/// A key and its value, as the user wrote them.
pub type Setting = (String, String);

/// All keys. Beside them, a key with a dot is a session option: `a.b` means the same as `set` with `a.b=…`.
#[rustfmt::skip]
pub const KEYS: [&str; 29] = [
    "cron", "every", "time-zone", "start", "end", "after",
    "when-exists", "when-partition", "when-quiet", "when-files", "when-topic", "when-watermark",
    "wait-at-most", "on-timeout", "catch-up", "catch-up-max", "overlap", "retries", "retry-delay", "deadline",
    "late-after", "on-failure", "on-late", "on-recovery", "on-success", "parallelism", "queue", "priority", "set",
];

/// A setting that cannot be understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// Its position among the settings.
    pub index: usize,
    pub message: String,
}

/// Returns whether a key may be given several times, each adding to a list.
pub fn repeats(key: &str) -> bool {
    matches!(key, "after" | "set") || key.starts_with("when-") || event_of(key).is_some()
}

/// Returns a schedule that has the defaults and no timing.
pub fn blank(name: &str, script: &str) -> Schedule {
    serde_json::from_value(json!({ "name": name, "script": script })).expect("all other fields have defaults")
}

/// Builds a schedule from its settings. What they leave out gets its default.
pub fn to_schedule(name: &str, script: &str, settings: &[Setting]) -> Result<Schedule, Error> {
    let mut schedule = blank(name, script);
    let mut seen = BTreeSet::new();
    for (index, (key, value)) in settings.iter().enumerate() {
        let outcome = match seen.insert(key) || repeats(key) {
            true => set(&mut schedule, key, value),
            false => Err(format!("`{key}` is set twice")),
        };
        outcome.map_err(|message| Error { index, message })?;
    }
    Ok(schedule)
}

fn set(schedule: &mut Schedule, key: &str, value: &str) -> Result<(), String> {
    if key.contains('.') && !key.contains('=') {
        return set_option(schedule, key, value);
    }
    if !KEYS.contains(&key) {
        return Err(unknown(key));
    }
    if value.trim().is_empty() {
        return Err(format!("`{key}` needs a value"));
    }
    let text = value.to_owned();
    let invalid = |expected: &str| format!("`{key}` cannot be `{value}`: expected {expected}");
    match key {
        "cron" => schedule.cron = Some(text),
        "every" => schedule.every = Some(text),
        "time-zone" => schedule.time_zone = text,
        "start" => schedule.start = Some(moment(text)),
        "end" => schedule.end = Some(moment(text)),
        "after" => schedule.after.extend(upstreams(value).map(str::to_owned)),
        "wait-at-most" => schedule.wait_at_most = Some(text),
        "on-timeout" => {
            schedule.on_timeout = word(value).ok_or_else(|| invalid("`fail`, `run` or `skip`"))?
        }
        "catch-up" => schedule.catch_up = word(value).ok_or_else(|| invalid("`none`, `last` or `all`"))?,
        "catch-up-max" => schedule.catch_up_max = number(value).map_err(invalid)?,
        "overlap" => {
            let expected = "`skip`, `queue`, `cancel-running` or `allow`";
            schedule.overlap = word(value).ok_or_else(|| invalid(expected))?;
        }
        "retries" => schedule.retries = number(value).map_err(invalid)?,
        "retry-delay" => schedule.retry_delay = text,
        "deadline" => schedule.deadline = Some(text),
        "late-after" => schedule.late_after = Some(text),
        "parallelism" => schedule.parallelism = Some(number(value).map_err(invalid)?),
        "queue" | "priority" | "set" => {
            // The value is not repeated, because it may be a secret.
            let (name, value) =
                option_of(key, value).ok_or("`set` needs an option and its value: `key=value`")?;
            set_option(schedule, name, value)?;
        }
        _ => match event_of(key) {
            Some(event) => schedule.notify.push(Notify { on: vec![event], to: text }),
            None => schedule.when.push(condition(key, value).map_err(invalid)?),
        },
    }
    Ok(())
}

fn unknown(key: &str) -> String {
    if let Some((key, _)) = key.split_once('=') {
        return format!("expected a space after `{key}`, not `=`");
    }
    match nearest(key, KEYS) {
        Some(nearest) => format!("there is no setting `{key}`; did you mean `{nearest}`?"),
        None => format!("there is no setting `{key}`; there are {}", KEYS.join(", ")),
    }
}

fn set_option(schedule: &mut Schedule, name: &str, value: &str) -> Result<(), String> {
    match schedule.configuration.0.insert(name.to_owned(), value.to_owned()) {
        None => Ok(()),
        Some(_) => Err(format!("`{name}` is set twice")),
    }
}

/// Returns the session option that a setting stands for, and its value.
fn option_of<'a>(key: &'a str, value: &'a str) -> Option<(&'a str, &'a str)> {
    match key {
        "queue" => Some((options::JOB_QUEUE.name, value)),
        "priority" => Some((options::JOB_PRIORITY.name, value)),
        "set" => {
            let (name, value) = value.split_once('=')?;
            Some((without_quotes(name), option_value(value))).filter(|(name, _)| !name.is_empty())
        }
        _ => key.contains('.').then_some((key, value)),
    }
}

fn option_value(text: &str) -> &str {
    text.trim().strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or(text.trim())
}

/// Returns the value of a `set`. It is quoted if spaces or quotes at its ends would otherwise be lost.
pub(super) fn assignment(name: &str, value: &str) -> String {
    if option_value(value) == value { format!("{name}={value}") } else { format!("{name}='{value}'") }
}

fn event_of(key: &str) -> Option<Event> {
    Event::ALL.into_iter().find(|event| key.strip_prefix("on-") == Some(event.name()))
}

fn upstreams(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|name| !name.is_empty())
}

/// Parses the value of a `when-` key. The error says what was expected.
fn condition(key: &str, value: &str) -> Result<Condition, &'static str> {
    let text = |text: &str| without_quotes(text).to_owned();
    Ok(match key {
        "when-exists" => Condition::Exists { path: text(value) },
        "when-partition" => {
            let expected = "a table and a partition, such as `orders dt=${scheduled.date}`";
            let (head, _) = value.split_once('=').ok_or(expected)?;
            let (table, _) = head.trim_end().rsplit_once(char::is_whitespace).ok_or(expected)?;
            Condition::Partition { table: text(table), partition: value[table.len()..].trim().to_owned() }
        }
        "when-quiet" => {
            let expected = "a path and a duration, such as `hdfs:///in for 10 min`";
            let (path, period) = value.rsplit_once(" for ").ok_or(expected)?;
            Condition::Quiet { path: text(path), period: text(period) }
        }
        "when-files" => {
            let expected = "a path and a number, such as `hdfs:///in/*.csv at least 24`";
            let (path, count) = value.rsplit_once(" at least ").ok_or(expected)?;
            Condition::Files { path: text(path), at_least: number(count).map_err(|_| expected)? }
        }
        "when-topic" => Condition::Topic { table: text(value) },
        _ => Condition::Watermark { job: text(value) },
    })
}

/// Trims a text, and removes the single quotes around it unless there are more inside.
pub(super) fn without_quotes(text: &str) -> &str {
    let inside = text.trim().strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
    inside.filter(|inside| !inside.contains('\'')).unwrap_or(text.trim())
}

/// Takes a number for milliseconds only if it is too long to be a mistyped day, such as `20261201`.
fn moment(text: String) -> Moment {
    match text.parse() {
        Ok(ms) if ms == 0 || text.len() > "20261201".len() => Moment::Ms(ms),
        _ => Moment::Text(text),
    }
}

fn word<T: DeserializeOwned>(value: &str) -> Option<T> {
    serde_json::from_value(json!(value)).ok()
}

fn number<T: FromStr>(value: &str) -> Result<T, &'static str> {
    value.trim().parse().map_err(|_| "a whole number")
}

/// Returns the settings in which a schedule differs from the defaults. The group is not a setting.
pub fn of_schedule(schedule: &Schedule) -> Vec<Setting> {
    let defaults = all_settings(&blank("", ""));
    all_settings(schedule).into_iter().filter(|setting| !defaults.contains(setting)).collect()
}

/// Returns a schedule's settings, including those that have their default.
pub fn all_settings(schedule: &Schedule) -> Vec<Setting> {
    let mut settings = Vec::new();
    let mut add =
        |key: &str, value: Option<String>| settings.extend(value.map(|value| (key.to_owned(), value)));
    add("cron", text_of(&schedule.cron));
    add("every", text_of(&schedule.every));
    add("time-zone", text_of(&schedule.time_zone));
    add("start", text_of(&schedule.start));
    add("end", text_of(&schedule.end));
    add("after", Some(schedule.after.join(", ")).filter(|after| !after.is_empty()));
    for (key, value) in schedule.when.iter().map(of_condition) {
        add(key, Some(value));
    }
    add("wait-at-most", text_of(&schedule.wait_at_most));
    add("on-timeout", text_of(&schedule.on_timeout));
    add("catch-up", text_of(&schedule.catch_up));
    add("catch-up-max", text_of(&schedule.catch_up_max));
    add("overlap", text_of(&schedule.overlap));
    add("retries", text_of(&schedule.retries));
    add("retry-delay", text_of(&schedule.retry_delay));
    add("deadline", text_of(&schedule.deadline));
    add("late-after", text_of(&schedule.late_after));
    for Notify { on, to } in &schedule.notify {
        on.iter().for_each(|event| add(&format!("on-{}", event.name()), Some(to.clone())));
    }
    add("parallelism", text_of(&schedule.parallelism));
    for (name, value) in &schedule.configuration.0 {
        match name.as_str() {
            name if name == options::JOB_QUEUE.name => add("queue", Some(value.clone())),
            name if name == options::JOB_PRIORITY.name => add("priority", Some(value.clone())),
            name if name.contains('.') => add(name, Some(value.clone())),
            name => add("set", Some(assignment(name, value))),
        }
    }
    settings
}

fn of_condition(condition: &Condition) -> (&'static str, String) {
    match condition {
        Condition::Exists { path } => ("when-exists", path.clone()),
        Condition::Partition { table, partition } => ("when-partition", format!("{table} {partition}")),
        Condition::Quiet { path, period } => ("when-quiet", format!("{path} for {period}")),
        Condition::Files { path, at_least } => ("when-files", format!("{path} at least {at_least}")),
        Condition::Topic { table } => ("when-topic", table.clone()),
        Condition::Watermark { job } => ("when-watermark", job.clone()),
    }
}

/// Spells a value as the REST API does, without JSON's quotes.
fn text_of(value: &impl Serialize) -> Option<String> {
    match json!(value) {
        serde_json::Value::Null => None,
        serde_json::Value::String(text) => Some(text),
        other => Some(other.to_string()),
    }
}

/// Returns the position of the setting behind a `field` that the JobManager has refused: `timeZone`,
/// `when[1]` or `configuration[scheduler.queue]`.
pub fn origin(settings: &[Setting], field: &str) -> Option<usize> {
    let (field, item) = field.trim_end_matches(']').split_once('[').unwrap_or((field, "0"));
    let items_of = |(key, value): &Setting| match field {
        "after" if key == "after" => upstreams(value).count(),
        "when" => key.starts_with("when-").into(),
        "notify" => event_of(key).is_some().into(),
        "configuration" => option_of(key, value).is_some_and(|(name, _)| name == item).into(),
        _ => key.replace('-', "").eq_ignore_ascii_case(field).into(),
    };
    let origins =
        settings.iter().enumerate().map(|(index, setting)| std::iter::repeat_n(index, items_of(setting)));
    origins.flatten().nth(item.parse().unwrap_or(0))
}

#[cfg(test)]
mod tests;
