//! Recognizes what a crontab's command does: the SQL clients that it starts, and wrappers such as `flock` and
//! `timeout`, for which a schedule has settings.

use std::path::Path;

use super::{
    super::sql::Parameters,
    words::{self, Environment},
};

/// One effect of a command.
#[derive(Debug)]
pub enum Step {
    Setting(String, String),
    /// A client's flag that has no counterpart.
    Dropped(String),
    /// A script in a file. `is_init` marks one that only prepares the session.
    File {
        path: String,
        parameters: Option<Parameters>,
        is_init: bool,
    },
    /// A script on the command line.
    Text {
        script: String,
        parameters: Option<Parameters>,
    },
    /// A program that is no SQL client.
    Other {
        program: String,
    },
}

impl Step {
    /// Returns a name for a schedule with this step.
    pub fn name(&self) -> Option<&str> {
        match self {
            Step::File { path, is_init: false, .. } | Step::Other { program: path } => {
                Path::new(path).file_stem()?.to_str()
            }
            _ => None,
        }
    }
}

/// Returns the steps of a command in order. The error says why it cannot be understood.
pub fn steps(line: &str, environment: &Environment) -> Result<Vec<Step>, String> {
    let mut steps = Vec::new();
    let mut folder = String::new();
    for words in words::commands(line, environment)? {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let [program, arguments @ ..] = unwrapped(&words, &mut steps) else { continue };
        match (file_name(program), arguments) {
            ("cd", [to]) => folder = Path::new(&folder).join(to).display().to_string(),
            ("thalweg", ["run" | "sql", arguments @ ..]) | ("sql-client.sh", arguments) => {
                steps.extend(client(arguments, &folder, None));
            }
            ("hive" | "beeline" | "spark-sql", _) => {
                steps.extend(client(arguments, &folder, Some(Parameters::new())))
            }
            ("sh" | "bash", [script, ..]) if !script.starts_with('-') => {
                steps.push(Step::Other { program: (*script).to_owned() });
            }
            _ => steps.push(Step::Other { program: (*program).to_owned() }),
        }
    }
    Ok(steps)
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns the command that wrappers start, and adds the settings that stand for them.
fn unwrapped<'a>(mut words: &'a [&'a str], steps: &mut Vec<Step>) -> &'a [&'a str] {
    let mut set = |key: &str, value: &str| steps.push(Step::Setting(key.to_owned(), value.to_owned()));
    while let [first, rest @ ..] = words {
        words = match (file_name(first), rest) {
            _ if first.split_once('=').is_some_and(|(name, _)| words::is_name(name)) => rest,
            ("nice", ["-n", _, rest @ ..]) | ("nice" | "env" | "nohup" | "exec" | "chronic", rest) => rest,
            ("flock", ["-n" | "-xn" | "-nx" | "--nonblock", _, rest @ ..] | ["-w", "0", _, rest @ ..]) => {
                set("overlap", "skip");
                rest
            }
            ("flock", [lock, rest @ ..]) if !lock.starts_with('-') => {
                set("overlap", "queue");
                rest
            }
            ("timeout", [limit, rest @ ..]) => {
                let Some(deadline) = duration(limit) else { break };
                set("deadline", &deadline);
                rest
            }
            _ => break,
        };
    }
    words
}

/// Rewrites a duration of `timeout`, such as `90m`.
fn duration(text: &str) -> Option<String> {
    let (count, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = match unit {
        "" | "s" => "s",
        "m" => "min",
        "h" | "d" => unit,
        _ => return None,
    };
    Some(format!("{} {unit}", count.parse::<u32>().ok()?))
}

/// Returns the steps for the arguments of a SQL client. Those of Hive and Spark have `parameters`.
fn client(arguments: &[&str], folder: &str, mut parameters: Option<Parameters>) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut scripts = Vec::new();
    let mut arguments = arguments.iter().copied().peekable();
    while let Some(argument) = arguments.next() {
        if !argument.starts_with('-') {
            scripts.extend(Some(("-f", argument)).filter(|_| argument != "embedded"));
            continue;
        }
        let (flag, attached) = match argument.split_once('=') {
            Some((flag, value)) if flag.starts_with("--") => (flag, Some(value)),
            _ if argument.starts_with("--") || ["-hivevar", "-hiveconf", "-yid"].contains(&argument) => {
                (argument, None)
            }
            _ => argument.split_at_checked(2).map_or((argument, None), |(flag, value)| (flag, Some(value))),
        };
        // The script of `thalweg run` can follow a flag that has no value.
        let takes_next = |next: &&str| flag == "-e" || !next.starts_with('-');
        let is_switch = parameters.is_none() && ["-d", "--detached", "-n"].contains(&flag);
        let value = attached.filter(|value| !value.is_empty());
        let value = value.or_else(|| arguments.next_if(|next| !is_switch && takes_next(next)));
        let pair = value.and_then(|value| value.split_once('='));
        match (flag, value, pair, &mut parameters) {
            ("-f" | "--file", Some(path), ..) => scripts.push(("-f", path)),
            ("-e" | "--execute", Some(script), ..) => scripts.push(("-e", script)),
            ("-i" | "--init", Some(path), ..) => scripts.insert(0, ("-i", path)),
            (
                "--hivevar" | "-hivevar" | "--hiveconf" | "-hiveconf" | "--define" | "-d",
                _,
                Some((name, value)),
                Some(parameters),
            ) => drop(parameters.insert(name.to_owned(), value.to_owned())),
            ("-D", _, Some((name, value)), None) if !thalweg_graph::secret::is_secret(name) => {
                steps.push(Step::Setting("set".to_owned(), format!("{name}={value}")));
            }
            ("-p" | "--parallelism", Some(count), _, None) => {
                steps.push(Step::Setting("parallelism".to_owned(), count.to_owned()));
            }
            _ => steps.push(Step::Dropped(flag.to_owned())),
        }
    }
    steps.extend(scripts.into_iter().map(|(flag, value)| {
        let (parameters, path) = (parameters.clone(), Path::new(folder).join(value).display().to_string());
        match flag {
            "-e" => Step::Text { script: value.to_owned(), parameters },
            _ => Step::File { path, parameters, is_init: flag == "-i" },
        }
    }));
    steps
}
