//! Checks a documented command line or synopsis against the parser of its program, without running it.

use std::{
    ffi::{OsStr, OsString},
    fs,
    process::Command,
};

use anyhow::{Result, bail, ensure};
use clap::{
    CommandFactory as _,
    error::{ContextKind, ErrorKind},
};
use thalweg::command::{self, Cli};
use thalweg_integration::{binary::built, checkout};

/// Values for the placeholders whose form the parser checks. The first entry that fits counts.
const PLACEHOLDERS: &[(&str, &str)] = &[
    ("--log-format FORMAT", "json"),
    ("remove ID", "2"),
    ("COMMAND", "sql"),
    ("CONTAINER", CONTAINER),
    ("$CONTAINER", CONTAINER),
    ("FORMAT", "csv"),
    ("HOST:PORT", "127.0.0.1:1"),
    ("HOST:PORT,...", "127.0.0.1:1"),
    ("host:port", "127.0.0.1:1"),
    ("ID", "application_1_0001"),
    ("$APP", "application_1_0001"),
    ("ID@HOST:PORT", "4@127.0.0.1:1"),
    ("JOB", JOB),
    ("$JOB", JOB),
    ("<job>", JOB),
    ("LEVEL", "info"),
    ("TARGET", "remote"),
    ("MIN..MAX", "1..2"),
    ("N", "2"),
    ("ROLE", "read"),
    ("SIZE", "1g"),
    ("--expires TIME", "1 d"),
];
const CONTAINER: &str = "container_1_0001_01_000001";
const JOB: &str = "0123456789abcdef0123456789abcdef";

/// Whether a text must be a whole command line, or may leave out what the command requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    Whole,
    Part,
}

/// Checks a text without its optional parts, and with each of them. A text that is no command passes.
pub fn check(text: &str, extent: Extent) -> Result<()> {
    for variant in variants(text) {
        let words = words(&variant);
        let words: Vec<&str> =
            words.iter().map(String::as_str).skip_while(|word| is_assignment(word)).collect();
        match words[..] {
            ["thalweg", ref arguments @ ..] => check_thalweg(arguments, extent)?,
            ["make", ref arguments @ ..] => check_make(arguments)?,
            ["cargo", ref arguments @ ..] => check_cargo(arguments)?,
            ["bench", ref arguments @ ..] => check_flags(built("bench"), arguments)?,
            [name, next, ..] if continues_command(name, next) => check_thalweg(&words, Extent::Part)?,
            _ => {}
        }
    }
    Ok(())
}

/// Checks that some command of `thalweg` takes a flag such as `--overlap queue`. Any other text passes.
pub fn check_flag(text: &str) -> Result<()> {
    if !text.starts_with('-') || !text.trim_start_matches('-').starts_with(|c: char| c.is_ascii_lowercase()) {
        return Ok(());
    }
    let words = words(text);
    let takes_it = |path: &[&str]| {
        let arguments: Vec<&str> = path.iter().copied().chain(words.iter().map(String::as_str)).collect();
        check_thalweg(&arguments, Extent::Part).is_ok()
    };
    let is_taken = Cli::command().get_subcommands().any(|command| {
        takes_it(&[command.get_name()])
            || command.get_subcommands().any(|inner| takes_it(&[command.get_name(), inner.get_name()]))
    });
    ensure!(is_taken, "no command takes this flag");
    Ok(())
}

fn check_thalweg(arguments: &[&str], extent: Extent) -> Result<()> {
    let mut line = vec![OsString::from("thalweg")];
    for (index, word) in arguments.iter().enumerate().filter(|(_, word)| **word != "...") {
        let pair = arguments[index.saturating_sub(1)..=index].join(" ");
        let value = PLACEHOLDERS.iter().find(|(name, _)| name == word || *name == pair);
        line.push(value.map_or(*word, |(_, value)| value).into());
    }
    let Err(error) = command::parse(line) else { return Ok(()) };
    let lacks_something = match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => return Ok(()),
        ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => true,
        ErrorKind::InvalidValue => {
            error.get(ContextKind::InvalidValue).is_some_and(|value| value.to_string().is_empty())
        }
        _ => false,
    };
    ensure!(lacks_something && extent == Extent::Part, "{}", first_paragraph(&error.to_string()));
    Ok(())
}

