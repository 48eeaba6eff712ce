//! Imports a crontab: one schedule for each line that has a command.
//!
//! A command is never copied into a file or a note, because it may hold a password.

mod words;
mod command;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail, ensure};
use thalweg_scheduler::clock::Timestamp;

use self::{command::Step, words::Environment};
use super::{
    draft::{Draft, Imported},
    source::Source,
};

/// What a crontab does not say about itself.
#[derive(Debug, Default)]
pub struct Host {
    /// The zone of the host's clock, which applies unless `CRON_TZ` is set.
    pub time_zone: Option<String>,
    /// Whether a user's name stands before each command, as in `/etc/crontab`.
    pub has_users: bool,
}

/// Imports every line. Fails if one is neither a comment, a variable nor a job.
pub fn import(crontab: &Source, host: &Host, now: Timestamp) -> Result<Vec<Imported>> {
    let mut environment = Environment::new();
    let mut names = BTreeSet::new();
    let mut imported = Vec::new();
    for (line, text) in (1..).zip(crontab.text.lines().map(str::trim)) {
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        if let Some((name, value)) = variable(text) {
            environment.insert(name.to_owned(), value.to_owned());
            continue;
        }
        let (times, command) = job(text, host.has_users).with_context(|| crontab.place(line))?;
        let steps = command::steps(command, &environment);
        let name = steps.iter().flatten().find_map(Step::name).unwrap_or("cron");
        let mut draft = Draft::new(name, crontab.place(line));
        let mut numbered = (2..).map(|number| format!("{}_{number}", draft.name));
        if names.contains(&draft.name) {
            draft.name = numbered.find(|name| !names.contains(name)).unwrap_or_default();
        }
        names.insert(draft.name.clone());
        set_timing(&mut draft, &times, &environment, host, &crontab.place(line));
        match steps {
            Ok(steps) => steps.into_iter().for_each(|step| add_step(&mut draft, step, crontab, line)),
            Err(reason) => draft.add_gap(&crontab.place(line), format!("the command was left out: {reason}")),
        }
        imported.push(draft.finish(now));
    }
    ensure!(!imported.is_empty(), "`{}` has no jobs", crontab.path.display());
    Ok(imported)
}

/// Parses `NAME = value`.
fn variable(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once('=')?;
    let (name, value) = (name.trim_end(), value.trim_start());
    let unquoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
    words::is_name(name).then_some((name, unquoted.unwrap_or(value)))
}

/// Splits a line into its cron expression and its command.
fn job(line: &str, has_user: bool) -> Result<(String, &str)> {
    // A leading `-` only keeps cronie from logging.
    let mut rest = line.strip_prefix('-').unwrap_or(line);
    let count = if rest.starts_with('@') { 1 } else { 5 };
    let is_job = rest.starts_with(|c: char| c.is_ascii_digit() || "*@~".contains(c));
    let mut fields = Vec::new();
    for _ in 0..count + usize::from(has_user) {
        let Some((field, after)) = rest.split_once(char::is_whitespace).filter(|_| is_job) else {
            bail!("expected a line of a crontab: five time fields and a command, or `NAME=value`");
        };
        fields.push(field);
        rest = after.trim_start();
    }
    Ok((fields[..count].join(" "), rest))
}

fn set_timing(draft: &mut Draft, times: &str, environment: &Environment, host: &Host, place: &str) {
    let times = match times {
        "@annually" => "@yearly",
        "@midnight" => "@daily",
        other => other,
    };
    draft.set("cron", times);
    match environment.get("CRON_TZ").or(host.time_zone.as_ref()) {
        Some(zone) => draft.set("time-zone", zone),
        None => draft.note(place, "the times are taken as UTC; `--time-zone` gives the host's zone"),
    }
    // Cron neither makes up for a time nor looks at the run before.
    draft.set("catch-up", "none");
    draft.set("overlap", "allow");
    if let Some(addresses) = environment.get("MAILTO") {
        draft.mail("on-failure", addresses, place);
    }
}

fn add_step(draft: &mut Draft, step: Step, crontab: &Source, line: usize) {
    let place = crontab.place(line);
    match step {
        Step::Setting(key, value) => draft.set(&key, value),
        Step::Dropped(flag) => draft.note(&place, format!("the flag `{flag}` was left out")),
        Step::Text { script, parameters } => draft.add_sql(crontab, line, &script, parameters.as_ref()),
        Step::File { path, parameters, .. } => match crontab.find(&path).map(|found| Source::read(&found)) {
            Some(Ok(script)) => draft.add_sql(&script, 1, &script.text, parameters.as_ref()),
            Some(Err(error)) => draft.add_gap(&place, format!("{error:#}")),
            None => {
                draft.add_gap(&place, format!("there is no script `{path}`: copy it next to the crontab"))
            }
        },
        Step::Other { program } => {
            draft.add_gap(&place, format!("a schedule runs SQL, so it cannot run `{program}`"));
        }
    }
}
