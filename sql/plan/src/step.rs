//! The steps of a workflow that are not SQL: commands and file operations.
//!
//! `CALL system.NAME(..)` becomes a job with one task and no rows. The options of its sink are the arguments,
//! and the connector [`CONNECTOR`] carries the step out.

use std::{collections::BTreeMap, time::Duration};

use thalweg_graph::options::Value as _;

use crate::external_catalog::ParameterType::{self, Integer, List, Map, Text};

/// The name of the internal connector.
pub const CONNECTOR: &str = thalweg_graph::table::STEP_CONNECTOR;
/// The option that has the name of the procedure.
pub const PROCEDURE: &str = "$procedure";
/// The option for [`CommandStep::since_failed_run`].
pub const SINCE_FAILED_RUN: &str = "$since-failed-run";

/// The procedure that keeps a database's tables up to date. It is no [`Step`], but a streaming job.
pub const SYNC_DATABASE: &str = "sync_database";
/// The procedure that drops a replication slot. It is no [`Step`], but a commit of the source's connector.
pub const DROP_SLOT: &str = "drop_replication_slot";

const RETRIES_MAX: u32 = 100;
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// The names and types of a procedure's parameters.
pub type Parameters = &'static [(&'static str, ParameterType)];

/// The procedures that every session has.
pub const PROCEDURES: &[(&str, Parameters)] = &[
    (
        "run_command",
        &[
            ("command", List),
            ("environment", Map),
            ("files", List),
            ("timeout", Text),
            ("retries", Integer),
            ("retry_delay", Text),
            ("log", Text),
        ],
    ),
    ("delete_path", &[("path", Text)]),
    ("create_directory", &[("path", Text)]),
    ("touch_file", &[("path", Text)]),
    ("move_path", &[("source", Text), ("target", Text)]),
    ("fail", &[("message", Text)]),
    (SYNC_DATABASE, &[("source", Text), ("target", Text), ("options", Map)]),
    (DROP_SLOT, &[("source", Text), ("slot", Text)]),
];

/// A call of one of the [`PROCEDURES`].
#[derive(Debug)]
pub enum Step {
    Command(Box<CommandStep>),
    Delete(String),
    CreateDirectory(String),
    Touch(String),
    Move { source: String, target: String },
    Fail(String),
}

/// The arguments of `run_command`.
#[derive(Debug)]
pub struct CommandStep {
    pub program: String,
    pub arguments: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// The URLs to copy into the working directory, by their names there.
    pub files: BTreeMap<String, String>,
    /// The time limit of each attempt.
    pub timeout: Option<Duration>,
    pub retries: u32,
    pub retry_delay: Duration,
    /// How long before this step was planned a run of its schedule has last failed or was cancelled.
    pub since_failed_run: Option<Duration>,
    /// The file that gets the output.
    pub log: Option<String>,
}

/// What the condition of an `IF` can learn about a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PathStatus {
    Missing,
    /// A file with this many bytes.
    File(u64),
    /// A directory whose direct files have this many bytes.
    Directory(u64),
    /// A glob with several matches.
    Several,
}

impl Step {
    /// Reads a step from the options of its sink.
    pub fn of(options: &BTreeMap<String, String>) -> Result<Self, String> {
        let name = options.get(PROCEDURE).map_or("", String::as_str);
        let text = |key: &str| {
            options.get(key).cloned().ok_or_else(|| format!("`{name}` lacks its argument `{key}`"))
        };
        Ok(match name {
            "run_command" => Self::Command(Box::new(CommandStep::of(options)?)),
            "delete_path" => Self::Delete(text("path")?),
            "create_directory" => Self::CreateDirectory(text("path")?),
            "touch_file" => Self::Touch(text("path")?),
            "move_path" => Self::Move { source: text("source")?, target: text("target")? },
            "fail" => Self::Fail(text("message")?),
            _ => return Err(format!("there is no procedure `{name}`")),
        })
    }
}

impl CommandStep {
    fn of(options: &BTreeMap<String, String>) -> Result<Self, String> {
        let list = |key: &str| -> Vec<String> {
            (0..options.len()).map_while(|index| options.get(&format!("{key}.{index}")).cloned()).collect()
        };
        let duration = |key: &str| match options.get(key) {
            None => Ok(None),
            Some(text) => Duration::parse(text)
                .map(Some)
                .ok_or_else(|| format!("`{key}` cannot be `{text}`: expected a duration such as '10 min'")),
        };
        let mut words = list("command").into_iter();
        let program = words.next().filter(|program| !program.is_empty());
        let retries = options.get("retries").map_or(Some(0), |text| text.parse::<u32>().ok());
        let mut environment = Vec::new();
        for (key, value) in options {
            let Some(name) = key.strip_prefix("environment.") else { continue };
            if name.is_empty() || name.contains('=') {
                return Err(format!(
                    "`{name}` is no name of an environment variable: write MAP['NAME', 'value']"
                ));
            }
            environment.push((name.to_owned(), value.clone()));
        }
        let mut files = BTreeMap::new();
        for file in list("files") {
            let (url, name) =
                file.rsplit_once('#').unwrap_or((file.as_str(), file.rsplit('/').next().unwrap_or_default()));
            let is_name = !matches!(name, "" | "." | "..") && !name.contains('/');
            if !is_name || files.insert(name.to_owned(), url.to_owned()).is_some() {
                return Err(format!(
                    "`{file}` needs a name of its own in the working directory: write `URL#name`"
                ));
            }
        }
        Ok(Self {
            program: program.ok_or("`run_command` lacks its command, such as ARRAY['sh', 'load.sh']")?,
            arguments: words.collect(),
            environment,
            files,
            timeout: duration("timeout")?.filter(|limit| !limit.is_zero()),
            retries: retries
                .filter(|retries| *retries <= RETRIES_MAX)
                .ok_or_else(|| format!("`retries` must be between 0 and {RETRIES_MAX}"))?,
            retry_delay: duration("retry_delay")?.unwrap_or(RETRY_DELAY),
            since_failed_run: duration(SINCE_FAILED_RUN)?,
            log: options.get("log").cloned(),
        })
    }
}
