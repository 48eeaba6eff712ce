//! The client of the `/schedules` routes. Every request here is safe to send twice.

use anyhow::{Context as _, Result};
use http::Method;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value, json};
use thalweg_adapters::job_id;
use thalweg_graph::parameters::Parameters;
use thalweg_scheduler::{quorum::NO_QUORUM, schedules::Schedule};
use thalweg_schedules::{
    settings,
    status::{Change, Details, Rerun, Run, Summary, Triggered},
};

use super::rest::{Refusal, Rest};

/// Number of schedules that one request lists.
const PAGE: usize = 1_000;

/// Selects schedules from the list, which is in order of name. The default selects all.
#[derive(Debug, Clone, Default)]
pub struct Listing {
    pub group: Option<String>,
    /// Leaves out this name and those before it.
    pub after: Option<String>,
    pub limit: Option<usize>,
}

/// How [`Rest::apply_schedules`] treats the schedules that the cluster has.
#[derive(Debug, Clone, Default)]
pub struct ApplyOptions {
    /// The group that the schedules make up. Without one, each stays in the group that it has.
    pub group: Option<String>,
    /// Whether the user named the group. If not, a group that has none of these schedules is refused.
    pub is_group_named: bool,
    /// Removes the group's other schedules.
    pub prune: bool,
    /// Takes schedules over from other groups.
    pub adopt: bool,
    /// Creates the new schedules paused.
    pub paused: bool,
    pub dry_run: bool,
}

/// Selects the failed runs that [`Rest::rerun_schedule`] starts again.
#[derive(Debug, Clone, Serialize)]
pub struct RerunOptions {
    pub from: Option<String>,
    pub to: Option<String>,
    /// Includes the runs that have failed because of these.
    pub downstream: bool,
    pub concurrency: u32,
}

#[derive(Deserialize)]
struct Page {
    schedules: Vec<Summary>,
    more: Option<String>,
}

#[doc(hidden)]
impl Rest {
    /// Lists schedules, a page at a time.
    pub async fn schedules(&self, listing: &Listing) -> Result<Vec<Summary>> {
        let (mut all, mut after) = (Vec::new(), listing.after.clone());
        let limit = listing.limit.unwrap_or(usize::MAX);
        loop {
            let mut path = format!("/schedules?limit={}", PAGE.min(limit - all.len()));
            for (name, value) in [("group", &listing.group), ("after", &after)] {
                path.extend(value.iter().map(|value| format!("&{name}={}", encoded(value))));
            }
            let page: Page = match self.typed(Method::GET, &path, None).await {
                // Earlier releases have no pages.
                Err(error) if has_code(&error, "unknown-parameter") && listing.selects_all() => {
                    self.typed(Method::GET, "/schedules", None).await?
                }
                page => page?,
            };
            all.extend(page.schedules);
            after = page.more;
            if after.is_none() || all.len() >= limit {
                return Ok(all);
            }
        }
    }

    /// Returns a schedule with all that it depends on and all that depends on it.
    pub async fn schedule_graph(&self, name: &str) -> Result<Vec<Summary>> {
        Ok(self.typed::<Page>(Method::GET, &path_of(name, "/graph"), None).await?.schedules)
    }

    /// Returns a schedule, with its secrets masked.
    pub async fn schedule(&self, name: &str) -> Result<Details> {
        self.typed(Method::GET, &path_of(name, ""), None).await
    }

    /// Like [`schedule`](Self::schedule), but returns `None` if there is none of that name.
    pub async fn find_schedule(&self, name: &str) -> Result<Option<Details>> {
        match self.schedule(name).await {
            Err(error) if has_code(&error, "unknown-schedule") || has_code(&error, "malformed-id") => {
                Ok(None)
            }
            found => found.map(Some),
        }
    }

    /// Returns a schedule's open and recent runs, newest first.
    pub async fn schedule_runs(&self, name: &str) -> Result<Vec<Run>> {
        parse(self.ask(Method::GET, &path_of(name, "/runs"), None).await?["runs"].take())
    }

    /// Creates a schedule. An error in its script is a `SqlError`.
    pub async fn create_schedule(&self, schedule: &Schedule, paused: bool, dry_run: bool) -> Result<Details> {
        let mut body = definition(schedule);
        body["paused"] = json!(paused);
        self.typed(Method::POST, &format!("/schedules?dryRun={dry_run}"), Some(&body)).await
    }

    /// Replaces a schedule. It keeps its masked secrets, and its group unless `schedule` has one.
    pub async fn replace_schedule(&self, schedule: &Schedule, dry_run: bool) -> Result<Details> {
        let path = path_of(&schedule.name, &format!("?dryRun={dry_run}"));
        self.typed(Method::PUT, &path, Some(&definition(schedule))).await
    }

    /// Replaces a schedule that was read with `revision`. Returns `None` if it has changed since.
    pub(crate) async fn replace_revision(
        &self,
        schedule: &Schedule,
        revision: Option<u64>,
    ) -> Result<Option<Details>> {
        let query = revision.map(|revision| format!("?basedOn={revision}")).unwrap_or_default();
        match self.typed(Method::PUT, &path_of(&schedule.name, &query), Some(&definition(schedule))).await {
            Err(error) if has_code(&error, "schedule-changed") => Ok(None),
            replaced => replaced.map(Some),
        }
    }

