//! The text of a schedule's file: settings as `-- @key value` comments at the head of its SQL script.
//!
//! The settings are taken out of the script, so that the cluster holds each of them once. A [`ScheduleFile`]
//! remembers where everything stood, and can therefore place an error from the cluster in the file.

use std::fmt::Write as _;

use thalweg_scheduler::schedules::Schedule;

use super::settings::{self, Setting};

/// Ends the settings early, for a script that has comments such as `-- @author` at its own head.
const SCRIPT_KEY: &str = "script";

/// A parsed file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleFile {
    pub schedule: Schedule,
    settings: Vec<Setting>,
    /// The file's line of each setting. Lines count from 1.
    setting_lines: Vec<usize>,
    /// The file's line of each line of the script.
    script_lines: Vec<usize>,
}

/// What is wrong with a file, and on which line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    pub line: usize,
    pub message: String,
}

/// How far a file has been read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Before the first statement.
    Head,
    /// In a `/* */` comment before the first statement.
    BlockComment,
    /// In or after the statement that starts on this line.
    Statements(usize),
    /// After `-- @script`.
    Verbatim,
}

impl ScheduleFile {
    /// Parses the file of the schedule `name`. Lines must end with `\n` alone.
    pub fn parse(name: &str, text: &str) -> Result<Self, Error> {
        let (mut settings, mut setting_lines) = (Vec::new(), Vec::new());
        let (mut script, mut script_lines) = (String::new(), Vec::new());
        let mut part = Part::Head;
        for (line, text) in (1..).zip(text.split_inclusive('\n')) {
            match (part, setting_in(text)) {
                (Part::Head, Some((SCRIPT_KEY, ""))) => part = Part::Verbatim,
                (Part::Head, Some((key, value))) => {
                    let value = unquote(value).map_err(|message| Error { line, message })?;
                    settings.push((key.to_owned(), value));
                    setting_lines.push(line);
                }
                // One empty line after a setting belongs to the layout of the head.
                (Part::Head, None) if text.trim().is_empty() && setting_lines.last() == Some(&(line - 1)) => {
                }
                (Part::Statements(first), Some((key, _))) if settings::KEYS.contains(&key) => {
                    let message = format!(
                        "`@{key}` comes too late: settings stand before the first statement, which is on line {first}"
                    );
                    return Err(Error { line, message });
                }
                _ => {
                    part = part.after(text, line);
                    script.push_str(text);
                    script_lines.push(line);
                }
            }
        }
        if settings.is_empty() {
            let message = "the file has no settings: begin it with a line such as `-- @cron 30 2 * * *`, or move \
                           it to a folder whose name starts with `_`";
            return Err(Error { line: 1, message: message.to_owned() });
        }
        let schedule = settings::to_schedule(name, &script, &settings)
            .map_err(|error| Error { line: setting_lines[error.index], message: error.message })?;
        Ok(Self { schedule, settings, setting_lines, script_lines })
    }

    /// Returns the line that sets a field of the REST API, such as `cron` or `when[1]`.
    pub fn line_of_field(&self, field: &str) -> Option<usize> {
        settings::origin(&self.settings, field).map(|index| self.setting_lines[index])
    }

    /// Returns the file's line for a line of the script. The end of the script is on its last line.
    pub fn line_of_script(&self, line: usize) -> Option<usize> {
        self.script_lines.get(line.saturating_sub(1)).or(self.script_lines.last()).copied()
    }
}

impl Part {
    /// Returns the part in which the line after `text` starts.
    fn after(mut self, mut text: &str, line: usize) -> Part {
        loop {
            text = text.trim_start();
            (self, text) = match (self, text.strip_prefix("/*"), text.split_once("*/")) {
                (Part::Head, Some(rest), _) => (Part::BlockComment, rest),
                (Part::BlockComment, _, Some((_, rest))) => (Part::Head, rest),
                (Part::Head, ..) if !text.is_empty() && !text.starts_with("--") => {
                    return Part::Statements(line);
                }
                _ => return self,
            };
        }
    }
}

/// Splits a line of the form `-- @key value`.
fn setting_in(line: &str) -> Option<(&str, &str)> {
    let setting = line.trim().strip_prefix("--")?.trim_start().strip_prefix('@')?;
    let (key, value) = setting.split_once(char::is_whitespace).unwrap_or((setting, ""));
    Some((key, value.trim_start()))
}

