//! Tests the decisions against a small model of a JobManager's jobs.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use thalweg_graph::{JobId, JobStatus, options};

use super::{
    decision::{absorb, decide},
    resource::{Spec, State, Status, ThalwegJob, UpgradeMode, job_name, owner_of},
    step::{Action, ActionResult, Job, ObservedState, Savepoint},
};

/// A resource with its cluster. A script is a list of words, one for each job: `stream`, `batch`, or `broken`
/// for one that cannot be planned. `typo` cannot be parsed.
#[derive(Default)]
struct World {
    resource: ThalwegJob,
    jobs: BTreeMap<JobId, Job>,
    keys: BTreeMap<String, Vec<JobId>>,
    savepoints: BTreeMap<String, Savepoint>,
    savepoints_fail: bool,
    has_predecessor: bool,
    now: i64,
    /// The path that each submission has restored, or an empty one.
    starts: Vec<String>,
    /// Counts down to the action whose answer is lost with the leader.
    answers_until_loss: Option<usize>,
}

impl World {
    fn with(script: &str) -> Self {
        let mut world = Self::default();
        world.edit(|spec| spec.script = script.to_owned());
        world
    }

    fn edit(&mut self, change: impl FnOnce(&mut Spec)) -> State {
        change(&mut self.resource.spec);
        self.resource.generation += 1;
        self.settle()
    }

    fn settle(&mut self) -> State {
        for _ in 0..20 {
            if !self.step() {
                return self.status().state;
            }
        }
        panic!("it does not settle: {:?}", self.status());
    }

    /// Does what the controller does, and returns whether anything has happened.
    fn step(&mut self) -> bool {
        let before = self.status().clone();
        let (status, action) = decide(&self.resource, &self.look());
        self.resource.status = status;
        let Some(action) = action else { return *self.status() != before };
        let answer = self.perform(&action);
        let is_lost = self.answers_until_loss == Some(0);
        self.answers_until_loss = self.answers_until_loss.and_then(|left| left.checked_sub(1));
        if !is_lost {
            self.resource.status = absorb(&self.resource, &action, answer, self.now);
        }
        true
    }

    fn look(&self) -> ObservedState {
        let run = self.status().run.clone().unwrap_or_default();
        let trigger = run.stop.as_ref().map(|_| self.resource.trigger(&run));
        ObservedState {
            jobs: run.jobs.iter().filter_map(|id| self.jobs.get(id).cloned()).collect(),
            savepoint: trigger.and_then(|trigger| self.savepoints.get(&trigger).cloned()).unwrap_or_default(),
            has_predecessor: self.has_predecessor,
            now: self.now,
        }
    }

    fn perform(&mut self, action: &Action) -> ActionResult {
        match action {
            Action::Check(submission) if submission.script == "typo" => return Err("line 1".to_owned()),
            Action::Check(_) => {}
            Action::Submit { submission, key, .. } => {
                if !self.keys.contains_key(key) {
                    let path = submission.configuration.get(options::RECOVERY_PATH.name);
                    self.starts.push(path.cloned().unwrap_or_default());
                    let jobs = self.start(&submission.script);
                    self.keys.insert(key.clone(), jobs);
                }
                return Ok(self.keys[key].clone());
            }
            Action::Stop { job, trigger, .. } => {
                let outcome = match self.savepoints_fail {
                    true => Savepoint::Failed("the disk is full".to_owned()),
                    false => Savepoint::Requested,
                };
                assert!(self.savepoints.insert(trigger.clone(), outcome).is_none(), "a trigger is used once");
                if !self.savepoints_fail {
                    assert!(self.jobs.range(*job..).skip(1).all(|(_, later)| later.status.is_terminal()));
                    self.put(job.0, JobStatus::Finished, Some(&format!("savepoint-{}", job.0)));
                }
            }
            Action::Cancel(job) => self.jobs.get_mut(job).unwrap().status = JobStatus::Canceled,
        }
        Ok(Vec::new())
    }

