//! Tells an attached user what holds a job up, with the findings that `thalweg why` shows.
//!
//! The JobManager is polled, because a job that waits or stands still sends no progress.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream, stream::BoxStream};
use thalweg_client::backend::Jobs;
use thalweg_graph::{JobId, escape};
use thalweg_scheduler::diagnosis::{Diagnosis, Finding, Level};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Streams the warnings about a job, each once. The stream never ends.
pub(crate) fn watch(jobs: Arc<dyn Jobs>, job: JobId) -> BoxStream<'static, Diagnosis> {
    let polls = stream::unfold((jobs, Reported::default()), move |(jobs, mut reported)| async move {
        loop {
            sleep(POLL_INTERVAL).await;
            // The progress stream reports a JobManager that is gone, and the job's end.
            let Ok(diagnosis) = jobs.why(job).await else { continue };
            let findings = reported.news(&diagnosis);
            if !findings.is_empty() && !diagnosis.status.is_terminal() {
                return Some((Diagnosis { findings, ..diagnosis }, (jobs, reported)));
            }
        }
    });
    polls.boxed()
}

/// Awaits `work` that depends on a job, and prints meanwhile the warnings for which `is_wanted` holds.
pub async fn during<T>(
    jobs: Arc<dyn Jobs>,
    job: JobId,
    is_wanted: impl Fn(&Diagnosis) -> bool,
    work: impl Future<Output = T>,
) -> T {
    let (mut news, mut work) = (watch(jobs, job), pin!(work));
    loop {
        tokio::select! {
            outcome = &mut work => return outcome,
            Some(diagnosis) = news.next() => {
                if is_wanted(&diagnosis) {
                    print(&diagnosis);
                }
            }
        }
    }
}

/// Prints findings on stderr.
pub(crate) fn print(diagnosis: &Diagnosis) {
    for Finding { cause, advice, .. } in &diagnosis.findings {
        eprintln!("[INFO] Job {}: {}", diagnosis.job, escape::message(cause));
        advice.iter().for_each(|advice| eprintln!("       {}", escape::message(advice)));
    }
}

/// A finding's code, and what it is about. Its texts change with every measurement.
type Subject = (String, Option<String>);

/// A finding is about its vertex. A wait for workers is about its reason, which is often learnt only later.
fn subject(Finding { code, vertex, cause, .. }: &Finding) -> Subject {
    // Names and numbers differ from one container to the next.
    let words = || cause.split('`').step_by(2).flat_map(|text| text.matches(char::is_alphabetic)).collect();
    (code.clone(), if code == "waits-for-workers" { Some(words()) } else { vertex.clone() })
}

/// What the user has been told since the job last restarted.
#[derive(Default)]
struct Reported {
    restarts: u32,
    of_restart: bool,
    subjects: BTreeSet<Subject>,
    /// The subjects of the previous poll.
    previous: BTreeSet<Subject>,
}

impl Reported {
    /// Returns the warnings to print now: a restart at once, and others if they have lasted for two polls.
    fn news(&mut self, diagnosis: &Diagnosis) -> Vec<Finding> {
        if diagnosis.restarts != self.restarts {
            *self = Self { restarts: diagnosis.restarts, ..Self::default() };
        }
        let previous = std::mem::take(&mut self.previous);
        let mut news = Vec::new();
        for finding in diagnosis.findings.iter().filter(|finding| finding.level == Level::Warning) {
            let subject = subject(finding);
            let is_news = match finding.is_restart() {
                true => !std::mem::replace(&mut self.of_restart, true),
                false => previous.contains(&subject) && self.subjects.insert(subject.clone()),
            };
            news.extend(is_news.then(|| finding.clone()));
            self.previous.insert(subject);
        }
        news
    }
}

#[cfg(test)]
mod tests {
    use thalweg_graph::JobStatus;

    use super::*;

    #[test]
    fn a_restart_is_told_at_once_and_a_passing_wait_never() {
        let mut reported = Reported::default();
        let mut poll = |restarts, codes: &[&str]| {
            let finding = |code: &&str| Finding {
                code: (*code).to_owned(),
                level: Level::Warning,
                vertex: None,
                cause: String::new(),
                advice: None,
            };
            let (job, name, status) = (JobId(1), String::new(), JobStatus::Running);
            let findings = codes.iter().map(finding).collect();
            let news = reported.news(&Diagnosis { job, name, status, restarts, findings });
            news.into_iter().map(|finding| finding.code).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(poll(0, &["slots-taken"]), "");
        assert_eq!(poll(1, &["restarting", "no-workers"]), "restarting");
        assert_eq!(poll(1, &["restarting", "no-workers"]), "no-workers");
        assert_eq!(poll(1, &["restarted", "no-workers"]), "");
        assert_eq!(poll(2, &["restarted"]), "restarted");
    }

    #[test]
    fn a_wait_for_workers_is_told_again_only_for_another_reason() {
        let of = |cause: &str| {
            let (code, cause) = ("waits-for-workers".to_owned(), cause.to_owned());
            subject(&Finding { code, level: Level::Warning, vertex: None, cause, advice: None })
        };
        assert_eq!(of("needs 4 slots; pod `a` has no node"), of("needs 3 slots; pod `b` has no node"));
        assert_ne!(of("needs 4 slots; pod `a` has no node"), of("needs 4 slots; pod `a` has no image"));
    }
}