/// Returns the first line of a script that looks like a setting, and its key.
pub fn first_setting(script: &str) -> Option<(usize, &str)> {
    let keys = (1..).zip(script.lines()).filter_map(|(line, text)| Some((line, setting_in(text)?.0)));
    keys.into_iter().find(|(_, key)| settings::KEYS.contains(key))
}

/// Removes the quotes that a value copied from a command line has. Double quotes have JSON's escapes.
fn unquote(value: &str) -> Result<String, String> {
    if value.len() > 1 && value.starts_with('"') && value.ends_with('"') {
        // The value is not repeated, because it may be a secret.
        let invalid =
            "the value in double quotes is not valid: write `\\\"` for a quote and `\\\\` for a backslash";
        return serde_json::from_str(value).map_err(|_| invalid.to_owned());
    }
    Ok(settings::without_quotes(value).to_owned())
}

fn quote(value: &str) -> String {
    let is_plain =
        value == value.trim() && !value.starts_with(['"', '\'']) && !value.contains(char::is_control);
    if is_plain { value.to_owned() } else { serde_json::Value::from(value).to_string() }
}

/// Returns the text of a schedule's file, which [`ScheduleFile::parse`] turns back into the schedule.
pub fn render(schedule: &Schedule) -> String {
    let mut text = String::new();
    for (key, value) in settings::of_schedule(schedule) {
        let (key, value) = match settings::KEYS.contains(&key.as_str()) {
            true => (key.as_str(), value),
            false => ("set", settings::assignment(&key, &value)),
        };
        // Writing to a `String` cannot fail.
        let _ = writeln!(text, "-- @{key} {}", quote(&value));
    }
    match schedule.script.lines().any(|line| setting_in(line).is_some()) {
        true => format!("{text}-- @{SCRIPT_KEY}\n{}", schedule.script),
        false => format!("{text}\n{}", schedule.script),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(text: &str) -> String {
        let Error { line, message } = ScheduleFile::parse("etl", text).unwrap_err();
        format!("{line}: {message}")
    }

    #[test]
    fn settings_leave_the_script_and_other_comments_stay() {
        let text = "/* A licence.\n-- @cron never\n*/\n-- Sums up.\n--@cron '30 2 * * *'\n\n  -- @after\ta, b\n\nINSERT;\n";
        let file = ScheduleFile::parse("etl", text).unwrap();
        assert_eq!(file.schedule.script, "/* A licence.\n-- @cron never\n*/\n-- Sums up.\nINSERT;\n");
        assert_eq!(file.schedule.cron.as_deref(), Some("30 2 * * *"));
        assert_eq!(file.schedule.after, ["a", "b"]);
        assert_eq!((file.line_of_field("cron"), file.line_of_field("after[1]")), (Some(5), Some(7)));
        assert_eq!([4, 5, 6].map(|line| file.line_of_script(line)), [Some(4), Some(9), Some(9)]);
    }

    #[test]
    fn errors_name_their_line() {
        for (text, expected) in [
            ("", "1: the file has no settings"),
            ("-- only SQL\nINSERT;", "1: the file has no settings"),
            ("-- x\n-- @corn @daily", "2: there is no setting `corn`; did you mean `cron`?"),
            ("-- @cron: @daily", "1: there is no setting `cron:`; did you mean `cron`?"),
            ("-- @cron @daily\n\n-- @cron @hourly", "3: `cron` is set twice"),
            ("-- @cron @daily\n-- @after", "2: `after` needs a value"),
            ("-- @cron @daily\n-- @set \"a=\\q\"", "2: the value in double quotes is not valid"),
            ("-- @cron @daily\n/* x */ SET;\n-- @after a", "3: `@after` comes too late"),
            ("-- @cron @daily\n<<<<<<< HEAD\n-- @retries 1", "3: `@retries` comes too late"),
        ] {
            assert!(refused(text).starts_with(expected), "{text}: {}", refused(text));
        }
    }

    #[test]
    fn a_rendered_file_reads_back_as_the_same_schedule() {
        let settings =
            [("cron", "@daily"), ("a.b", " two\nlines "), ("set", "plain='x'"), ("when-watermark", "'s")];
        let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
        for script in ["INSERT", "\n\nINSERT;\n", "-- @author me\nINSERT;\n-- @cron no\n", "-- @script\n", ""]
        {
            let schedule = settings::to_schedule("etl", script, &settings).unwrap();
            let text = render(&schedule);
            assert_eq!(ScheduleFile::parse("etl", &text).unwrap().schedule, schedule, "{text}");
        }
    }
}
