//! A schedule while it is being imported: its settings, its script, and notes on what was not carried over.

use std::{collections::BTreeSet, fmt};

use chrono_tz::Tz;
use thalweg_graph::options::LOCAL_TIME_ZONE;
use thalweg_scheduler::{
    clock::Timestamp,
    schedules::{Schedule, Timing},
};
use thalweg_schedules::{
    file,
    settings::{self, Setting},
};

use super::{
    client::Call,
    source::Source,
    sql::{self, Parameters},
};

/// Leaves room in a name for the number that makes it unique.
const NAME_CHARS_MAX: usize = 56;

/// The file of an imported schedule.
#[derive(Debug)]
pub struct Imported {
    pub name: String,
    /// The file's text, which has the notes as comments.
    pub text: String,
    pub notes: Vec<Note>,
}

impl Imported {
    /// Returns whether the schedule can be applied as it is.
    pub fn is_ready(&self) -> bool {
        !self.notes.iter().any(|note| note.is_todo)
    }
}

/// Something that was left out, or that works differently here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    /// The file and line that it is about.
    pub place: String,
    pub text: String,
    /// Whether somebody must see to it before the schedule can run.
    pub is_todo: bool,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Note { place, text, is_todo } = self;
        let line = format!("{} {place}: {text}", if *is_todo { "TODO" } else { "Note" });
        f.write_str(&line.replace(char::is_control, " "))
    }
}

/// Collects the parts of a schedule.
pub struct Draft {
    pub name: String,
    /// The place that defines the schedule.
    origin: String,
    settings: Vec<Setting>,
    script: String,
    starts_job: bool,
    /// Whether the current session has run a `USE`, and whether a `SET`.
    has_use: bool,
    has_set: bool,
    notes: Vec<Note>,
}

impl Draft {
    /// Starts a schedule whose name is as close to `name` as is allowed.
    pub fn new(name: &str, origin: String) -> Self {
        let words =
            name.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').filter(|word| !word.is_empty());
        let name: String = words.collect::<Vec<_>>().join("_").chars().take(NAME_CHARS_MAX).collect();
        let name =
            Some(name.trim_start_matches(['-', '_'])).filter(|name| !name.is_empty()).unwrap_or("imported");
        let (settings, script, notes) = Default::default();
        Self {
            name: name.to_owned(),
            origin,
            settings,
            script,
            starts_job: false,
            has_use: false,
            has_set: false,
            notes,
        }
    }

    /// Numbers the name if it is among `taken`, and adds it to them.
    pub fn take_name(&mut self, taken: &mut BTreeSet<String>) {
        let numbered = (2..).map(|number| format!("{}_{number}", self.name));
        let free = std::iter::once(self.name.clone()).chain(numbered).find(|name| !taken.contains(name));
        self.name = free.unwrap_or_default();
        taken.insert(self.name.clone());
    }

    /// Gives a setting its value, or adds the value if the setting is a list.
    pub fn set(&mut self, key: &str, value: impl Into<String>) {
        let (setting, mut all) = ((key.to_owned(), value.into()), self.settings.clone());
        all.retain(|other| if settings::repeats(key) { *other != setting } else { other.0 != key });
        all.push(setting);
        match settings::to_schedule(&self.name, "", &all) {
            Ok(_) => self.settings = all,
            Err(error) => self.todo(&self.origin.clone(), error.message),
        }
    }

    /// Returns whether the runs wait for data.
    pub fn has_conditions(&self) -> bool {
        self.settings.iter().any(|(key, _)| key.starts_with("when-"))
    }

    /// Sends mail on an event to each address of a list.
    pub fn mail(&mut self, key: &str, addresses: &str, place: &str) {
        for address in addresses.split(',').map(str::trim).filter(|address| !address.is_empty()) {
            match address.contains('@') {
                true => self.set(key, format!("mailto:{address}")),
                false => self.note(place, format!("no mail goes to `{address}`, which is no whole address")),
            }
        }
    }

    /// Records what keeps the schedule from running as it did.
    pub fn todo(&mut self, place: &str, text: impl Into<String>) {
        self.record(Note { place: place.to_owned(), text: text.into(), is_todo: true });
    }

