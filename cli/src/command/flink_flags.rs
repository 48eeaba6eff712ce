//! Flink's flags with one dash and several letters, which clap would read as a group of one-letter flags.
//!
//! Each YARN flag has two forms: `-nm` or `--name` for `yarn-session`, and `-ynm` or `--yarnname` elsewhere.

use std::ffi::OsString;

use clap::{Arg, Command};

/// The short and long names for `yarn-session`.
const YARN_FLAGS: [(&str, &str); 9] = [
    ("id", "applicationId"),
    ("nm", "name"),
    ("qu", "queue"),
    ("at", "applicationType"),
    ("nl", "nodeLabel"),
    ("jm", "jobManagerMemory"),
    ("tm", "taskManagerMemory"),
    ("s", "slots"),
    ("t", "ship"),
];

/// Rewrites Flink's flags in a command line to ones that `cli` parses.
pub fn expand(cli: &Command, words: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words: Vec<_> = words.into_iter().collect();
    let command = words.iter().skip(1).find_map(|word| cli.find_subcommand(word));
    let is_session = command.is_some_and(|command| command.get_name() == "yarn-session");
    for word in words.iter_mut().skip(1).take_while(|word| *word != "--") {
        if let Some(expanded) = word.to_str().and_then(|word| expand_word(word, is_session)) {
            *word = expanded.into();
        }
    }
    words
}

fn expand_word(word: &str, is_session: bool) -> Option<String> {
    if word == "-yd" || word.starts_with("-yD") {
        return Some(word.replacen('y', "", 1));
    }
    let (flag, value) = word.split_at(word.find('=').unwrap_or(word.len()));
    // No command has `-y`. The other forms are taken elsewhere: `run -nm` means `-n -m`.
    let name = flag.strip_prefix("-y").or(flag.strip_prefix('-').filter(|_| is_session))?;
    let (_, long) = YARN_FLAGS.iter().find(|(short, _)| *short == name)?;
    Some(format!("--{}{long}{value}", if is_session { "" } else { "yarn" }))
}

/// Renames a flag such as `--yarnname` to its form for `yarn-session`. Leaves other flags as they are.
pub fn for_session(flag: Arg) -> Arg {
    let name = flag.get_long().and_then(|long| long.strip_prefix("yarn"));
    let Some((_, long)) = YARN_FLAGS.iter().find(|(_, long)| Some(*long) == name) else { return flag };
    let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
    flag.long(long).help(help.replace("(-y", "(-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(line: &str) -> OsString {
        let cli = Command::new("t").subcommands(["run", "sql", "yarn-session"].map(Command::new));
        expand(&cli, line.split(' ').map(OsString::from)).join(" ".as_ref())
    }

    #[test]
    fn flinks_flags_become_long_ones() {
        assert_eq!(expanded("t run -ynm a -yqu=b -yd -yDk=y"), "t run --yarnname a --yarnqueue=b -d -Dk=y");
        assert_eq!(expanded("t yarn-session -nm run -yqu b -q"), "t yarn-session --name run --queue b -q");
    }

    #[test]
    fn groups_of_flags_and_operands_keep_their_meaning() {
        for line in ["t run -nm host", "t sql -id", "t run -t yarn-session -s path", "t run -- -yid"] {
            assert_eq!(expanded(line), line);
        }
    }
}
