//! A schedule while it is being imported: its settings, its script, and notes on what was not carried over.

use std::fmt;

use thalweg_scheduler::{clock::Timestamp, schedules::Timing};
use thalweg_schedules::{
    file,
    settings::{self, Setting},
};

use super::{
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
        Self { name: name.to_owned(), origin, settings, script, starts_job: false, notes }
    }

    /// Gives a setting its value, or adds the value if the setting is a list.
    pub fn set(&mut self, key: &str, value: impl Into<String>) {
        let setting = (key.to_owned(), value.into());
        if let Err(error) = settings::to_schedule(&self.name, "", std::slice::from_ref(&setting)) {
            return self.todo(&self.origin.clone(), error.message);
        }
        self.settings.retain(|other| if settings::repeats(key) { *other != setting } else { other.0 != key });
        self.settings.push(setting);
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

    /// Appends a script, which begins at `first_line` of `source`. Hive's and Spark's have `parameters`.
    pub fn add_sql(
        &mut self,
        source: &Source,
        first_line: usize,
        script: &str,
        parameters: Option<&Parameters>,
    ) {
        let converted = sql::convert(script, parameters);
        for (line, problem) in converted.problems {
            self.todo(&source.place(first_line + line - 1), problem);
        }
        if parameters.is_some() {
            let text = "Hive's metastore is not read: the script's tables must be in the lasting catalog, or \
                        be declared in it";
            self.note(&self.origin.clone(), text);
        }
        self.starts_job |= converted.starts_job;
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

    /// Returns the times that the settings so far give.
    pub fn timing(&self) -> Result<Timing, String> {
        let schedule =
            settings::to_schedule(&self.name, "", &self.settings).map_err(|error| error.message)?;
        Timing::of(&schedule).map_err(|error| error.to_string())
    }

    /// Checks the schedule as a cluster would at `now`, and writes its file.
    pub fn finish(mut self, now: Timestamp) -> Imported {
        let origin = self.origin.clone();
        let mut schedule = settings::to_schedule(&self.name, &self.script, &self.settings)
            .expect("`set` has checked each setting, and keeps one of those that do not repeat");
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
