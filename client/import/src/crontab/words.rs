//! Splits a crontab's command into words as the shell would, without running anything. `$(date ...)` becomes
//! the variables of a schedule.

use std::{collections::BTreeMap, iter::Peekable, str::Chars};

use super::super::times::{self, DAY_MINUTES, HOUR_MINUTES};

/// The variables that the crontab has set so far.
pub type Environment = BTreeMap<String, String>;

/// Returns whether `text` can name a variable.
pub fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| !c.is_ascii_digit()) && text.chars().all(is_name_part)
}

fn is_name_part(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Returns the words of each command of `a && b`, without redirections. The error says what has no
/// counterpart.
pub fn commands(line: &str, environment: &Environment) -> Result<Vec<Vec<String>>, String> {
    if line.replace("\\%", "").contains('%') {
        return Err("cron passes what follows a `%` as input".to_owned());
    }
    Splitter { chars: line.replace("\\%", "%").chars().peekable(), environment }.commands()
}

struct Splitter<'a> {
    chars: Peekable<Chars<'a>>,
    environment: &'a Environment,
}

impl Splitter<'_> {
    fn commands(&mut self) -> Result<Vec<Vec<String>>, String> {
        let (mut commands, mut words) = (Vec::new(), Vec::new());
        while let Some(c) = self.after_spaces().filter(|c| *c != '#') {
            if !is_operator(c) {
                let word = self.word()?;
                // The `2` of `2>&1` is no argument.
                if word.parse::<u8>().is_err() || self.chars.peek() != Some(&'>') {
                    words.push(word);
                }
                continue;
            }
            match self.take_while(is_operator).as_str() {
                "&&" => commands.push(std::mem::take(&mut words)),
                ">" | ">>" | ">&" | "&>" | "&>>" => self.skip_target(),
                other => return Err(format!("a schedule has nothing like the shell's `{other}`")),
            }
        }
        commands.push(words);
        Ok(commands)
    }

    /// Skips the file of a redirection. Its name need not make sense here.
    fn skip_target(&mut self) {
        self.after_spaces();
        let (mut depth, mut quote) = (0_usize, None);
        while let Some(c) =
            self.chars.next_if(|c| depth > 0 || quote.is_some() || !(c.is_whitespace() || is_operator(*c)))
        {
            match c {
                _ if quote == Some(c) => quote = None,
                _ if quote.is_some() => {}
                '\'' | '"' | '`' => quote = Some(c),
                '$' if self.chars.next_if_eq(&'(').is_some() => depth += 1,
                ')' => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
    }

    fn word(&mut self) -> Result<String, String> {
        let (mut word, mut is_quoted) = (String::new(), false);
        while let Some(c) = self.chars.next_if(|c| is_quoted || !(c.is_whitespace() || is_operator(*c))) {
            match c {
                '"' => is_quoted = !is_quoted,
                '\'' if !is_quoted => word.push_str(&self.until('\'')?),
                '\\' => match self.chars.next_if(|next| !is_quoted || "\"\\$`".contains(*next)) {
                    Some(escaped) => word.push(escaped),
                    None => word.push(c),
                },
                '`' => word.push_str(&self.substitution('`')?),
                '$' => word.push_str(&self.expansion()?),
                _ => word.push(c),
            }
        }
        if is_quoted { Err("a `\"` is not closed".to_owned()) } else { Ok(word) }
    }

    /// Expands what follows a `$`.
    fn expansion(&mut self) -> Result<String, String> {
        let name = match self.chars.next_if(|c| matches!(c, '(' | '{')) {
            Some('(') => return self.substitution(')'),
            Some(_) => self.until('}')?,
            None => self.take_while(is_name_part),
        };
        match self.environment.get(&name) {
            Some(value) => Ok(value.clone()),
            None if name.is_empty() => Ok("$".to_owned()),
            // Cron sets it, and a script is also found by the end of its path.
            None if name == "HOME" => Ok("~".to_owned()),
            None => Err(format!("the crontab does not set `${name}`")),
        }
    }

    fn substitution(&mut self, end: char) -> Result<String, String> {
        let inside = self.until(end)?;
        // Refusing a nested one also bounds the recursion.
        if !inside.contains(['(', '`']) {
            let commands =
                Splitter { chars: inside.chars().peekable(), environment: self.environment }.commands()?;
            if let [words] = &commands[..]
                && let [program, arguments @ ..] = &words[..]
                && program.rsplit('/').next() == Some("date")
            {
                return date(arguments);
            }
        }
        Err("it uses the output of a program other than `date`".to_owned())
    }

    fn until(&mut self, end: char) -> Result<String, String> {
        let text = self.take_while(|c| c != end);
        self.chars.next().map(|_| text).ok_or_else(|| format!("a `{end}` is missing"))
    }

    fn after_spaces(&mut self) -> Option<char> {
        self.take_while(char::is_whitespace);
        self.chars.peek().copied()
    }

    fn take_while(&mut self, accept: impl Fn(char) -> bool) -> String {
        std::iter::from_fn(|| self.chars.next_if(|c| accept(*c))).collect()
    }
}

fn is_operator(c: char) -> bool {
    "&|;<>()".contains(c)
}

/// Returns the variables for `date [-d WHEN] +FORMAT`.
fn date(arguments: &[String]) -> Result<String, String> {
    let (mut minutes, mut template) = (0, None);
    let mut arguments = arguments.iter().map(String::as_str);
    while let Some(argument) = arguments.next() {
        let when = match argument {
            "-d" | "--date" => arguments.next(),
            _ => argument.strip_prefix("--date=").or(argument.strip_prefix("-d")),
        };
        match (when, argument.strip_prefix('+')) {
            (Some(when), _) => {
                minutes = offset(when).ok_or(format!("there is no variable for `date -d '{when}'`"))?
            }
            (None, Some(format)) => template = Some(times::from_strftime(format)?),
            (None, None) => return Err(format!("there is no variable for `date {argument}`")),
        }
    }
    Ok(times::shifted(&template.ok_or("there is no variable for `date` without a format")?, minutes))
}

/// Returns the minutes of `yesterday`, `2 days ago` or `-1 hour`.
fn offset(when: &str) -> Option<i64> {
    let (when, sign) = when.trim().strip_suffix("ago").map_or((when.trim(), 1), |when| (when.trim_end(), -1));
    let (count, unit) = when.split_at(when.find(char::is_alphabetic)?);
    let count: i32 = if count.is_empty() { 1 } else { count.trim().parse().ok()? };
    let minutes = match unit.strip_suffix('s').unwrap_or(unit) {
        "today" | "now" => 0,
        "yesterday" => -DAY_MINUTES,
        "min" | "minute" => 1,
        "hour" => HOUR_MINUTES,
        "day" | "tomorrow" => DAY_MINUTES,
        "week" => 7 * DAY_MINUTES,
        _ => return None,
    };
    Some(sign * i64::from(count) * minutes)
}
