//! End-to-end tests of the binary: exit codes, stdout and stderr, the shell, and a small cluster.

// Test helpers may unwrap: a panic fails the test.
#![allow(clippy::unwrap_used)]

mod autoscaling;
mod adaptive;
mod backup;
mod bad_files;
mod catalog;
mod checks;
mod cluster;
mod commits;
mod configuration_page;
mod control_characters;
mod data_stream;
mod dialects;
mod drain;
#[cfg(all(feature = "kafka", feature = "jdbc"))]
mod drivers;
mod executables;
mod exploring;
mod guarantees;
#[cfg(all(feature = "kafka", feature = "jdbc", feature = "mongodb"))]
mod guarantees_page;
mod installation;
mod job_logs;
mod job_states;
mod jobs;
mod lakes;
mod library;
mod messages;
mod migrate;
mod new_project;
mod option_tables;
mod parameters;
mod partition_commits;
mod process_logs;
mod programs;
mod quorum;
mod recovery;
mod rescaling;
mod rules;
mod schedule_files;
mod schedule_import;
mod schedule_runs;
mod schedule_statements;
mod schedule_steps;
mod scripts;
mod sharing;
mod shell;
mod site;
mod sql;
mod standalone;
mod terminal;
mod thalweg;
mod upgrade;
mod waiting;
mod yarn;