    fn start(&mut self, script: &str) -> Vec<JobId> {
        assert!(self.jobs.values().all(|job| job.status.is_terminal()), "two runs at once");
        let jobs = script.split(' ').enumerate().map(|(index, word)| {
            let id = JobId(self.jobs.len() as u128 + 1);
            let status = match (index, word) {
                (_, "broken") => JobStatus::Failed,
                (0, _) => JobStatus::Running,
                _ => JobStatus::Initializing,
            };
            let (is_stream, failure) = (word.starts_with("stream"), Some("it broke".to_owned()));
            self.jobs.insert(id, Job { id, status, is_stream, waiting: None, failure, restore_point: None });
            id
        });
        jobs.collect()
    }

    fn put(&mut self, job: u128, status: JobStatus, restore_point: Option<&str>) {
        let job = self.jobs.get_mut(&JobId(job)).unwrap();
        (job.status, job.restore_point) = (status, restore_point.map(str::to_owned));
    }

    fn status(&self) -> &Status {
        &self.resource.status
    }

    fn error(&self) -> &str {
        self.status().error.as_deref().unwrap_or_default()
    }
}

fn script(text: &str) -> impl FnOnce(&mut Spec) {
    move |spec| spec.script = text.to_owned()
}

#[test]
fn each_change_goes_on_from_a_savepoint_wherever_a_leader_is_lost() {
    for loss in (0..12).map(Some).chain([None]) {
        let mut world = World { answers_until_loss: loss, ..World::default() };
        assert_eq!(world.edit(script("stream")), State::Running);
        assert_eq!(world.edit(script("stream2")), State::Running);
        assert_eq!(world.edit(|spec| spec.parallelism = Some(4)), State::Running);
        assert_eq!(world.edit(|spec| spec.suspend = true), State::Suspended);
        assert_eq!(world.status().savepoint.as_deref(), Some("savepoint-3"));
        assert_eq!(world.edit(|spec| spec.suspend = false), State::Running);
        assert_eq!(world.starts, ["", "savepoint-1", "savepoint-2", "savepoint-3"], "{loss:?}");
        assert_eq!((world.status().job_id, world.status().observed_generation), (Some(JobId(4)), 5));
    }
}

#[test]
fn a_submission_whose_answer_was_lost_is_found_after_the_spec_has_changed() {
    let mut world = World { answers_until_loss: Some(1), ..World::default() };
    world.resource.spec.script = "stream".to_owned();
    while world.starts.is_empty() {
        world.step();
    }
    assert!(world.status().run.as_ref().unwrap().jobs.is_empty());
    assert_eq!(world.edit(script("stream2")), State::Running);
    assert_eq!(world.starts, ["", "savepoint-1"]);
}

#[test]
fn a_changed_resource_is_not_ready_until_its_new_job_runs() {
    let mut world = World::with("stream");
    (world.resource.spec.parallelism, world.resource.generation) = (Some(2), 2);
    while world.step() {
        let status = world.status();
        assert_eq!(status.is_ready() && status.observed_generation == 2, status.job_id == Some(JobId(2)));
    }
}

#[test]
fn a_script_that_is_refused_does_not_stop_the_job() {
    let mut world = World::with("stream");
    assert_eq!((world.edit(script("typo")), world.error()), (State::Running, "line 1"));
    assert!(!world.status().is_ready());
    assert_eq!(world.edit(script("SET 'execution.state-recovery.path' = 'x'")), State::Running);
    assert!(world.error().contains("`savepointPath`"));
    assert_eq!((world.edit(script("stream")), world.error()), (State::Running, ""));
    assert_eq!(world.starts, [""]);
    assert_eq!(World::with("typo").status().state, State::Failed);
}

