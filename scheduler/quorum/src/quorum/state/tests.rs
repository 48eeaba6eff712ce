//! Tests single commands on the replicated state.

use thalweg_graph::JobStatus;
use thalweg_scheduler_core::{
    access::{Role, TokenDigest, token::TOKENS_MAX},
    clock::Timestamp,
};

use super::*;
use crate::quorum::command::{ScriptRecord, UnplannedJob};

const TERM: Term = Term(1);

fn script_job(job: u128) -> UnplannedJob {
    let (name, statement) = ("j".to_owned(), "INSERT".to_owned());
    UnplannedJob { job: JobId(job), name, statement, line: 1, is_query: false }
}

fn accept(state: &mut State, key: &str, job: u128) -> Result<Vec<Effect>, Refusal> {
    let (key, jobs) = (Some((key.to_owned(), 7)), vec![script_job(job)]);
    let script = ScriptRecord {
        text: "INSERT".to_owned(),
        name: None,
        options: Default::default(),
        skipped: 0,
        kept: Vec::new(),
    };
    state.apply(Command::AcceptScript { key, script: Box::new(script), jobs, at: Timestamp(1) }, TERM)
}

fn end(state: &mut State, job: u128, ended_max: u32) -> Result<Vec<Effect>, Refusal> {
    let end = JobEnd { status: JobStatus::Canceled, failure: None };
    state.apply(Command::EndJob { job: JobId(job), end, at: Timestamp(2), ended_max, files: None }, TERM)
}

#[test]
fn old_jobs_are_forgotten_with_their_scripts_and_their_keys_last_a_day() {
    let mut state = State::default();
    accept(&mut state, "a", 1).unwrap();
    accept(&mut state, "b", 2).unwrap();
    assert_eq!(state.scripts().count(), 2);
    assert_eq!(end(&mut state, 1, 1), Ok(vec![Effect::Ended(JobId(1))]));
    let next_day = Timestamp(2 + 86_400_000);
    assert!(state.key("a", next_day).is_some());
    assert_eq!(state.scripts().count(), 1, "a finished script is dropped");
    assert_eq!(end(&mut state, 2, 1), Ok(vec![Effect::Ended(JobId(2)), Effect::Forgotten(JobId(1))]));
    assert!(state.job(JobId(1)).is_none() && state.key("a", next_day).is_none());
    assert_eq!(state.key("a", Timestamp(86_000_000)).map(|key| key.jobs[0].job), Some(JobId(1)));
    assert_eq!(state.key("b", next_day).map(|key| key.fingerprint), Some(7));
}

#[test]
fn token_names_are_unique_and_their_number_is_limited() {
    let mut state = State::default();
    let token = |name: &str| TokenRecord {
        name: name.to_owned(),
        digest: TokenDigest::of(name),
        role: Role::Read,
        created: Timestamp(1),
        expires: None,
        by: "loopback".to_owned(),
        user: None,
    };
    let create =
        |state: &mut State, name: &str| state.apply(Command::CreateToken { token: token(name) }, TERM);
    let revoke =
        |state: &mut State, name: &str| state.apply(Command::RevokeToken { name: name.to_owned() }, TERM);
    assert_eq!(create(&mut state, "a"), Ok(Vec::new()));
    assert_eq!(create(&mut state, "a"), Err(Refusal::TokenExists("a".to_owned())));
    assert_eq!(revoke(&mut state, "a"), Ok(Vec::new()));
    assert_eq!(revoke(&mut state, "a"), Err(Refusal::UnknownToken("a".to_owned())));
    for number in 0..TOKENS_MAX {
        assert_eq!(create(&mut state, &number.to_string()), Ok(Vec::new()));
    }
    assert_eq!(create(&mut state, "one more"), Err(Refusal::TooManyTokens(TOKENS_MAX)));
}

#[test]
fn rescaling_starts_a_generation_and_is_rejected_once_the_job_is_ending() {
    let mut state = State::default();
    let plan = |parallelism| Arc::new(thalweg_scheduler_core::testing::graph(1, &[parallelism], &[], &[]));
    state.apply(Command::SubmitJob { graph: plan(2), at: Timestamp(1) }, TERM).unwrap();
    let restart =
        Command::RestartJob { job: JobId(1), generation: 1, restarts: 1, restored: None, plannings: None };
    state.apply(restart, TERM).unwrap();
    let effects = state.apply(Command::RescaleJob { graph: plan(3) }, TERM);
    assert_eq!(effects, Ok(vec![Effect::Rescale(plan(3), 2)]));
    let record = state.job(JobId(1)).unwrap();
    assert_eq!((record.generation, record.graph_since, record.restarts), (2, 2, 1));
    let decide = Command::DecideEnd { job: JobId(1), status: JobStatus::Canceled, failure: None };
    state.apply(decide, TERM).unwrap();
    let refused = state.apply(Command::RescaleJob { graph: plan(4) }, TERM);
    assert_eq!(refused, Err(Refusal::JobEnded(JobId(1))));
}

#[test]
fn an_ended_job_never_changes_again() {
    let mut state = State::default();
    accept(&mut state, "a", 1).unwrap();
    end(&mut state, 1, 9).unwrap();
    assert_eq!(end(&mut state, 1, 9), Err(Refusal::JobEnded(JobId(1))));
    assert_eq!(state.apply(Command::CancelJob { job: JobId(1) }, TERM), Ok(vec![]));
    assert_eq!(state.job(JobId(1)).map(JobRecord::status), Some(JobStatus::Canceled));
}

#[test]
fn an_ended_job_keeps_its_restore_point_unless_it_has_read_all_its_input() {
    use thalweg_graph::{
        CheckpointId,
        checkpoint::{AfterBarrier, CompletedCheckpoint},
    };

    let after = |then: AfterBarrier, status: JobStatus| {
        let (mut state, job, trigger) = (State::default(), JobId(1), "t".to_owned());
        accept(&mut state, "a", 1).unwrap();
        assert_eq!(state.job(job).unwrap().restore_point(JobStatus::Running), None);
        let request = thalweg_scheduler_jobs::job_master::SavepointRequest {
            trigger: trigger.clone(),
            folder: None,
            then,
        };
        let manifest = "file:///s/_metadata".to_owned();
        let completed = CompletedCheckpoint { checkpoint: CheckpointId(1), manifest, savepoint: true };
        for command in [
            Command::RequestSavepoint { job, request },
            Command::CompleteCheckpoint { job, completed, sinks: Vec::new(), trigger: Some(trigger) },
            Command::EndJob {
                job,
                end: JobEnd { status, failure: None },
                at: Timestamp(2),
                ended_max: 9,
                files: None,
            },
        ] {
            state.apply(command, TERM).unwrap();
        }
        state.job(job).unwrap().restore_point(status)
    };
    assert_eq!(after(AfterBarrier::GoOn, JobStatus::Failed).as_deref(), Some("file:///s"));
    assert_eq!(after(AfterBarrier::GoOn, JobStatus::Canceled).as_deref(), Some("file:///s"));
    assert_eq!(after(AfterBarrier::Stop, JobStatus::Finished).as_deref(), Some("file:///s"));
    assert_eq!(after(AfterBarrier::GoOn, JobStatus::Finished), None);
}