    /// Records a difference that the schedule can run with.
    pub fn note(&mut self, place: &str, text: impl Into<String>) {
        self.record(Note { place: place.to_owned(), text: text.into(), is_todo: false });
    }

    fn record(&mut self, note: Note) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// Begins the session of a client. All scripts of a schedule share one, so this undoes what earlier ones
    /// have chosen.
    pub fn begin_session(&mut self, call: &Call, place: &str) {
        call.settings.iter().for_each(|(key, value)| self.set(key, value));
        call.notes.iter().for_each(|text| self.note(place, text));
        call.todos.iter().for_each(|text| self.todo(place, text));
        if std::mem::take(&mut self.has_set) {
            self.script.push_str("\nRESET;\n");
        }
        if std::mem::take(&mut self.has_use) {
            self.script.push_str("\nUSE default_catalog.default_database;\n");
        }
        if let Some(database) = call.database.as_ref().filter(|name| *name != "default") {
            self.has_use = true;
            // Hive's names are not case-sensitive, and its metastore has them in lower case.
            self.script.push_str(&format!("\nUSE `{}`;\n", database.to_lowercase().replace('`', "``")));
        }
        match call.time_zone.as_ref().map(|name| (name, name.parse::<Tz>())) {
            Some((_, Ok(zone))) => {
                self.has_set = true;
                self.script.push_str(&format!("\nSET '{}' = '{zone}';\n", LOCAL_TIME_ZONE.name));
            }
            Some((name, Err(_))) => {
                self.todo(
                    place,
                    format!("there is no time zone `{name}`: use `SET '{}'`", LOCAL_TIME_ZONE.name),
                );
            }
            None => {}
        }
    }

    /// Appends a script, which begins at `first_line` of `source`. Hive's and Spark's have `parameters`.
    pub fn add_sql(
        &mut self,
        source: &Source,
        first_line: usize,
        script: &str,
        parameters: Option<&Parameters>,
    ) {
        let converted = sql::convert(script, parameters, &self.schedule().configuration);
        for (line, problem) in converted.problems {
            self.todo(&source.place(first_line + line - 1), problem);
        }
        if parameters.is_some() {
            let text = "Hive's metastore is not read: the script's tables must be in the lasting catalog, or \
                        be declared in it";
            self.note(&self.origin.clone(), text);
        }
        self.starts_job |= converted.starts_job;
        self.has_use |= converted.has_use;
        self.has_set |= converted.has_set;
        self.add_comment(&format!("From {}", source.place(first_line)));
        self.script.push_str(&converted.text);
    }

    /// Records a step that is not SQL, and marks its place in the script.
    pub fn add_gap(&mut self, place: &str, text: impl Into<String>) {
        self.todo(place, text);
        self.add_comment(&format!("TODO: the SQL for {place} belongs here."));
    }

    fn add_comment(&mut self, text: &str) {
        self.script.push('\n');
        self.script.push_str(&comment(text));
    }

    fn schedule(&self) -> Schedule {
        settings::to_schedule(&self.name, &self.script, &self.settings)
            .expect("`set` has checked the settings")
    }

    /// Returns the times that the settings so far give.
    pub fn timing(&self) -> Result<Timing, String> {
        Timing::of(&self.schedule()).map_err(|error| error.to_string())
    }

    /// Checks the schedule as a cluster would at `now`, and writes its file.
    pub fn finish(mut self, now: Timestamp) -> Imported {
        let (origin, mut schedule) = (self.origin.clone(), self.schedule());
        if !self.starts_job && self.notes.iter().all(|note| !note.is_todo) {
            self.todo(&origin, "nothing here writes to a table: add an INSERT");
        }
        if let Err(error) = schedule.check(now) {
            self.todo(&origin, error.to_string());
        }
        if !schedule.notify.is_empty() {
            self.note(&origin, "the cluster sends mail only where its operator has allowed it");
        }
        let notes: String = self.notes.iter().map(|note| comment(&note.to_string())).collect();
        schedule.script = format!("{notes}{}", self.script).trim_start().to_owned();
        Imported { name: self.name, text: file::render(&schedule), notes: self.notes }
    }
}

/// Returns a line of comment. Variables are replaced in comments too, so they are escaped.
fn comment(text: &str) -> String {
    format!("-- {}\n", text.replace(char::is_control, " ").replace("${", "$${"))
}