#[test]
fn a_script_that_fails_loses_no_state() {
    let mut world = World::with("stream");
    assert_eq!((world.edit(script("broken")), world.error()), (State::Failed, "it broke"));
    assert_eq!((world.edit(script("typo")), world.error()), (State::Failed, "line 1"));
    assert_eq!((world.edit(script("stream")), world.error()), (State::Running, ""));
    assert_eq!(world.starts, ["", "savepoint-1", "savepoint-1"]);
}

#[test]
fn a_batch_in_place_of_the_stream_loses_no_state() {
    let mut world = World::with("stream");
    world.edit(script("batch"));
    world.put(2, JobStatus::Finished, None);
    assert_eq!(world.settle(), State::Finished);
    world.edit(script("stream"));
    assert_eq!(world.starts.last().unwrap(), "savepoint-1");
}

#[test]
fn a_job_that_has_failed_or_was_cancelled_goes_on_from_its_checkpoint_on_request() {
    let mut world = World::with("stream");
    world.put(1, JobStatus::Failed, Some("chk-1"));
    assert_eq!(world.settle(), State::Failed);
    assert_eq!(world.edit(|spec| spec.restart_nonce = 1), State::Running);
    world.put(2, JobStatus::Canceled, Some("chk-2"));
    assert_eq!(world.settle(), State::Failed);
    assert_eq!((world.edit(|spec| spec.suspend = true), world.error()), (State::Suspended, ""));
    assert_eq!(world.edit(|spec| spec.suspend = false), State::Running);
    assert_eq!(world.starts, ["", "chk-1", "chk-2"]);
}

#[test]
fn a_job_that_keeps_restarting_is_replaced_from_its_checkpoint() {
    let mut world = World::with("stream");
    world.put(1, JobStatus::Restarting, Some("chk-1"));
    assert_eq!(world.edit(script("stream2")), State::Running);
    assert_eq!(world.starts, ["", "chk-1"]);
}

#[test]
fn a_job_that_a_new_leader_is_taking_over_is_left_alone_until_it_runs() {
    let mut world = World::with("stream");
    world.put(1, JobStatus::Reconciling, None);
    assert_eq!(world.edit(script("stream2")), State::Stopping);
    world.put(1, JobStatus::Running, None);
    assert_eq!(world.settle(), State::Running);
    assert_eq!(world.starts, ["", "savepoint-1"]);
}

#[test]
fn a_failed_savepoint_is_tried_again_later_unless_the_change_is_taken_back() {
    let mut world = World { savepoints_fail: true, ..World::with("stream") };
    assert_eq!(world.edit(script("stream2")), State::Stopping);
    assert!(world.error().ends_with("the disk is full"));
    assert_eq!((world.edit(script("stream")), world.error()), (State::Running, ""));
    world.savepoints_fail = false;
    world.now += 10;
    assert_eq!(world.edit(script("stream2")), State::Running);
    assert_eq!(world.starts, ["", "savepoint-1"]);
}

#[test]
fn a_failed_savepoint_is_not_repeated_at_once() {
    let mut world = World { savepoints_fail: true, ..World::with("stream") };
    world.edit(|spec| spec.suspend = true);
    world.savepoints_fail = false;
    assert_eq!((world.settle(), world.savepoints.len()), (State::Stopping, 1));
    world.now += 10;
    assert_eq!((world.settle(), world.error()), (State::Suspended, ""));
}

#[test]
fn later_statements_do_not_start_when_a_stream_is_stopped() {
    let mut world = World::with("stream batch");
    assert_eq!(world.edit(|spec| spec.suspend = true), State::Suspended);
    assert_eq!(world.jobs[&JobId(2)].status, JobStatus::Canceled);
    assert_eq!(world.status().savepoint.as_deref(), Some("savepoint-1"));
}