fn check_make(arguments: &[&str]) -> Result<()> {
    let makefile = read_makefile("Makefile")?;
    for argument in arguments {
        let needle = match (argument.split_once('='), argument.strip_suffix('*')) {
            (Some((variable, _)), _) => format!("$({variable})"),
            (None, Some(start)) => format!("\n.PHONY: {start}"),
            (None, None) => format!("\n.PHONY: {argument}\n"),
        };
        ensure!(makefile.contains(&needle), "the Makefile does not know `{argument}`");
    }
    Ok(())
}

/// Returns the text of a makefile, followed by the texts of the makefiles that it includes.
fn read_makefile(path: &str) -> Result<String> {
    let text = fs::read_to_string(checkout::root().join(path))?;
    let included = text.lines().filter_map(|line| line.strip_prefix("include ")).map(read_makefile);
    let included: String = included.collect::<Result<_>>()?;
    Ok(text + &included)
}

fn check_cargo(arguments: &[&str]) -> Result<()> {
    check_flags(env!("CARGO"), arguments)?;
    for pair in arguments.windows(2).filter(|pair| ["--test", "--bench", "--bin"].contains(&pair[0])) {
        let mut metadata = Command::new(env!("CARGO"));
        metadata
            .args(["metadata", "--no-deps", "--offline", "--format-version=1"])
            .current_dir(checkout::root());
        let output = metadata.output()?;
        ensure!(
            output.status.success(),
            "`cargo metadata` failed: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        let targets = String::from_utf8(output.stdout)?;
        ensure!(targets.contains(&format!(r#""name":"{}""#, pair[1])), "there is no target `{}`", pair[1]);
    }
    Ok(())
}

/// Has a program parse its arguments. A last `--help` keeps it from acting on them.
fn check_flags(program: impl AsRef<OsStr>, arguments: &[&str]) -> Result<()> {
    let arguments = arguments.iter().take_while(|argument| **argument != "--");
    let output = Command::new(program).args(arguments).arg("--help").output()?;
    if !output.status.success() {
        bail!("{}", first_paragraph(&String::from_utf8_lossy(&output.stderr)));
    }
    Ok(())
}

/// Returns whether two words start a command without `thalweg`, as `run -d` and `schedule add` do.
fn continues_command(name: &str, next: &str) -> bool {
    let cli = Cli::command();
    cli.find_subcommand(name).is_some_and(|command| next.starts_with('-') || command.has_subcommands())
}

fn is_assignment(word: &str) -> bool {
    word.split_once('=').is_some_and(|(name, _)| name.chars().all(|c| c.is_ascii_uppercase() || c == '_'))
}

/// Returns a synopsis without its parts in brackets, and then with one of them at a time.
fn variants(text: &str) -> Vec<String> {
    let parts: Vec<&str> = text.split(['[', ']']).collect();
    let with = |optional: usize| {
        let kept = parts.iter().enumerate().filter(|(index, _)| index % 2 == 0 || *index == optional);
        kept.map(|(_, part)| *part).collect()
    };
    [0].into_iter().chain((1..parts.len()).step_by(2)).map(with).collect()
}

/// Splits the first command of a line into words, as a shell does.
fn words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
    for c in line.replace("\\\n", " ").chars() {
        let word = words.last_mut().unwrap();
        match (quote, c) {
            (None, '\'' | '"') => quote = Some(c),
            (Some(open), _) if c == open => quote = None,
            (None, '#' | '|' | '&' | '>') if word.is_empty() => break,
            (None, ';' | '\n') => break,
            (None, ' ') => words.push(String::new()),
            _ => word.push(c),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

fn first_paragraph(text: &str) -> &str {
    text.split("\n\n").next().unwrap_or_default()
}