    /// Creates, replaces and removes schedules in one step, and returns changes and warnings. An error about one of them has a
    /// [`ErrorLocation`](super::ErrorLocation).
    pub async fn apply_schedules(
        &self,
        schedules: &[&Schedule],
        how: &ApplyOptions,
    ) -> Result<(Vec<Change>, Vec<String>)> {
        let body = json!({
            "schedules": schedules.iter().copied().map(definition).collect::<Vec<_>>(),
            "group": how.group,
            "requireOverlap": !how.is_group_named,
            "prune": how.prune,
            "adopt": how.adopt,
            "paused": how.paused,
        });
        let path = format!("/schedules?dryRun={}", how.dry_run);
        let mut response = self.ask(Method::PATCH, &path, Some(&body)).await?;
        Ok((parse(response["changes"].take())?, parse(response["warnings"].take()).unwrap_or_default()))
    }

    /// Removes a schedule. Its running jobs continue.
    pub async fn remove_schedule(&self, name: &str) -> Result<()> {
        self.ask(Method::DELETE, &path_of(name, ""), None).await.map(drop)
    }

    /// Stops a schedule's times from starting runs.
    pub async fn pause_schedule(&self, name: &str) -> Result<()> {
        self.ask(Method::POST, &path_of(name, "/pause"), None).await.map(drop)
    }

    /// Ends a pause.
    pub async fn resume_schedule(&self, name: &str) -> Result<()> {
        self.ask(Method::POST, &path_of(name, "/resume"), None).await.map(drop)
    }

    /// Starts a run for `time`, or for now.
    pub async fn trigger_schedule(&self, name: &str, time: Option<&str>) -> Result<()> {
        self.trigger_schedule_with(name, time, &Parameters::default()).await.map(drop)
    }

    /// Like [`trigger_schedule`](Self::trigger_schedule), with other values for the schedule's parameters.
    #[doc(hidden)]
    pub async fn trigger_schedule_with(
        &self,
        name: &str,
        time: Option<&str>,
        parameters: &Parameters,
    ) -> Result<Triggered> {
        let mut body = json!({ "time": time, "idempotencyKey": job_id::random() });
        // An older JobManager refuses the field.
        if !parameters.is_empty() {
            body["parameters"] = json!(parameters);
        }
        self.typed(Method::POST, &path_of(name, "/trigger"), Some(&body)).await
    }

    /// Starts a run for each past time in a range, and returns their number.
    pub async fn backfill_schedule(&self, name: &str, from: &str, to: &str, concurrency: u32) -> Result<u64> {
        let body =
            json!({ "from": from, "to": to, "concurrency": concurrency, "idempotencyKey": job_id::random() });
        parse(self.ask(Method::POST, &path_of(name, "/backfill"), Some(&body)).await?["runs"].take())
    }

    /// Like [`backfill_schedule`](Self::backfill_schedule), with more options. Returns the runs.
    pub async fn backfill_runs(&self, name: &str, which: &RerunOptions, dry_run: bool) -> Result<Vec<Rerun>> {
        let mut body = json!(which);
        body["idempotencyKey"] = json!(job_id::random());
        let path = path_of(name, &format!("/backfill?dryRun={dry_run}"));
        parse(self.ask(Method::POST, &path, Some(&body)).await?["times"].take())
    }

    /// Starts the failed runs in a range again, and returns them.
    pub async fn rerun_schedule(
        &self,
        name: &str,
        which: &RerunOptions,
        dry_run: bool,
    ) -> Result<Vec<Rerun>> {
        let mut body = json!(which);
        body["idempotencyKey"] = json!(job_id::random());
        let path = path_of(name, &format!("/rerun?dryRun={dry_run}"));
        parse(self.ask(Method::POST, &path, Some(&body)).await?["runs"].take())
    }

    /// Cancels a schedule's open runs and queued times, or only those of its backfill.
    pub async fn cancel_schedule_runs(&self, name: &str, only_backfill: bool) -> Result<()> {
        let body = json!({ "onlyBackfill": only_backfill });
        self.ask(Method::POST, &path_of(name, "/cancel"), Some(&body)).await.map(drop)
    }

    /// Returns whether the JobManager keeps its state in memory, and so loses its schedules when it stops.
    pub async fn keeps_state_in_memory(&self) -> bool {
        self.quorum().await.is_err_and(|error| error.to_string().starts_with(NO_QUORUM))
    }

    async fn typed<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T> {
        parse(self.ask(method, path, body).await?)
    }
}

impl Listing {
    fn selects_all(&self) -> bool {
        self.group.is_none() && self.after.is_none() && self.limit.is_none()
    }
}

/// Leaves out the fields that have their default, because earlier releases refuse those that they do not know.
fn definition(schedule: &Schedule) -> Value {
    let defaults = json!(settings::blank("", ""));
    let mut fields: Map<String, Value> = json!(schedule).as_object().cloned().unwrap_or_default();
    fields.retain(|field, value| matches!(field.as_str(), "name" | "script") || *value != defaults[field]);
    Value::Object(fields)
}

fn parse<T: DeserializeOwned>(response: Value) -> Result<T> {
    serde_json::from_value(response)
        .context("the JobManager sent an unexpected response; it may run another version")
}

fn has_code(error: &anyhow::Error, code: &str) -> bool {
    error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.code.as_deref() == Some(code))
}

fn path_of(name: &str, suffix: &str) -> String {
    format!("/schedules/{}{suffix}", encoded(name))
}

/// Percent-encodes a name, so that `/` or `..` in it cannot select another route.
fn encoded(name: &str) -> String {
    let encode = |byte| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' => char::from(byte).to_string(),
        byte => format!("%{byte:02X}"),
    };
    name.bytes().map(encode).collect()
}