#[test]
fn a_finished_script_runs_again_from_the_start_only_if_its_work_changes() {
    let mut world = World::with("stream");
    world.edit(script("stream2"));
    world.put(2, JobStatus::Finished, None);
    assert_eq!(world.edit(|spec| spec.parallelism = Some(2)), State::Finished);
    assert_eq!(world.edit(|spec| spec.suspend = true), State::Finished);
    assert_eq!(world.edit(|spec| spec.suspend = false), State::Finished);
    assert_eq!(world.edit(script("batch")), State::Running);
    assert_eq!(world.edit(script("batch2")), State::Running);
    assert_eq!(world.jobs[&JobId(3)].status, JobStatus::Canceled);
    assert_eq!(world.starts, ["", "savepoint-1", "", ""]);
}

#[test]
fn a_savepoint_path_is_restored_until_a_job_has_state_of_its_own() {
    let mut world = World::default();
    world.edit(|spec| (spec.script, spec.savepoint_path) = ("broken".to_owned(), Some("given".to_owned())));
    world.edit(script("stream"));
    world.edit(script("stream2"));
    world.edit(|spec| (spec.script, spec.savepoint_path) = ("broken".to_owned(), Some("wrong".to_owned())));
    world.edit(|spec| (spec.script, spec.savepoint_path) = ("stream".to_owned(), None));
    assert_eq!(world.starts, ["given", "given", "savepoint-2", "wrong", "savepoint-3"]);
}

#[test]
fn a_stateless_change_cancels_and_starts_empty() {
    let mut world = World::with("stream");
    world.put(1, JobStatus::Running, Some("chk-1"));
    world.edit(|spec| spec.upgrade_mode = UpgradeMode::Stateless);
    assert_eq!(world.edit(script("stream2")), State::Running);
    assert!(world.savepoints.is_empty());
    assert_eq!(world.starts, ["", ""]);
}

#[test]
fn a_job_that_the_cluster_has_lost_does_not_start_from_old_state() {
    let mut world = World::with("stream");
    world.edit(script("stream2"));
    world.jobs.clear();
    assert_eq!(world.settle(), State::Lost);
    assert_eq!(world.edit(|spec| spec.restart_nonce = 1), State::Lost);
    assert_eq!(world.edit(|spec| spec.savepoint_path = Some("chk-9".to_owned())), State::Running);
    assert_eq!(world.starts, ["", "savepoint-1", "chk-9"]);
}

#[test]
fn a_new_resource_waits_for_the_job_of_a_deleted_one() {
    let mut world = World { has_predecessor: true, ..World::default() };
    assert_eq!(world.edit(script("stream")), State::Pending);
    world.has_predecessor = false;
    assert_eq!(world.settle(), State::Running);
}

#[test]
fn only_the_names_of_its_own_jobs_lead_to_a_resource() {
    assert_eq!(owner_of(&job_name("a.b", "0123abcd-ef01")), Some("a.b"));
    for other in ["a", "thalwegjob/a", "thalwegjob/a/b", "thalwegjob/a/0123abcx", "x/a/0123abcd"] {
        assert_eq!(owner_of(other), None, "{other}");
    }
}

#[test]
fn the_digest_is_the_same_in_every_build() {
    let spec =
        json!({ "script": "s", "configuration": { "a": "b" }, "savepointPath": "p", "restartNonce": 1 });
    assert_eq!(serde_json::from_value::<Spec>(spec).unwrap().digest(), "059be463e5262652");
}

/// The API server silently drops a field that the schema lacks.
#[test]
fn the_schema_has_every_field_of_the_status() {
    fn check(value: &Value, schema: &Value) {
        let Some(known) = schema["properties"].as_object() else { return };
        for (name, field) in value.as_object().into_iter().flatten() {
            check(field, known.get(name).unwrap_or_else(|| panic!("the schema lacks `{name}`")));
        }
    }
    let definition: Value =
        serde_yaml_ng::from_str(include_str!("../../chart/crds/thalwegjobs.yaml")).unwrap();
    let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"];
    let run = json!({ "submission": {}, "stop": {}, "end": { "outcome": "Lost" } });
    let status: Status = serde_json::from_value(json!({ "check": {}, "run": run })).unwrap();
    assert!(schema["properties"].is_object());
    check(&json!(status), schema);
}
