//! Turns the command line of `thalweg` into that of a program, which is its own script.

use std::path::PathBuf;

use clap::{Arg, Command};
use thalweg_graph::BUILD_ID;

/// The commands that `--help` lists, in its order. The others are for containers and operators.
const LISTED: [&str; 12] = [
    "run",
    "explain",
    "script",
    "schedule",
    "list",
    "why",
    "logs",
    "cancel",
    "stop",
    "savepoint",
    "checkpoint",
    "rescale",
];

const RUN: &str = "Runs the program in this process, with -m or -yid on a cluster, or with -t in a new one";

/// Returns the definition for the program `name`.
pub fn adapt(definition: Command, name: &str) -> Command {
    // Clap takes only texts that live as long as the process.
    let lasting = |text: String| -> &'static str { text.leak() };
    definition
        .name(lasting(name.to_owned()))
        .version(lasting(format!("(Thalweg {BUILD_ID})")))
        .about(format!("Runs the Thalweg program `{name}`, in this process or on a cluster"))
        .after_help("The other commands of `thalweg`, such as `jobmanager` and `worker`, work too.")
        .mut_subcommands(|command| {
            let position = LISTED.iter().position(|listed| *listed == command.get_name());
            command.hide(position.is_none()).display_order(position.unwrap_or(LISTED.len()))
        })
        .mut_subcommand("run", |run| {
            without_script(run)
                .about(RUN)
                .mut_arg("name", |flag| flag.help("Name of the job [default: the program's]"))
                .mut_arg("output", |flag| flag.hide(true))
        })
        .mut_subcommand("run-application", without_script)
        .mut_subcommand("info", without_script)
        .mut_subcommand("explain", |explain| explain.mut_arg("parameter", parameter))
        .mut_subcommand("script", |script| script.mut_arg("parameter", parameter))
        .mut_subcommand("schedule", |schedule| {
            schedule
                .about(
                    "Runs the program on a schedule: adds, lists and removes schedules, and shows their runs",
                )
                .mut_subcommand("add", without_script)
        })
}

fn without_script(command: Command) -> Command {
    let refuse =
        |_: &str| Err::<PathBuf, _>("a program takes no script; give it values with `-P NAME=VALUE`");
    command
        .mut_arg("script", |script| script.required(false).hide(true).value_parser(refuse))
        .mut_arg("parameter", parameter)
}

fn parameter(flag: Arg) -> Arg {
    flag.help("Gives a parameter of the program a value")
}
