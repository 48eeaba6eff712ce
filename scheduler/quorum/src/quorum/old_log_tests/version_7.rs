//! Checks that format 7 is read as it was first written.

use std::sync::Arc;

use bytes::Bytes;
use serde_json::{from_value, json};
use thalweg_graph::{JobId, Term};
use thalweg_scheduler_core::{access::TokenDigest, clock::Timestamp, testing::in_crate};
use thalweg_scheduler_schedules::schedules;

use super::{Command, Format, State, bytes, commands, encoding, schedule_commands, version_3::check_log};
use crate::quorum::command::BackupStep;

const VERSION_7: &str = "src/quorum/old_log_v7.hex";

fn owned_database() -> Command {
    let definition = json!({ "kind": "database", "comment": "sales", "options": {} });
    let change = json!({ "basedOn": 0, "edits": [{ "key": { "database": "d" }, "definition": definition }] });
    let step = json!({ "author": { "Request": 1 }, "statement": 0 });
    let command = json!({ "catalog": "c", "step": step, "change": change, "owner": "ada" });
    Command::Catalog(from_value(command).unwrap())
}

fn new_commands() -> Vec<Command> {
    let rule = json!({ "who": "*", "queues": ["etl"], "maxPriority": 1, "paths": ["/u"], "hosts": ["db"] });
    let rules = json!({ "queues": "etl", "view": "*", "cancel": " ops", "modify": "", "users": [rule] });
    let token = json!({
        "name": "dbt", "digest": TokenDigest::of("thalweg_00"), "role": "submit",
        "created": 5, "expires": 6, "by": "user ada", "user": "ada",
    });
    let at = Timestamp(200_000);
    vec![
        Command::SetRules(Arc::new(from_value(rules).unwrap())),
        Command::CreateToken { token: from_value(token).unwrap() },
        Command::JobStarted { job: JobId(7), at },
        Command::Schedule(schedules::Command::Suspend {
            schedule: "etl".to_owned(),
            left_out: 3,
            only_run: None,
            at,
        }),
        Command::Backup(BackupStep::Enable { holder: 9 }),
        // A state that has had a leader ignores these two.
        Command::Backup(BackupStep::Part { index: 0, bytes: Bytes::from_static(b"\x00part") }),
        Command::Backup(BackupStep::Restore),
    ]
}

#[test]
fn the_rules_users_and_backup_of_an_earlier_build_are_read() {
    assert!(new_commands().iter().all(|command| Format::of_command(command) == Format::Users));
    // These submit job 7, and create the schedule `etl`.
    let earlier = commands().into_iter().take(4).chain(schedule_commands().into_iter().take(1));
    let log = earlier.chain([owned_database()]).chain(new_commands()).collect();
    let state = check_log(VERSION_7, log, Format::Users);
    let kept = std::fs::read_to_string(in_crate(VERSION_7)).unwrap();
    let snapshot: State = encoding::decode(&bytes(kept.lines().next_back().unwrap())).unwrap();
    assert_eq!((snapshot.rules(), snapshot.tokens()), (state.rules(), state.tokens()));
    assert_eq!(snapshot.job(JobId(7)).unwrap().started, Some(Timestamp(200_000)));
    assert_eq!(snapshot.catalogs().owners().of_catalog("c")[0].owner, "ada");
    assert_eq!(snapshot.backup_holder(), Some(9));
}

#[test]
fn the_owner_of_a_lasting_object_needs_no_newer_version() {
    let mut state = State::default();
    state.apply(owned_database(), Term(1)).unwrap();
    assert_eq!([Format::of_command(&owned_database()), Format::of_state(&state)], [Format::Extended; 2]);
}
