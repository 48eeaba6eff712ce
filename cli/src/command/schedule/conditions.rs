//! The `--when-…` flags of `add`. They keep their order on the command line, because the first condition of a
//! schedule without times is the one that starts its runs.

use clap::{Arg, ArgAction, ArgMatches, Command};
use thalweg_schedules::settings::Setting;

/// The heading in the help under which these flags stand.
pub const WAITING: &str = "Waiting";
/// The group of flags of which a schedule needs at least one.
pub const CAUSE: &str = "cause";

/// Each flag with the form of its value and its help.
const FLAGS: [(&str, &str, &str); 6] = [
    ("when-exists", "PATH", "Wait for a file or folder; a path may have variables and globs"),
    (
        "when-partition",
        "TABLE PARTITION",
        "Wait for a table's partition, such as `orders dt=${scheduled.date}`",
    ),
    (
        "when-quiet",
        "PATH for TIME",
        "Wait until the newest file is old enough, such as `hdfs:///in for 10 min`",
    ),
    ("when-files", "PATH at least N", "Wait for a number of files, such as `hdfs:///in/*.csv at least 24`"),
    (
        "when-topic",
        "TABLE",
        "Wait until every partition of a Kafka table has a record at or past the run's time",
    ),
    (
        "when-watermark",
        "JOB",
        "Wait until the watermark of the running job of this name has reached the run's time",
    ),
];

/// The conditions as settings, in the order in which they were given.
#[derive(Debug)]
pub struct Conditions(pub Vec<Setting>);

impl clap::Args for Conditions {
    fn augment_args(command: Command) -> Command {
        command.args(FLAGS.map(|(name, value, help)| {
            let flag = Arg::new(name).long(name).value_name(value).action(ArgAction::Append);
            flag.help(help).help_heading(WAITING).group(CAUSE)
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for Conditions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut given = Vec::new();
        for (name, ..) in FLAGS {
            let values = matches.get_many::<String>(name).into_iter().flatten();
            let settings = values.map(|value| (name.to_owned(), value.clone()));
            given.extend(matches.indices_of(name).into_iter().flatten().zip(settings));
        }
        given.sort();
        Ok(Self(given.into_iter().map(|(_, setting)| setting).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|given| *self = given)
    }
}
